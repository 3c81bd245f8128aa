/**
 * Reads the steps of a workflow function in pages, because a run can have thousands.
 *
 * A step is found in one of two places. The run's state has the steps that are in progress. The journal has a turn for
 * each outcome that the function has received, with a description of the step (`shown`). A restart withdraws turns by
 * appending an entry. If it keeps the outcome of such a turn, the step returns to the state, and its `outcomeEntry` is
 * the index of that turn. Steps are numbered in the order in which the function asked for them.
 */
import type { Reader } from '../../../../client/transactions/types.js'
import type { EntityKey } from '../../../model/entity/rows.js'
import type { RunDescription, StepDescription } from '../../../model/workflow/api/types.js'
import { type JournalEntry, type StoredTurn, validTurns } from '../../../model/workflow/rows/journal.js'
import { allSteps, type RunState, stepAt } from '../../../model/workflow/state/run.js'
import { MAIN_STEP } from '../../../model/workflow/state/step.js'
import { readStoredEntries, withSpilledValues } from '../journal-reader.js'
import { journalIdOf, shownStepOf } from './functions.js'

export const PAGE_STEPS = 100

/** The steps at the positions [`from`, `to`), of `total`, in the order in which the function asked for them. */
export interface StepPage {
  readonly steps: readonly StepDescription[]
  readonly from: number
  readonly to: number
  readonly total: number
}

/** `description` must have been built from `run` without the journal, so that its steps are in the order of `allSteps(run)`. */
export interface LoadedRun {
  readonly key: EntityKey
  readonly run: RunState
  readonly description: RunDescription
}

/** The steps of a run, whose results are read only on demand. */
interface StepList {
  readonly total: number
  read(positions: Pick<StepPage, 'from' | 'to'>): Promise<readonly StepDescription[]>
}

/** Returns the page that ends at the position `end`, by default the last page. */
export async function readStepPage(db: Reader, loaded: LoadedRun, end = Number.POSITIVE_INFINITY): Promise<StepPage> {
  const list = await openStepList(db, loaded)
  const to = Math.min(end, list.total)
  const from = Math.max(0, to - PAGE_STEPS)
  return { steps: await list.read({ from, to }), from, to, total: list.total }
}

export async function openStepList(db: Reader, { key, run, description }: LoadedRun): Promise<StepList> {
  const journal = journalIdOf(key, run)
  // The whole journal is needed, because any later entry can withdraw a turn.
  const turns = turnsByStep(run, await readStoredEntries(db, journal, { from: 0, to: run.function!.entries }))
  const inState = new Map(allSteps(run).map(({ number }, index) => [number, description.steps[index]!]))
  // The main step stands for the function itself, and is not listed.
  inState.delete(MAIN_STEP)
  const numbers = [...new Set([...turns.keys(), ...inState.keys()])].sort((a, b) => a - b)

  const read: StepList['read'] = async ({ from, to }) => {
    const shownNumbers = numbers.slice(from, to)
    const steps = new Map(inState)
    const shownTurns = shownNumbers.flatMap((number) => turns.get(number) ?? [])
    // Large values are stored in rows of their own (spilled), and are read only for the steps on this page.
    for (const { outcome, shown } of (await withSpilledValues(db, journal, shownTurns)) as StoredTurn[]) {
      const { node: number, step: name, value } = outcome!
      // The state's description of a step is preferred, unless the step only points to its turn in the journal.
      const isDescribedByState = inState.has(number) && stepAt(run, number).outcomeEntry === undefined
      const step = isDescribedByState ? inState.get(number)! : shownStepOf(name, shown!)
      steps.set(number, value === undefined ? step : { ...step, value })
    }
    return shownNumbers.map((number) => steps.get(number)!)
  }
  return { total: numbers.length, read }
}

/** Maps each step's number to the turn that has its outcome. After a restart, that can be a withdrawn turn. */
function turnsByStep(run: RunState, entries: readonly JournalEntry[]): Map<number, StoredTurn> {
  const turns = new Map<number, StoredTurn>()
  for (const [, turn] of validTurns(entries)) if (turn.outcome !== undefined) turns.set(turn.outcome.node, turn)
  for (const { number, outcomeEntry } of allSteps(run))
    if (outcomeEntry !== undefined) turns.set(number, entries[outcomeEntry] as StoredTurn)
  return turns
}
