/** Reads the steps of a durable function in pages, so that a run with thousands of them is cheap to show. */
import type { Holdfast } from '../../../client/types.js'
import type { EntityKey, RowKey } from '../../entity/rows.js'
import { isWithdrawal, type JournalEntry, journalKeys, type StoredTurn } from '../../workflow/functions/journal.js'
import { FUNCTION_NODE, type NodeState, nodesOf, type RunState } from '../../workflow/run.js'
import type { GraphNode, RunGraph } from '../../workflow/types.js'
import { withSpilledValues } from '../functions/journal-reader.js'
import { journalIdOf, shownStepOf } from './functions.js'

export const PAGE_STEPS = 100

/** The steps whose outcomes are in the journal's entries [`from`, `to`). The last page also has the open steps. */
export interface StepPage {
  /** In the order in which the function asked for them. */
  readonly steps: readonly GraphNode[]
  readonly from: number
  readonly to: number
  /** The length of the journal. */
  readonly total: number
}

/** `graph` is that of the run's state alone. Without `end`, this returns the last page. */
export async function readStepPage(
  db: Holdfast,
  { key, run, graph }: { key: EntityKey; run: RunState; graph: RunGraph },
  end = Number.POSITIVE_INFINITY,
): Promise<StepPage> {
  const total = run.function!.entries
  const to = Math.min(end, total)
  // The first entry starts the function, and has no step.
  const from = to <= PAGE_STEPS + 1 ? 0 : to - PAGE_STEPS
  const inState = new Map(nodesOf(run).map(({ number }, index) => [number!, graph.nodes[index]!]))
  const steps = new Map<number, GraphNode>()
  for (const { outcome, shown } of await readTurns(db, key, run, { from, to })) {
    if (outcome === undefined || (run.nodes[outcome.node] && run.nodes[outcome.node]!.delivery !== 'delivered'))
      continue
    const step = inState.get(outcome.node) ?? shownStepOf(outcome.step, shown!)
    steps.set(outcome.node, outcome.value === undefined ? step : { ...step, value: outcome.value })
  }
  if (to === total) {
    const remaining = from === 0 ? nodesOf(run) : nodesOf(run).filter((node) => isCurrent(run, node))
    for (const { number } of remaining) if (!steps.has(number!)) steps.set(number!, inState.get(number!)!)
  }
  steps.delete(FUNCTION_NODE)
  return { steps: [...steps].sort(([a], [b]) => a - b).map(([, step]) => step), from, to, total }
}

/** Whether a step belongs on the last page although none of its turns has delivered it. */
function isCurrent({ function: state, stop }: RunState, { spec, delivery }: NodeState): boolean {
  if (spec.compensates !== undefined) return stop !== undefined
  // A step that ends after the function has returned counts as delivered, but has no turn.
  return delivery !== 'delivered' || state!.ending !== undefined
}

async function readTurns(db: Holdfast, key: EntityKey, run: RunState, { from, to }: { from: number; to: number }) {
  const journal = journalIdOf(key, run)
  const span = { start: journalKeys.entries(journal, 0), end: journalKeys.entries(journal, to) }
  const entries: JournalEntry[] = []
  // A row can hold several entries, so the one with `from` is found only by going backwards.
  for await (const row of db.scan<JournalEntry[]>({ ...span, reverse: true, limit: PAGE_STEPS + 1 })) {
    const first = (row.key as RowKey).at(-1) as number
    entries.unshift(...row.value.slice(Math.max(0, from - first), to - first))
    if (first <= from) break
  }
  return (await withSpilledValues(db, journal, entries)).filter((entry): entry is StoredTurn => !isWithdrawal(entry))
}
