import type { RowKey } from '../../model/entity/rows.js'
import { type JournalEntry, parseJournalKey } from '../../model/workflow/rows/journal.js'
import type { RunEntityState } from '../../model/workflow/state/run.js'
import { allSteps, isFinished } from '../../model/workflow/state/run.js'

/** The journal rows of one round of one run. `startedAt` tells the run from earlier runs with the same id. */
interface StoredRound {
  readonly startedAt: number
  readonly round: number
  /** The number of entries in each row, by the index of its first. */
  readonly rows: Map<number, number>
  /** The numbers of the steps whose result or error has a row of its own. */
  readonly values: Set<number>
  /** The numbers of the steps whose journal entry says that there is such a row. */
  readonly spilled: number[]
}

/**
 * Checks that the journals of a shard belong to its runs, and that each unfinished run has a complete journal.
 *
 * `checkApp` adds all journal rows of a shard first, and then calls `finish` for each entity.
 */
export class JournalCheck {
  readonly #rounds = new Map<string, StoredRound[]>()

  /** The ids that have a journal, and have not been passed to `finish`. */
  get remainingIds(): Iterable<string> {
    return this.#rounds.keys()
  }

  /** The rows of a round must be added together. */
  addRow(key: RowKey, value: unknown): void {
    const { id, startedAt, round, kind, index } = parseJournalKey(key)
    const rounds = this.#rounds.getOrInsert(id, [])
    if (rounds.at(-1)?.startedAt !== startedAt || rounds.at(-1)!.round !== round)
      rounds.push({ startedAt, round, rows: new Map(), values: new Set(), spilled: [] })
    const stored = rounds.at(-1)!
    if (kind === 'values' || kind === 'failures') stored.values.add(index)
    if (kind !== 'entries') return
    const entries = value as JournalEntry[]
    stored.rows.set(index, entries.length)
    for (const entry of entries)
      if ('outcome' in entry && entry.outcome?.isSpilled && entry.outcome.entry === undefined)
        stored.spilled.push(entry.outcome.node)
  }

  /** Yields the problems of one entity's journal. */
  *finish(id: string, { run, predecessor }: RunEntityState): Generator<string> {
    // `predecessor` is an earlier run with this id. Its journals, and older ones, are still being erased, so ignore
    // them.
    const rounds = (this.#rounds.get(id) ?? []).filter(({ startedAt }) => startedAt > (predecessor?.startedAt ?? -1))
    this.#rounds.delete(id)
    const functionState = run?.function
    if (
      rounds.some(
        ({ startedAt, round }) =>
          functionState === undefined || startedAt !== run!.startedAt || round > functionState.round,
      )
    )
      yield 'it has the journal of another run or round'
    // The cleanup of a finished run erases its journal first, so that journal may be incomplete.
    if (functionState === undefined || isFinished(run!.status)) return
    const current = rounds.find(({ startedAt, round }) => startedAt === run!.startedAt && round === functionState.round)
    const { rows = new Map<number, number>(), values = new Set(), spilled = [] } = current ?? {}
    // Follow the rows from index 0. Each must begin where the previous one ends.
    let length = 0
    for (let count = rows.get(0); count; count = rows.get(length)) length += count
    const total = [...rows.values()].reduce((sum, count) => sum + count, 0)
    if (length !== functionState.entries || total !== length)
      yield `its journal has ${total} entries, of which ${length} are consecutive; expected ${functionState.entries}`
    // Steps that are still in the run's state can have spilled results too.
    const spilledInState = allSteps(run!).flatMap(({ number, spilledBytes }) =>
      spilledBytes === undefined ? [] : [number],
    )
    const lost = [...spilled, ...spilledInState].find((step) => !values.has(step))
    if (lost !== undefined) yield `its journal lacks the result of step ${lost}`
  }
}
