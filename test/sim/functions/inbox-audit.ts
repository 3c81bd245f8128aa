/** Accounts for every signal and update of a finished run, with a list as the model of its inbox. */
import { isDeepStrictEqual as isEqual } from 'node:util'
import type { HistoryEvent, Run, RunDescription } from '../../../src/app/index.js'
import type { Expected, Wakeup } from './plain-call.js'
import { UPDATE } from './programs.js'
import { type Message, sendUpdate } from './senders.js'

interface Arrival {
  readonly name: string
  readonly value: number
  /** How many turns the run had taken. */
  readonly turns: number
  readonly timeMs: number
  readonly isAfterStop: boolean
  /** From this turn on, it is no longer in the inbox. */
  readonly droppedAt: number
}

interface Evidence {
  readonly description: RunDescription
  readonly history: readonly HistoryEvent[]
  readonly sent: readonly Message[]
  /** The oracle's calls for all rounds, including those that a restart has withdrawn, oldest first. */
  readonly calls: readonly Expected[]
  /** The call before each restart. */
  readonly withdrawn: readonly Expected[]
}

export async function inboxProblems(run: Run, evidence: Evidence): Promise<string[]> {
  const { history, sent } = evidence
  const stop = stopEventOf(history)
  const arrivals = history
    .filter(({ type }) => type === 'signalQueued')
    .map((event) => ({
      name: event.step!,
      value: event.value as number,
      turns: turnsBefore(history, event),
      timeMs: event.timestamp,
      isAfterStop: stop !== undefined && event.timestamp > stop.timestamp,
      droppedAt: droppedAt(event, evidence),
    }))
  return [
    ...arrivalProblems(arrivals, sent),
    ...deliveryProblems(arrivals, evidence),
    ...(await answerProblems(run, arrivals, evidence)),
  ]
}

export function stopEventOf(history: readonly HistoryEvent[]): HistoryEvent | undefined {
  return history.find(({ type }) => type === 'cancelRequested' || type === 'timedOut')
}

export function turnsBefore(history: readonly HistoryEvent[], event: HistoryEvent): number {
  return history.slice(0, history.indexOf(event)).filter(({ type }) => type === 'resumed').length
}

/** The end of a function rejects its unread updates, so a restart after that must not deliver them. */
function droppedAt(arrival: HistoryEvent, { history, withdrawn }: Evidence): number {
  if (arrival.step !== UPDATE) return Number.POSITIVE_INFINITY
  const restarts = history.filter(({ type }) => type === 'restarted')
  const dropping = restarts.find((restart, at) => {
    const { ending, unfinished } = withdrawn[at]!
    const before = history.slice(0, history.indexOf(restart))
    const isGivenUp = givesUpCleanup(before.findLast((event) => event.type === 'resumed' || givesUpCleanup(event)))
    const hasEnded = ending !== undefined && 'result' in ending && (unfinished.length === 0 || isGivenUp)
    return hasEnded && before.includes(arrival)
  })
  return dropping === undefined ? Number.POSITIVE_INFINITY : turnsBefore(history, dropping)
}

export function givesUpCleanup(event: HistoryEvent | undefined): boolean {
  return event?.type === 'warned' && event.error?.includes('the function cannot run') === true
}

/** The run decides the order of concurrent messages, but must agree with all that the senders know. */
function* arrivalProblems(arrivals: readonly Arrival[], sent: readonly Message[]): Generator<string> {
  const arrived = new Set<number>()
  for (const { name, value } of arrivals) {
    const message = sent.find((each) => each.name === name && each.value === value)
    if (message === undefined || arrived.has(value)) yield `${name} ${value} has arrived more often than it was sent`
    else if (!message.after.every((each) => arrived.has(each)))
      yield `${name} ${value} did not arrive after [${message.after}]`
    arrived.add(value)
  }
  for (const { name, value, isAcknowledged } of sent)
    if (isAcknowledged && !arrived.has(value)) yield `${name} ${value} was acknowledged, but has not arrived`
}

/** Each message must have been received once and in order, or else be listed as unread. */
function* deliveryProblems(arrivals: readonly Arrival[], evidence: Evidence): Generator<string> {
  const { description, history, calls } = evidence
  // The calls before and after a restart share the turns that it has kept.
  const wakeups = new Map(
    calls.flatMap((call) => call.wakeups).map((wakeup) => [`${wakeup.ordinal} ${wakeup.message}`, wakeup]),
  )
  let inbox = arrivals
  const restarts = requeuedByRestarts(arrivals, evidence)
  const requeueUntil = (ordinal: number) => {
    while (restarts.length > 0 && restarts[0]!.turns <= ordinal) inbox = [...restarts.shift()!.requeued, ...inbox]
  }
  for (const wakeup of wakeups.values()) {
    const { ordinal, target, message } = wakeup
    requeueUntil(ordinal)
    const due = inbox.find((arrival) => ordinal < arrival.droppedAt && isDue(arrival, wakeup))
    if (due?.value !== message || (due !== undefined && due.name !== target))
      yield `in turn ${ordinal}, ${target} got ${message ?? 'a timeout'}, but the next message was ${JSON.stringify(due)}`
    if (wakeup.isAfterStop && due?.isAfterStop) yield `a cancelled handler got ${target} ${message}, which came later`
    inbox = inbox.filter(({ value }) => value !== message)
  }
  requeueUntil(Number.POSITIVE_INFINITY)
  const unread = inbox
    .filter((each) => each.droppedAt === Number.POSITIVE_INFINITY)
    .map(({ name, value }) => ({ name, value }))
  if (!isEqual(description.unreadSignals ?? [], unread))
    yield `${JSON.stringify(unread)} were not received, but ${JSON.stringify(description.unreadSignals)} are listed as unread`
  if (unread.length > 0 && !history.some(({ type }) => type === 'signalsDiscarded'))
    yield 'the history does not mention the unread signals'
}

/** A restart from a step gives back the queued signals that the turn of that step has taken. */
function requeuedByRestarts(arrivals: readonly Arrival[], { history, calls, withdrawn }: Evidence) {
  return history
    .filter(({ type }) => type === 'restarted')
    .map((restart, at) => {
      const before = withdrawn[at]!
      const after = calls[calls.indexOf(before) + 1]!
      const first = before.ordinals.find((ordinal) => !after.ordinals.includes(ordinal))
      const taken =
        restart.step === undefined ? [] : before.wakeups.filter((each) => each.wasQueued && each.ordinal === first)
      const turns = turnsBefore(history, restart)
      return {
        turns,
        requeued: taken.map(({ message }) => ({ ...arrivals.find(({ value }) => value === message)!, turns })),
      }
    })
}

/**
 * A timeout is known to be later than a message only if the message and its listener were there when the timer began. That is
 * at the time of its turn, and not when the turn is recorded.
 */
function isDue({ name, turns, timeMs }: Arrival, { target, since, sinceMs, message, listeners }: Wakeup): boolean {
  const listener = listeners.find((each) => each.target === name)
  if (message !== undefined) return listener !== undefined || name === target
  return listener !== undefined && listener.since <= since && turns <= since && timeMs <= sinceMs
}

/** The first answer of a handler is what its sender gets, and what a repeated call gets after the run has ended. */
async function answerProblems(run: Run, arrivals: readonly Arrival[], { sent, calls }: Evidence): Promise<string[]> {
  const problems: string[] = []
  for (const { value } of arrivals.filter(({ name }) => name === UPDATE)) {
    const expected = calls.find(({ answers }) => answers.has(value))?.answers.get(value)
    const repeated = await sendUpdate(run, value, 60_000)
    const first = sent.find((each) => each.value === value)?.answer ?? repeated
    if (first !== expected || repeated !== expected)
      problems.push(`the update ${value} was answered with ${first} and then ${repeated}, instead of ${expected}`)
  }
  return problems
}
