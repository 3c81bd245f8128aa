/**
 * Reads the journal and the steps of a workflow function directly from the store.
 *
 * A step whose outcome was delivered normally leaves the run's state, and its turn keeps a description of it in `shown`.
 */

import type { Holdfast } from '../../../../client/types.js'
import { type EntityKey, entityName } from '../../../model/entity/rows.js'
import { decode } from '../../../model/entity/values/values.js'
import type {
  Journal,
  JournalOutcome,
  JournalTurn,
  RunDescription,
  StepDescription,
} from '../../../model/workflow/api/types.js'
import { requireFunction } from '../../../model/workflow/commands/restart.js'
import { planRestart, type RestartPlan } from '../../../model/workflow/commands/restart-plan.js'
import { roundInputOf } from '../../../model/workflow/jobs/function-work.js'
import {
  isTakenBack,
  isWithdrawal,
  type JournalEntry,
  type JournalId,
  journalKeys,
  type PlainStep,
  type StoredTurn,
  validTurns,
  type Withdrawal,
} from '../../../model/workflow/rows/journal.js'
import { isLargeValue, scopeOf } from '../../../model/workflow/rows/large-values.js'
import { allSteps, type RunState } from '../../../model/workflow/state/run.js'
import { MAIN_STEP } from '../../../model/workflow/state/step.js'
import { missingRow, readStoredEntries, withSpilledValues } from '../journal-reader.js'
import { ValueStorage } from '../values/storage.js'

/**
 * A `RunDescription`, the view of a run's steps, has the last this many delivered steps, or fewer if their values are large.
 */
const SHOWN_MAX = { steps: 1_000, bytes: 2 * 1024 * 1024 }

/** Returns a run's journal with the content of all large values, so that it can be replayed without the store. */
export async function journalOfRun(db: Holdfast, key: EntityKey, run: RunState): Promise<Journal> {
  const { journal, load } = await openJournal(db, key, run)
  const turns: JournalTurn[] = []
  for (const turn of journal.turns) {
    const { outcome } = turn
    turns.push(
      isLargeValue(outcome?.value) ? { ...turn, outcome: { ...outcome, value: await load(outcome.value) } } : turn,
    )
  }
  return { ...journal, turns }
}

/** Reads a journal whose outcomes may hold references to large values. `load` replaces one with its content. */
export async function openJournal(db: Holdfast, key: EntityKey, run: RunState) {
  const { round, entries, inputVersion } = run.function!
  const id = journalIdOf(key, run)
  const valid = validTurns(await readStoredEntries(db, id, { from: 0, to: entries })).map(([, turn]) => turn)
  const turns = ((await withSpilledValues(db, id, valid)) as StoredTurn[]).map(publicTurnOf)
  const storage = new ValueStorage(db, key.shard.app)
  const load = async (value: unknown) =>
    isLargeValue(value) ? decode(await storage.load(value, scopeOf(entityName(key), run))) : value
  const input = await load(roundInputOf(run))
  const journal: Journal = {
    workflow: key.shard.type,
    id: key.id,
    version: run.version,
    round,
    input,
    ...(inputVersion !== undefined && { inputVersion }),
    turns,
  }
  return { journal, load }
}

/**
 * Works out which turns and steps a restart from `step` would discard, without changing anything.
 *
 * @throws RejectedError if the workflow is not a function, or the run has no such step.
 */
export async function readRestartPlan(
  db: Holdfast,
  key: EntityKey,
  run: RunState,
  step: string | undefined,
): Promise<RestartPlan> {
  const functionRun = requireFunction(key.id, run)
  const { entries } = functionRun.function
  return planRestart(functionRun, await readStoredEntries(db, journalIdOf(key, run), { from: 0, to: entries }), step)
}

/** Completes `description`, which was built from the run's state alone, with the delivered steps from the journal. */
export async function withDeliveredSteps(
  db: Holdfast,
  key: EntityKey,
  run: RunState,
  description: RunDescription,
): Promise<RunDescription> {
  const steps = new Map<number, StepDescription>(
    allSteps(run).map(({ number }, index) => [number, description.steps[index]!]),
  )
  // A signal that a new handler has taken from the inbox has no number, and follows the outcome of its turn.
  const taken: [number, StepDescription][] = []
  for (const { at, outcome, shown, signals = [] } of await readLastTurns(db, key, run)) {
    for (const signal of signals) taken.push([outcome?.node ?? MAIN_STEP, takenSignalOf(signal, at)])
    if (outcome === undefined) continue
    const inState = run.nodes[outcome.node]
    // The turn describes the step if the state no longer has it, or only points to the turn with `outcomeEntry`.
    // Otherwise the state describes it, and the turn adds its value, provided that the outcome still counts as
    // delivered.
    const isInJournal = inState === undefined || inState.outcomeEntry !== undefined
    if (!isInJournal && inState.delivery !== 'delivered') continue
    const step = isInJournal ? shownStepOf(outcome.step, shown!) : steps.get(outcome.node)!
    steps.set(outcome.node, outcome.value === undefined ? step : { ...step, value: outcome.value })
  }
  const ordered = [...steps, ...taken.slice(-SHOWN_MAX.steps)].sort(([a], [b]) => a - b).map(([, step]) => step)
  // Old steps may have been left out, so drop the edges that come from them.
  const names = new Set(ordered.map(({ name }) => name))
  return {
    ...description,
    steps: ordered.map((step) => ({ ...step, inputs: step.inputs.filter(({ from }) => names.has(from)) })),
  }
}

function takenSignalOf({ step: name, value }: JournalOutcome, updatedAt: number): StepDescription {
  return { name, type: 'handler', status: 'triggered', updatedAt, inputs: [], execution: 0, failures: 0, value }
}

/** Returns the step that a turn describes. A tuple is the short form of an inline step that succeeded at once. */
export function shownStepOf(name: string, shown: StepDescription | PlainStep): StepDescription {
  if ('name' in shown) return shown
  const [startedAt, updatedAt, askedAfter] = shown
  const inputs = askedAfter === null ? [] : [{ from: askedAfter, isOptional: false }]
  return { name, type: 'step', status: 'completed', updatedAt, inputs, execution: 0, failures: 0, startedAt }
}

/**
 * Returns the last turns up to `SHOWN_MAX`, oldest first. A withdrawn turn is left out, unless a restart has kept its
 * outcome. It reads backward, and so meets each withdrawal before the turns that it withdraws.
 */
async function readLastTurns(db: Holdfast, key: EntityKey, run: RunState): Promise<StoredTurn[]> {
  const journal = journalIdOf(key, run)
  const span = { start: journalKeys.entries(journal, 0), end: journalKeys.entries(journal, run.function!.entries) }
  const turns: StoredTurn[] = []
  const withdrawals: Withdrawal[] = []
  const isShown = ({ outcome }: StoredTurn, index: number) =>
    run.nodes[outcome?.node ?? -1]?.outcomeEntry === index || !withdrawals.some((each) => isTakenBack(index, each))
  let index = run.function!.entries
  let bytes = 0
  for await (const { value } of db.scan<JournalEntry[]>({ ...span, reverse: true, limit: SHOWN_MAX.steps })) {
    for (const entry of value.reverse()) {
      index--
      if (isWithdrawal(entry)) withdrawals.push(entry)
      if (isWithdrawal(entry) || !isShown(entry, index)) continue
      if (turns.length >= SHOWN_MAX.steps || bytes > SHOWN_MAX.bytes) break
      turns.push(entry)
      bytes += entry.outcome?.bytes ?? 0
    }
    if (turns.length >= SHOWN_MAX.steps || bytes > SHOWN_MAX.bytes) break
  }
  // The journal should have entries, but the scan has found none.
  if (index > 0 && index === run.function!.entries) throw missingRow(journal, `entry ${index - 1}`)
  return (await withSpilledValues(db, journal, turns.reverse())) as StoredTurn[]
}

export function journalIdOf(key: EntityKey, run: RunState): JournalId {
  return { run: key, startedAt: run.startedAt, round: run.function!.round }
}

/** Removes the fields that only the runtime uses. */
function publicTurnOf({ shown: _shown, hasOutput: _hasOutput, outcome, ...turn }: StoredTurn): JournalTurn {
  if (outcome === undefined) return turn
  const { node: _step, ...delivered } = outcome
  return { ...turn, outcome: delivered }
}
