/** Derives the keys of a journal from the events of its run, so that a deletion need not scan for them. */
import type { Commit } from '../../entity/log/commit.js'
import type { EntityKey, RowKey } from '../../entity/rows.js'
import { journalKeys } from '../rows/journal.js'
import type { FunctionRun } from '../state/run.js'

/** The fields by which an event about a step says that its result has gone straight into a row. See results.ts. */
interface ResultEvent {
  readonly node: number
  readonly spilledBytes?: number
}

/**
 * Returns the keys of all rows of a run's journal, given all its commits, oldest first. Returns null if the run has had
 * several rounds, or has withdrawn a turn. Code that writes another kind of row into a journal must add it here.
 */
export function journalKeysWrittenBy(commits: readonly Commit[], key: EntityKey, run: FunctionRun): RowKey[] | null {
  const { round, entries, answeredUpdates } = run.function
  if (round > 0) return null
  const journal = { run: key, startedAt: run.startedAt, round }
  const entryKeys: RowKey[] = []
  const spilledValues = new Set<number>()
  const spilledFailures = new Set<number>()
  let turns = 0
  for (const { events = [] } of commits) {
    const turnsBefore = turns
    for (const [name, data] of events) {
      const event = data as ResultEvent
      if (name === 'resumed') turns++
      else if (name === 'failureSpilled') spilledFailures.add(event.node)
      else if (name === 'spilled' || event?.spilledBytes !== undefined) spilledValues.add(event.node)
    }
    // The turns of a commit share a row.
    if (turns > turnsBefore) entryKeys.push(journalKeys.entries(journal, turnsBefore))
  }
  // The other entries are withdrawals.
  if (turns !== entries) return null
  return [
    ...entryKeys,
    ...[...spilledValues].map((step) => journalKeys.value(journal, step)),
    ...[...spilledFailures].map((step) => journalKeys.failure(journal, step)),
    ...answeredUpdates.map(([update]) => journalKeys.answer(journal, update)),
  ]
}
