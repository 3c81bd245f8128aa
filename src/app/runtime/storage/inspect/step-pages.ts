/** Reads the steps of a workflow function in pages, because a run can have thousands. */
import type { Holdfast } from '../../../../client/types.js'
import type { EntityKey } from '../../../model/entity/rows.js'
import type { GraphNode, RunGraph } from '../../../model/workflow/api/types.js'
import { type JournalEntry, type StoredTurn, validTurns } from '../../../model/workflow/rows/journal.js'
import { FUNCTION_NODE } from '../../../model/workflow/state/node.js'
import { nodeAt, nodesOf, type RunState } from '../../../model/workflow/state/run.js'
import { readStoredEntries, withSpilledValues } from '../journal-reader.js'
import { journalIdOf, shownStepOf } from './functions.js'

export const PAGE_STEPS = 100

/** The steps at the positions [`from`, `to`), of `total`, in the order in which the function asked for them. */
export interface StepPage {
  readonly steps: readonly GraphNode[]
  readonly from: number
  readonly to: number
  readonly total: number
}

/** Returns the page that ends at `end`, by default the last. `graph` is that of the run's state alone. */
export async function readStepPage(
  db: Holdfast,
  { key, run, graph }: { key: EntityKey; run: RunState; graph: RunGraph },
  end = Number.POSITIVE_INFINITY,
): Promise<StepPage> {
  const journal = journalIdOf(key, run)
  // The whole journal is needed, because any later entry can withdraw a turn.
  const turns = turnsByStep(run, await readStoredEntries(db, journal, { from: 0, to: run.function!.entries }))
  const inState = new Map(nodesOf(run).map(({ number }, index) => [number, graph.nodes[index]!]))
  inState.delete(FUNCTION_NODE)
  const numbers = [...new Set([...turns.keys(), ...inState.keys()])].sort((a, b) => a - b)
  const to = Math.min(end, numbers.length)
  const from = Math.max(0, to - PAGE_STEPS)
  const shownNumbers = numbers.slice(from, to)

  const steps = new Map(inState)
  const shownTurns = shownNumbers.flatMap((number) => turns.get(number) ?? [])
  for (const { outcome, shown } of (await withSpilledValues(db, journal, shownTurns)) as StoredTurn[]) {
    const { node: number, step: name, value } = outcome!
    const isHeld = inState.has(number) && nodeAt(run, number).outcomeEntry === undefined
    const step = isHeld ? inState.get(number)! : shownStepOf(name, shown!)
    steps.set(number, value === undefined ? step : { ...step, value })
  }
  return { steps: shownNumbers.map((number) => steps.get(number)!), from, to, total: numbers.length }
}

/** Finds the turn with the outcome of each step. After a restart, that can be a withdrawn one. */
function turnsByStep(run: RunState, entries: readonly JournalEntry[]): Map<number, StoredTurn> {
  const turns = new Map<number, StoredTurn>()
  for (const [, turn] of validTurns(entries)) if (turn.outcome !== undefined) turns.set(turn.outcome.node, turn)
  for (const { number, outcomeEntry } of nodesOf(run))
    if (outcomeEntry !== undefined) turns.set(number, entries[outcomeEntry] as StoredTurn)
  return turns
}
