import type { RowKey } from '../../model/entity/rows.js'
import { type IntentKey, parseIntentKey } from '../../model/workflow/effects/intents.js'
import { allSteps, type RunState } from '../../model/workflow/state/run.js'

/**
 * Checks the rows of transaction steps, the steps that commit a store transaction exactly once.
 *
 * While such a step runs, it has an intent row, without which its transaction cannot commit. The transaction writes a
 * result row. The step is in doubt from its start until the run knows whether the transaction committed. So every
 * running step must have an intent row, no other step may, and only a step in doubt may have a result row.
 *
 * `checkApp` adds all rows of a shard first, and then calls `finish` for each entity.
 */
export class IntentCheck {
  readonly #rows = new Map<string, IntentKey[]>()

  /** The ids that have rows, and have not been passed to `finish`. */
  get remainingIds(): Iterable<string> {
    return this.#rows.keys()
  }

  addRow(key: RowKey): void {
    const row = parseIntentKey(key)
    this.#rows.getOrInsert(row.id, []).push(row)
  }

  /** Yields the problems of one entity. */
  *finish(id: string, run: RunState | undefined): Generator<string> {
    const rows = this.#rows.get(id) ?? []
    this.#rows.delete(id)
    for (const { startedAt, node, kind } of rows) {
      const step = run?.startedAt === startedAt ? run.nodes[node] : undefined
      const isExpected =
        step?.kind === 'transaction' && step.isInDoubt && (kind === 'result' || step.status === 'running')
      if (!isExpected) yield `the ${kind} row of its step ${node} has outlived the transaction`
    }
    for (const { spec, status, number, name } of run === undefined ? [] : allSteps(run)) {
      if (!spec.isTransaction || status !== 'running') continue
      if (!rows.some(({ node, kind }) => node === number && kind === 'intent'))
        yield `its running transaction ${name} has no intent row`
    }
  }
}
