/** Compares the finished runs, and all that their steps have done, with the oracle. */
import { isDeepStrictEqual as isEqual } from 'node:util'
import type { App, HistoryEvent, Run, RunDescription } from '../../../src/app/index.js'
import type { World } from '../entities/world.js'
import { type Attempt, type Bank, itemOf, takesItem, writesOutput } from './bank.js'
import type { Code, Version } from './code.js'
import { givesUpCleanup, inboxProblems, stopEventOf, turnsBefore } from './inbox-audit.js'
import type { Input, Receipt } from './interpreter.js'
import type { IndexedTurn, Journals } from './journals.js'
import type { Operator, Requested } from './operator.js'
import { callPlainly } from './oracle.js'
import type { AskedWork, Expected, RunFacts } from './plain-call.js'

export const SWALLOWED = 'has caught its CancelledError and continued as new'

interface Sources {
  readonly world: World
  readonly bank: Bank
  readonly code: Code
  readonly journals: Journals
  readonly operator: Operator
}

interface Round extends Expected {
  /** What the round had done before each of its restarts. */
  readonly withdrawn: readonly Expected[]
}

export class Audit {
  readonly #sources: Sources
  /** The attempts of steps. A child run counts as an attempt of its parent's step. */
  readonly #attempts: Attempt[]
  #holdings = new Map<string, number>()

  constructor(sources: Sources) {
    this.#sources = sources
    this.#attempts = [...sources.bank.attempts]
  }

  async run(app: App): Promise<void> {
    const { world, bank, journals } = this.#sources
    this.#holdings = await bank.holdings(app, world.cluster.client())
    for (const workflow of ['child', 'main'])
      for await (const { id } of app.listRuns({ workflow })) await this.#auditRun(app.getRun(workflow, id))
    world.report(journals.rewrittenRows())
  }

  async #auditRun(run: Run): Promise<void> {
    const { world, operator } = this.#sources
    const [description, history] = await Promise.all([run.describe(), run.history()])
    const { parent } = description.input as Input
    const number = (description.result as Receipt | undefined)?.number ?? Number.NaN
    if (parent !== undefined) this.#attempts.push({ request: parent, number, entries: Number.POSITIVE_INFINITY })
    world.count(`${run.workflow} ${description.status}`)
    for (const { type } of history) world.count(type)
    const facts = { runId: run.id, stop: stopOf(history), result: description.result }
    const rounds = await this.#callRounds(description, facts)
    const withdrawn = rounds.flatMap((round) => round.withdrawn)
    const calls = rounds.flatMap((round) => [...round.withdrawn, round])
    for (const { events, answers } of rounds) {
      for (const event of events) world.count(event)
      world.count('updates answered', answers.size)
    }
    world.count('rounds begun while stopping', rounds.length - 1 - (facts.stop?.round ?? rounds.length - 1))
    const requested = operator.requested.get(run.id)
    const problems = [
      ...rounds.flatMap((round, at) => round.problems.map((problem) => `round ${at}, ${problem}`)),
      ...rounds.flatMap((round, at) => [...this.#attemptProblems(run.id, at, round)]),
      ...rounds.flatMap((round, at) => [...this.#balanceProblems(description, facts, at, round)]),
      ...stoppingProblems(rounds, facts, history),
      ...endingProblems(description, rounds.at(-1)!, facts, requested),
      ...cleanupProblems(rounds, history),
      ...(await inboxProblems(run, { description, history, calls, withdrawn, sent: requested?.messages ?? [] })),
      ...(await outputProblems(run, rounds)),
    ]
    world.report(problems.map((problem) => `in the ${description.status} run ${run.workflow}/${run.id}, ${problem}`))
  }

  /** Each round gets the input that the oracle has computed in the round before. */
  async #callRounds({ input, round: lastRound = 0 }: RunDescription, facts: RunFacts): Promise<Round[]> {
    const rounds = [await this.#callRound(facts, input as Input)]
    while (rounds.length <= lastRound) {
      const { ending, problems } = rounds.at(-1)!
      if (ending !== undefined && 'next' in ending) rounds.push(await this.#callRound(facts, ending.next))
      else {
        problems.push('a round follows, although a plain call does not continue')
        break
      }
    }
    return rounds
  }

  async #callRound(facts: RunFacts, input: Input): Promise<Round> {
    const { world, journals } = this.#sources
    const histories = journals.historiesOf(facts.runId, input.round)
    const turns = histories.at(-1)!
    const entries = journals.entriesOf(facts.runId, input.round)
    world.count('turns', turns.length)
    world.count('patched turns', turns.filter(({ patches }) => patches !== undefined).length)
    world.count('spilled results', turns.filter(({ outcome }) => outcome?.isSpilled).length)
    world.count('withdrawals', entries.filter((entry) => 'withdraws' in entry && !entry.andLater).length)
    const calls: Expected[] = []
    for (const history of histories) calls.push(await this.#callHistory(facts, input, history))
    return { ...calls.at(-1)!, problems: calls.flatMap(({ problems }) => problems), withdrawn: calls.slice(0, -1) }
  }

  /** After a deploy, the old or the new code must explain all the turns. */
  async #callHistory(facts: RunFacts, input: Input, turns: readonly IndexedTurn[]): Promise<Expected> {
    const { world, code } = this.#sources
    const call = (version: Version) => callPlainly((steps) => code.run(steps, input, version), facts, turns)
    const old = await call(1)
    if (!world.plan.deploys) return old
    const changed = await call(2)
    // The attempts only break a tie, because those from before a restart may have been made by the other version.
    const strayAttempts = (expected: Expected) =>
      [...this.#attemptProblems(facts.runId, input.round, { ...expected, withdrawn: [] })].length
    const advantage = old.problems.length - changed.problems.length || strayAttempts(old) - strayAttempts(changed)
    if (advantage !== 0) return advantage > 0 ? changed : old
    // The versions may differ only in code that leaves no step, such as a condition that holds at once.
    const hasResult = ({ ending }: Expected) => isEqual(ending, { result: facts.result, isOverruled: false })
    return hasResult(changed) && !hasResult(old) ? changed : old
  }

  *#attemptProblems(runId: string, round: number, { work, withdrawn }: Round): Generator<string> {
    const attempts = this.#attempts.filter(({ request }) => request.runId === runId && request.round === round)
    const allWork = [...withdrawn.flatMap((each) => each.work), ...work]
    for (const { request, entries } of attempts) {
      const asked = allWork.find((each) => isEqual(each.request, request))
      if (asked === undefined) yield `an attempt got ${JSON.stringify(request)}, which a plain call does not ask for`
      else if (entries <= asked.askedIn) yield `${request.site} started before its step was committed`
      else if (allWork.every((each) => each.isRefused || each.request.site !== request.site))
        yield `${request.site} started, although its scope was cancelled before`
    }
    for (const { request, outcome } of work) {
      const receipt = outcome?.value as Receipt | undefined
      const isSource = (attempt: Attempt) => attempt.request.site === request.site && attempt.number === receipt?.number
      if (outcome !== undefined && (outcome.error ?? outcome.cancelled) === undefined && !attempts.some(isSource))
        yield `no attempt of ${request.site} has returned ${receipt?.number}`
    }
  }

  *#balanceProblems(
    { status, round: lastRound = 0 }: RunDescription,
    { stop }: RunFacts,
    round: number,
    { work, withdrawn }: Round,
  ): Generator<string> {
    const sites = new Set(work.map(({ request }) => request.site))
    for (const { request } of withdrawn.flatMap((each) => each.work))
      if (!sites.has(request.site) && this.#holdings.get(itemOf(request)))
        yield `a restart has forgotten the item of ${request.site}`
    // A stopping run keeps the compensations of all its further rounds.
    const isStopped = round >= (stop?.round ?? lastRound) && status !== 'completed'
    for (const step of work.filter(({ request }) => takesItem(request))) {
      const held = this.#holdings.get(itemOf(step.request)) ?? 0
      const isUndone = isStopped || step.scope.isUndone
      const allowed = !isUndone ? holdingsAfter(step) : isStopped && status === 'terminated' ? [0, 1] : [0]
      if (!allowed.includes(held))
        yield `the item of the ${step.request.type} ${step.request.site} is held ${held} times`
    }
  }
}

/** How often a step of a round that has ended by itself may hold its item. Steps that nobody awaits run too. */
function holdingsAfter({ request, outcome }: AskedWork): number[] {
  const rejection = outcome?.error ?? outcome?.cancelled
  if (rejection !== undefined) return rejection.mayHaveBeenApplied && request.type !== 'transaction' ? [0, 1] : [0]
  if (outcome === undefined && request.isImpatient) return [0, 1]
  if (outcome !== undefined || request.declines === 'never') return [1]
  return request.declines === 'once' ? [0, 1] : [0]
}

function stopOf(history: readonly HistoryEvent[]): RunFacts['stop'] {
  const event = stopEventOf(history)
  if (event === undefined) return undefined
  const reason = event.type === 'timedOut' ? 'timeout' : 'cancel'
  const round = history.slice(0, history.indexOf(event)).filter(({ type }) => type === 'continued').length
  return { reason, round, turns: turnsBefore(history, event) }
}

/**
 * A stopping run goes on to its next round, and calls the function there. Only a function that has swallowed its
 * `CancelledError` is refused that, with a warning: at once if it has cleaned up, and otherwise after one more round.
 */
function* stoppingProblems(
  rounds: readonly Expected[],
  { stop }: RunFacts,
  history: readonly HistoryEvent[],
): Generator<string> {
  const isWarned = history.some(({ type, error }) => type === 'warned' && error?.includes(SWALLOWED))
  const isCutOff = history.some((event) => event.type === 'terminated' || givesUpCleanup(event))
  const final = rounds.findIndex(
    ({ cancellation }, at) => cancellation === 'cleaned up' || rounds[at - 1]?.cancellation !== undefined,
  )
  if (final >= 0 && final < rounds.length - 1) yield `it has swallowed its cancellation, but round ${final + 1} follows`
  if (isCutOff) return
  const { ending, ordinals } = rounds.at(-1)!
  const hasContinued = ending !== undefined && 'next' in ending
  if (rounds.length > 1 && ordinals.length === 0) yield 'its last round has not called the function'
  if (stop !== undefined && hasContinued && final < 0) yield `the ${stop.reason} has not reached the next round`
  if (isWarned !== (hasContinued && final >= 0))
    yield `the warning of a swallowed cancellation is ${isWarned ? 'wrong' : 'missing'}`
}

/** Whichever comes first decides: a return, a failure, a cancel or the timeout. */
function expectedStatus({ ending }: Expected, { stop }: RunFacts): RunDescription['status'] {
  if (ending !== undefined && !ending.isOverruled && !('next' in ending))
    return 'result' in ending ? 'completed' : 'failed'
  if (stop === undefined) return 'running'
  return stop.reason === 'cancel' ? 'cancelled' : 'failed'
}

function* endingProblems(
  description: RunDescription,
  last: Expected,
  facts: RunFacts,
  requested?: Requested,
): Generator<string> {
  const { status, result, error, parent } = description
  const expected = expectedStatus(last, facts)
  if (status !== 'terminated' && status !== expected) yield `a plain call is ${expected} (${error?.message})`
  if (status === 'completed' && !isEqual(last.ending, { result, isOverruled: false }))
    yield `the result is ${JSON.stringify(result)}, not ${JSON.stringify(last.ending)}`
  const needsRequest = parent === undefined && (status === 'cancelled' || status === 'terminated')
  if (needsRequest && requested?.stop !== status) yield 'nobody has stopped it'
}

/** Cleanup may be cut off only by a termination, or with a warning that the function cannot run. */
function* cleanupProblems(rounds: readonly Expected[], history: readonly HistoryEvent[]): Generator<string> {
  const excused = new Set<number>()
  for (const event of history) {
    if (event.type !== 'terminated' && !givesUpCleanup(event)) continue
    excused.add(history.filter((each) => each.type === 'continued' && each.revision < event.revision).length)
  }
  for (const [round, { unfinished }] of rounds.entries())
    if (unfinished.length > 0 && !excused.has(round)) yield `round ${round} has silently cut off [${unfinished}]`
}

/** After its last reset, the output of a step must be that of the attempt whose result the function has received. */
async function outputProblems(run: Run, rounds: readonly Expected[]): Promise<string[]> {
  const writers = rounds
    .flatMap(({ work }) => work)
    .filter(({ request, outcome }) => writesOutput(request) && outcome?.value)
  if (writers.length === 0) return []
  const chunks = new Map<string, unknown[]>()
  for await (const event of run.output())
    chunks.set(event.step, event.type === 'chunk' ? [...(chunks.get(event.step) ?? []), event.chunk] : [])
  return writers.flatMap(({ name, request, outcome }) => {
    const written = chunks.get(request.round === 0 ? name : `${name}@${request.round}`)
    const { number } = outcome!.value as Receipt
    return isEqual(written, [number]) ? [] : `${name} has the result ${number}, but the output [${written}]`
  })
}
