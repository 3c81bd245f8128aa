/**
 * Works out what the restart of a workflow function takes back (decision 0083). A restart is like a reset in Temporal.
 *
 * A restart withdraws the turn in which the function asked for the named step, and all later turns, along with the
 * steps that they asked for. All other steps are kept. Say that turn 1 asks for A, and turn 2 receives the result of A
 * and asks for B. A restart from B withdraws turn 2 and B. A is kept, and its result is redelivered.
 *
 * Commands are synchronous and cannot read the journal, so the caller makes this plan. The run accepts it only if its
 * journal has not changed since.
 */
import { formatArgument } from '../../../../common/base/arguments.js'
import type { DiscardedSignal, DiscardedSignals, JournalOutcome, JournalStep } from '../api/types.js'
import type { StepSpec } from '../graphs/graph.js'
import { rejection } from '../reducers/context.js'
import { isPlaceholder, type Redelivery } from '../reducers/restart-reducer.js'
import { type JournalEntry, messageNameOf, type StoredTurn, validTurns } from '../rows/journal.js'
import { allSteps, type FunctionRun, needsOtherCode, type QueuedSignal } from '../state/run.js'
import { MAIN_STEP } from '../state/step.js'
import { listDiscarded } from '../state/unread-signals.js'

const NAMES_SHOWN = 20

export interface RestartPlan {
  /** The journal on which the plan is based. */
  readonly basis: { readonly startedAt: number; readonly round: number; readonly entries: number }
  /** The step that the operator has named, if any, and the step after which the function asked for it. */
  readonly step?: string
  readonly askedAfter?: string
  /** Whether the turn that started the function is kept. */
  readonly keepsFirstTurn: boolean
  /** The journal index of the first withdrawn turn, and the number of the first withdrawn step. */
  readonly firstEntry: number
  readonly firstNumber: number
  /** The outcomes of kept steps that withdrawn turns have received, and that the function must receive again. */
  readonly redeliveries: readonly Redelivery[]
  /** The signals that were queued before the named step, and that its turn has taken. They are queued again. */
  readonly requeued: readonly QueuedSignal[]
  /** The numbers of the kept waits that the first withdrawn turn has closed. The restart opens them again. */
  readonly reopened: readonly number[]
  /**
   * The names of the first few withdrawn steps whose outcomes are in the journal, and which need `force` to run again.
   */
  readonly repeated: readonly string[]
  /** The withdrawn steps whose outcomes are in the journal, and which may have written to the run's output stream. */
  readonly writers: readonly string[]
  /** The signals and updates that withdrawn steps have received. The restart forgets them, and lists them as discarded. */
  readonly discarded: DiscardedSignals
  /**
   * The first step that has received one of the `discarded`. The restart then needs `force`. A wait that the operator
   * has named does not count, because the purpose of such a restart is to get another signal.
   */
  readonly firstForgotten: string | undefined
}

/** @throws RejectedError `UNKNOWN_NAME` if the function has not asked for the step in its current round. */
export function planRestart(run: FunctionRun, entries: readonly JournalEntry[], step: string | undefined): RestartPlan {
  const turns = validTurns(entries)
  const position = step === undefined ? 0 : turns.findIndex(([, turn], at) => asksFor(turn, step, at))
  if (position < 0) throw unknownStep(turns, step!)
  expectNoKeptReturn(turns.slice(0, position), step)
  const withdrawnTurns = turns.slice(position)
  const [firstEntry = entries.length, firstTurn] = withdrawnTurns[0] ?? []
  const withdrawnSteps = new Map(
    withdrawnTurns.flatMap(([, turn]) => stepsOf(turn).map((each) => [each.name, each] as const)),
  )
  // The function reopens its listeners by itself.
  const listeners = new Set(turns.flatMap(([, { steps }]) => steps.filter(isListener).map(({ name }) => name)))
  const mustBeReopened = (name: string) => !withdrawnSteps.has(name) && !listeners.has(name)
  for (const [, turn] of withdrawnTurns.slice(1)) expectNoKeptStepEnded(turn, mustBeReopened)
  const refused = new Set(withdrawnTurns.flatMap(([, { rejects = [] }]) => rejects))
  expectNoRefusedUpdateKept(turns.slice(0, position), refused)
  // The turn that asked for the named step may have asked for others, which are withdrawn with it.
  const siblings = new Set(step === undefined ? [] : stepsOf(firstTurn!).map(({ name }) => name))
  siblings.delete(step!)

  // A withdrawn step is either still in the run's state, or has its number in the turn that received its outcome.
  const withdrawnNumbers = allSteps(run).flatMap(({ name, number }) => (withdrawnSteps.has(name) ? [number] : []))
  const redeliveries: Redelivery[] = []
  const repeated: string[] = []
  const writers: string[] = []
  for (const [entry, { outcome, shown, hasOutput }] of withdrawnTurns) {
    if (outcome === undefined) continue
    const { step: name, node: number, error, cancelled } = outcome
    const withdrawnStep = withdrawnSteps.get(name)
    if (withdrawnStep === undefined && refused.has(name)) continue
    if (withdrawnStep === undefined) {
      // A turn that is kept has asked for this step, so it does not run again, and its outcome is redelivered. `shown`
      // is the journal's description of the step, and every turn with an outcome has one. It lacks `status` only in its
      // short form, which is used only for a completed step.
      redeliveries.push({ name, number, entry, status: 'status' in shown! ? shown.status : 'completed' })
      continue
    }
    withdrawnNumbers.push(number)
    const hadNoEffect = (error ?? cancelled)?.mayHaveBeenApplied === false
    if (!hadNoEffect && needsForce(run, withdrawnStep, siblings.has(name))) repeated.push(name)
    if (hasOutput) writers.push(name)
  }

  const { round, nextNumber } = run.function
  const requeued = step === undefined ? [] : (firstTurn?.signals ?? [])
  const forgotten = withdrawnTurns
    .flatMap(([, turn]) => forgottenSignalsOf(turn, entries, withdrawnSteps))
    .filter((each) => !refused.has(each.step) && !requeued.some((signal) => signal.step === each.step))
  const isNamedWait = (name: string) => name === step && withdrawnSteps.get(name)?.type === 'signal'
  // The children that earlier rounds have left behind are not part of this round.
  const lastOfEarlierRounds = allSteps(run).findLast(({ leftBehind }) => leftBehind)?.number ?? MAIN_STEP
  return {
    basis: { startedAt: run.startedAt, round, entries: entries.length },
    ...(step !== undefined && { step }),
    ...(firstTurn?.outcome && { askedAfter: firstTurn.outcome.step }),
    keepsFirstTurn: position > 0,
    firstEntry,
    firstNumber: step === undefined ? lastOfEarlierRounds + 1 : Math.min(nextNumber, ...withdrawnNumbers),
    redeliveries,
    requeued: requeued.map((signal) => toQueuedSignal(signal, run)),
    reopened: (firstTurn?.closes ?? []).filter(mustBeReopened).map((name) => closedWaitOf(run, name)),
    repeated: repeated.slice(0, NAMES_SHOWN),
    writers,
    discarded: listDiscarded(forgotten.map(({ signal }) => signal)),
    firstForgotten: forgotten.find((each) => !isNamedWait(each.step))?.step,
  }
}

/** The signal goes to the front of the inbox, so it counts as older than all others. */
function toQueuedSignal({ step, value, bytes, origin }: JournalOutcome, { startedAt }: FunctionRun): QueuedSignal {
  return { name: messageNameOf(step), at: startedAt, value, bytes, ...(origin && { origin }) }
}

/** Returns the signals and updates that a withdrawn turn has received, unless the restart delivers them again. */
function forgottenSignalsOf(
  { at, outcome, signals = [] }: StoredTurn,
  entries: readonly JournalEntry[],
  withdrawnSteps: ReadonlyMap<string, JournalStep>,
): { step: string; signal: DiscardedSignal }[] {
  const type = outcome && withdrawnSteps.get(outcome.step)?.type
  // After an earlier restart, the outcome only points to the turn that has first received it.
  const first = outcome?.entry === undefined ? outcome : (entries[outcome.entry] as StoredTurn).outcome
  // `bytes` is 0 if the wait has timed out or was cancelled.
  const isSignal = (type === 'signal' || type === 'handler') && first !== undefined && first.bytes > 0
  return (isSignal ? [first, ...signals] : signals).map(({ step, value }) => ({
    step,
    signal: { name: messageNameOf(step), value, at, reason: 'restarted' },
  }))
}

/**
 * Whether the operator must confirm with `force` that a step runs again:
 *
 * - A wait has no effect, so it never needs that.
 * - A command, a child or a transaction always needs it, because it otherwise happens exactly once.
 * - A task or an inline step may run more than once anyway, and needs it only if it `isSibling` of the named step. Say that
 *   one turn asked for A and B, and the operator restarts from A. B then runs again too, which the operator may not expect.
 * - In a diverged run, every step with an effect needs it. There the operator wants the run to go on, and not its work to
 *   be repeated: a payment whose step was only renamed would be made twice.
 */
export function needsForce(run: FunctionRun, step: JournalStep | StepSpec, isSibling: boolean): boolean {
  const { type, isTransaction } = step
  if (['timer', 'signal', 'handler', 'condition'].includes(type)) return false
  if (needsOtherCode(run)) return true
  return isSibling || isTransaction === true || (type !== 'task' && type !== 'step')
}

/**
 * Rejects the restart if the function has returned, or continued as new, in a turn that is kept. The named step is then
 * a part of the cleanup that followed. A restart forgets the run's result, and only that turn could supply it again.
 */
function expectNoKeptReturn(kept: ReturnType<typeof validTurns>, step: string | undefined): void {
  if (!kept.some(([, { ending }]) => ending === 'returned' || ending === 'continued')) return
  throw rejection(
    'INVALID_STATE',
    `${step} is cleanup that began after the function had returned; restart from an earlier step`,
  )
}

/**
 * Rejects the restart if this turn, a withdrawn one after the first, has ended a kept step. The turn may not recur, and
 * the step would then stay ended for no reason. The first withdrawn turn is exempt, because it is certain to get the
 * same outcome again.
 */
function expectNoKeptStepEnded(
  { cancels = [], closes = [] }: StoredTurn,
  mustBeReopened: (name: string) => boolean,
): void {
  const kept = [...cancels, ...closes].find(mustBeReopened)
  if (kept !== undefined) throw endedSince(kept)
}

/** Rejects the restart if it goes back into the handler of an update that was refused later, which could now succeed. */
function expectNoRefusedUpdateKept(kept: ReturnType<typeof validTurns>, refused: ReadonlySet<string>): void {
  const [, turn] = kept.find(([, { outcome }]) => outcome !== undefined && refused.has(outcome.step)) ?? []
  if (turn === undefined) return
  const steps = stepsOf(turn)
  const from = (steps.find((step) => !isListener(step)) ?? steps[0])?.name ?? turn.outcome!.step
  const problem = `the restart would resume the update ${turn.outcome!.step}, whose sender was refused`
  throw rejection('INVALID_STATE', `${problem}; restart from ${from}`)
}

/** Skips the turns that have only changed listeners. They have run no code, so there is nothing to restart in them. */
function asksFor(turn: StoredTurn, step: string, position: number): boolean {
  return (position === 0 || turn.outcome !== undefined) && stepsOf(turn).some(({ name }) => name === step)
}

function isListener({ type }: JournalStep): boolean {
  return type === 'handler'
}

/** Returns the number of a closed wait. The state keeps only the last few. */
function closedWaitOf(run: FunctionRun, name: string): number {
  const step = allSteps(run).find((each) => each.name === name && !isPlaceholder(each))
  if (step === undefined) throw endedSince(name)
  return step.number
}

function endedSince(kept: string): Error {
  return rejection(
    'INVALID_STATE',
    `${kept} was open at that point, and the function has ended it since; restart from ${kept}`,
  )
}

function stepsOf({ steps }: StoredTurn): JournalStep[] {
  return steps.filter(({ compensates }) => compensates === undefined)
}

function unknownStep(turns: ReturnType<typeof validTurns>, step: string): Error {
  const names = turns.flatMap(([, turn]) => stepsOf(turn)).map(({ name }) => name)
  const last = names.slice(-NAMES_SHOWN).join(', ') || 'none'
  return rejection('UNKNOWN_NAME', `the function has no step ${formatArgument(step)}; its last steps are ${last}`)
}
