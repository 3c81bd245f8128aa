/**
 * Reads the journals of workflow functions. Their rows never change, so any process may read them.
 *
 * A journal is a list of entries, several to a row. Most entries are turns. The others are withdrawals, which take
 * earlier turns back, as when a run is restarted.
 */

import type { Reader } from '../../../client/transactions/types.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { entityName } from '../../model/entity/rows.js'
import type { StepError } from '../../model/workflow/api/types.js'
import {
  isWithdrawal,
  type JournalEntry,
  type JournalId,
  journalKeys,
  parseJournalKey,
  type StoredOutcome,
  type StoredTurn,
} from '../../model/workflow/rows/journal.js'

/** The number of spilled values that are read concurrently. */
const VALUE_READS_MAX = 32

interface EntrySpan {
  readonly from: number
  readonly to: number
}

/**
 * Reads the entries with indexes in [`from`, `to`), with their spilled values. Both bounds must be lengths that the
 * journal has had after some commit, because only those fall between two rows.
 *
 * @throws HoldfastError `DATA_LOSS` if a row is missing.
 */
export async function readEntries(db: Reader, journal: JournalId, span: EntrySpan): Promise<JournalEntry[]> {
  return withSpilledValues(db, journal, await readStoredEntries(db, journal, span))
}

/** Like `readEntries`, but leaves out the spilled values. */
export async function readStoredEntries(
  db: Reader,
  journal: JournalId,
  { from, to }: EntrySpan,
): Promise<JournalEntry[]> {
  const entries: JournalEntry[] = []
  if (from === to) return entries
  const span = { start: journalKeys.entries(journal, from), end: journalKeys.entries(journal, to) }
  for await (const { key, value } of db.scan<JournalEntry[]>(span)) {
    if (parseJournalKey(key).index !== from + entries.length) break
    entries.push(...value)
  }
  if (entries.length !== to - from) throw missingRow(journal, `entry ${from + entries.length}`)
  return entries
}

/** Returns the entries with their spilled values and errors filled in. */
export async function withSpilledValues(
  db: Reader,
  journal: JournalId,
  entries: readonly JournalEntry[],
): Promise<JournalEntry[]> {
  const result = [...entries]
  const remaining = entries.entries()
  // The concurrent calls share one iterator, so each entry is handled once.
  const readRemaining = async () => {
    for (const [index, entry] of remaining) {
      if (isWithdrawal(entry) || !entry.outcome?.isSpilled) continue
      const { outcome, shown } = await readFirstDelivery(db, journal, entry)
      result[index] = { ...entry, outcome: await withValue(db, journal, outcome!), ...(shown && { shown }) }
    }
  }
  await Promise.all(Array.from({ length: VALUE_READS_MAX }, readRemaining))
  return result
}

/** Reads the value or the error of an outcome that is spilled. */
export async function withValue(db: Reader, journal: JournalId, outcome: StoredOutcome): Promise<StoredOutcome> {
  const { isSpilled, ...rest } = (await readFirstDelivery(db, journal, { outcome })).outcome!
  if (!isSpilled) return rest
  if (rest.error !== undefined) {
    const error = await db.get<StepError>(journalKeys.failure(journal, outcome.node))
    if (error === undefined) throw missingRow(journal, `the error of ${outcome.step}`)
    return { ...rest, error: { ...error, mayHaveBeenApplied: rest.error.mayHaveBeenApplied } }
  }
  const row = await db.get<[unknown]>(journalKeys.value(journal, outcome.node))
  if (row === undefined) throw missingRow(journal, `the result of ${outcome.step}`)
  return { ...rest, value: row[0] }
}

type Delivery = Pick<StoredTurn, 'outcome' | 'shown'>

/**
 * Returns the turn that first delivered an outcome. If a restart delivers an outcome again, the new turn has only the
 * index (`entry`) of the withdrawn turn, which after several restarts may point further back in its turn.
 */
async function readFirstDelivery(db: Reader, journal: JournalId, delivery: Delivery): Promise<Delivery> {
  const index = delivery.outcome?.entry
  if (index === undefined) return delivery
  const span = { start: journalKeys.entries(journal, 0), end: journalKeys.entries(journal, index + 1) }
  // A row's key has the index of its first entry, so the last row at or before `index` holds the turn.
  for await (const { key, value } of db.scan<StoredTurn[]>({ ...span, reverse: true, limit: 1 })) {
    const turn = value[index - parseJournalKey(key).index]
    if (turn !== undefined) return readFirstDelivery(db, journal, turn)
  }
  throw missingRow(journal, `entry ${index}`)
}

export function isMissingRow(error: unknown): boolean {
  return error instanceof HoldfastError && error.code === 'DATA_LOSS'
}

export function missingRow({ run }: JournalId, what: string): HoldfastError {
  return new HoldfastError('DATA_LOSS', `the journal of ${entityName(run)} lacks ${what}`)
}
