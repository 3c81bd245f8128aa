import { assert } from '../../common/base/assert.js'
import type { Span } from '../../common/base/descriptor.js'
import type { Key } from '../../common/base/ids.js'
import { contains, intersection, isBefore } from '../../common/base/span.js'
import { isOverdue } from '../../common/protocol/rows.js'
import { type Expire, type Increment, type Put, ttlOf, writeKind } from '../../common/protocol/writes.js'
import { keysRead } from './command-keys.js'
import type { EntryBatch } from './entry-batch.js'
import type { KeyVersion, RangeMetadata, StateRecord, WriteCommand } from './types.js'

// The state machine's part of TTLs (decision 0070). A key exists until a delete in the Raft log removes it, so replicas
// never consult their own clocks. A record is *overdue* between its deadline and that delete.

/** Whether the outcome of a write can depend on the time. That of a plain put cannot. */
export function needsLogTime({ conditions, writes }: Pick<WriteCommand, 'conditions' | 'writes'>): boolean {
  return (
    conditions.length > 0 || writes.some((write) => writeKind(write).readsCurrentValue || ttlOf(write) !== undefined)
  )
}

/** The deadline that a write's TTL asks for. */
export function deadlineOf({ ttlMs }: Put | Increment | Expire, { logTimeMs }: WriteCommand): number | undefined {
  if (ttlMs === undefined) return undefined
  assert(logTimeMs !== undefined, 'a write with a TTL must carry the log time')
  return logTimeMs + ttlMs
}

/** The overdue records among those that the command reads. */
export function overdueRecords(command: WriteCommand, batch: EntryBatch): readonly KeyVersion[] {
  const overdue: KeyVersion[] = []
  if (command.logTimeMs === undefined) return overdue
  for (const key of keysRead([command])) {
    const current = batch.get(key)
    if (current !== null && isOverdue(current, command.logTimeMs)) overdue.push({ key, version: current.version })
  }
  return overdue
}

/** Extends a span of expiring keys to those of `records` that have a deadline. */
export function extendExpiring(expiring: Span | null, records: readonly StateRecord[]): Span | null {
  let span = expiring
  for (const { key, expiresAt } of records) {
    if (expiresAt === undefined || (span !== null && contains(span, key))) continue
    span = {
      start: span !== null && span.start < key ? span.start : key,
      end: span !== null && isBefore(key, span.end) ? span.end : (`${key}\0` as Key),
    }
  }
  return span
}

/** Cuts the span of expiring keys to the range's own span, after a split. */
export function clipExpiring(bookkeeping: RangeMetadata): RangeMetadata {
  const { expiring, descriptor } = bookkeeping
  return { ...bookkeeping, expiring: expiring && intersection(expiring, descriptor.span) }
}
