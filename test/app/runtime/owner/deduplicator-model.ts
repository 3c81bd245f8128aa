/**
 * An owner of one entity, reduced to what `CallDeduplicator` sees. A test decides when batches commit and when reads
 * start and end. The model knows which calls have really run, and judges each verdict by that.
 */
import { expect } from 'vitest'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import type { Call } from '../../../../src/app/model/entity/machine.js'
import { receiptRow } from '../../../../src/app/model/entity/messages/receipts.js'
import { type EntityKey, keys, parseLogKey, type RowKey, type RowWrite } from '../../../../src/app/model/entity/rows.js'
import { decode, encode } from '../../../../src/app/model/entity/values/values.js'
import { readTail } from '../../../../src/app/runtime/base/log.js'
import { IDEMPOTENT_CALL_PREFIX, RECORDED_CALL_PREFIX } from '../../../../src/app/runtime/base/messages.js'
import {
  CallDeduplicator,
  type CallVerdict,
  type DeduplicatedEntity,
} from '../../../../src/app/runtime/owner/calls/deduplicator.js'
import { hasRecord, recordKey } from '../../../../src/app/runtime/owner/calls/idempotency.js'
import type { CallLookup } from '../../../../src/app/runtime/owner/calls/log-search.js'
import type { ErasureTrace } from '../../../../src/app/runtime/owner/erasure/erase-entity.js'
import { redactCommit } from '../../../../src/app/runtime/owner/erasure/redact.js'
import type { CleanedShard } from '../../../../src/app/runtime/owner/erasure/rows.js'
import { tombstoneRows } from '../../../../src/app/runtime/owner/erasure/tombstones.js'
import type { Holdfast } from '../../../../src/client/types.js'
import { decodeTuple, encodeTuple, tuplePrefixSpan } from '../../../../src/common/base/tuple.js'

const KEY: EntityKey = { shard: { app: 'app', type: 'wallet', number: 0 }, id: 'ann' }
const COMMITS_PER_SNAPSHOT = 3
const ID_PREFIXES = { plain: '', timedKey: IDEMPOTENT_CALL_PREFIX, record: RECORDED_CALL_PREFIX, receipt: '' }

export type CallKind = keyof typeof ID_PREFIXES

interface Span {
  readonly start?: RowKey
  readonly end?: RowKey
  readonly prefix?: RowKey
  readonly limit?: number
  readonly reverse?: boolean
}

/** The few reads of a store that deduplication makes, on a map. */
class Rows {
  readonly #values = new Map<string, Uint8Array>()

  write(rows: readonly RowWrite[]): void {
    for (const { key, value } of rows) {
      if (value === null) this.#values.delete(encodeTuple(key))
      else this.#values.set(encodeTuple(key), value.slice())
    }
  }

  scan({ start = [], end = [], prefix, limit, reverse }: Span) {
    const span = prefix ? tuplePrefixSpan(prefix) : { start: encodeTuple(start), end: encodeTuple(end) }
    const found = [...this.#values.keys()].filter((key) => key >= span.start && key < span.end).sort()
    if (reverse) found.reverse()
    return found.slice(0, limit).map((key) => ({ key: decodeTuple(key), value: this.#values.get(key), version: 1 }))
  }

  get(key: RowKey): unknown {
    const bytes = this.#values.get(encodeTuple(key))
    return bytes && decode(bytes)
  }

  getMany(rowKeys: readonly RowKey[]): unknown[] {
    return rowKeys.map((key) => this.get(key))
  }

  getEntry(key: RowKey) {
    const value = this.get(key)
    return value && { value, version: 1 }
  }
}

export class ModelOwner {
  readonly verdicts: CallVerdict['kind'][] = []
  /** The requests that have had no answer, and that no failover has dropped. */
  readonly unanswered = new Set<CallLookup>()
  #nowMs = 1
  readonly #calls: Call[] = []
  /** The revision in which each call has run, which is also its reply. */
  readonly #ranAt = new Map<string, number>()
  /** The commits up to this time may have been trimmed or erased. */
  #lostUpToMs = 0
  readonly #rows = new Rows()
  readonly #db = this.#rows as unknown as Holdfast
  readonly #summary = { erasedAt: 0, tombstonedAt: 0 }
  #log = { revision: 0, timeMs: 0, createdAt: 0 }
  #batch = emptyBatch()
  /** Running one of these reads the store, and returns the function that delivers the result. */
  #queuedReads: (() => Promise<() => void>)[] = []
  #finishedReads: (() => void)[] = []
  readonly #entity = {
    key: KEY,
    committed: 0,
    shard: {
      definition: { retentionMs: 1_000 },
      host: { ports: { db: this.#db, limits: appLimits } },
      fence: { summary: this.#summary },
      nowMs: () => this.#nowMs,
      commits: {
        afterCommit: (action) => (this.#batch.rows.length === 0 ? action() : this.#batch.callbacks.push(action)),
      },
      read: (read, { done }) => {
        this.#queuedReads.push(() => read().then((value) => () => done(value)))
      },
    },
  } satisfies DeduplicatedEntity as DeduplicatedEntity & { committed: number }
  #deduplicator = new CallDeduplicator(this.#entity, { tail: null, snapshotAt: 0, suspension: null })

  advanceClock(): void {
    this.#nowMs++
  }

  /** Creates a call. Its first attempt may arrive much later, or never. */
  issue(kind: CallKind): void {
    const id = `${ID_PREFIXES[kind]}call-${this.#calls.length}`
    const receipt = kind === 'receipt' && { receipt: 'keep' as const }
    this.#calls.push({ id, issuedAt: this.#nowMs, name: 'pay', caller: null, args: encode([]), ...receipt })
  }

  /** Delivers an attempt of the call that was issued `age` calls ago. If it is new, backpressure may refuse it. */
  deliver(age: number, { isRefused }: { readonly isRefused: boolean }): void {
    const call = this.#calls.at(-1 - (age % this.#calls.length))
    if (call === undefined) return
    const lookup = { calls: [call], searchResult: null }
    this.unanswered.add(lookup)
    this.#serve(call, lookup, isRefused)
  }

  commit(): void {
    const { rows, callbacks } = this.#batch
    this.#rows.write(rows)
    this.#entity.committed = this.#log.revision
    this.#batch = emptyBatch()
    for (const callback of callbacks) callback()
  }

  async performRead(): Promise<void> {
    const read = this.#queuedReads.shift()
    if (read !== undefined) this.#finishedReads.push(await read())
  }

  deliverRead(): void {
    this.#finishedReads.shift()?.()
  }

  sweep(): void {
    this.#deduplicator.sweep(this.#log)
  }

  /** Loses the batch and all that is in memory. */
  async failOver(): Promise<void> {
    for (const id of this.#batch.callIds) this.#ranAt.delete(id)
    this.#batch = emptyBatch()
    this.#queuedReads = []
    this.#finishedReads = []
    this.unanswered.clear()
    const stored = await readTail(this.#db, KEY)
    const { revision = 0, timeMs = 0 } = stored.tail ?? {}
    this.#log = { revision, timeMs, createdAt: stored.tail?.snapshot.createdAt ?? 0 }
    this.#entity.committed = revision
    this.#deduplicator = new CallDeduplicator(this.#entity, stored)
  }

  /** Deletes the commits before the last snapshot, as retention does. */
  trim(): void {
    const rows = this.#logKeys()
    const snapshotAt = rows.findIndex((key) => parseLogKey(key).rowType === 'snapshot')
    const commitKey = rows[snapshotAt - 1]
    if (commitKey === undefined) return
    this.#rows.write(rows.slice(snapshotAt + 1).map((key) => ({ key, value: null })))
    this.#lostUpToMs = Math.max(this.#lostUpToMs, (this.#rows.get(commitKey) as { timeMs: number }).timeMs)
  }

  /** Erases the history up to the last snapshot, with the code that `App.eraseHistory` uses. */
  async eraseHistory(callsMax: number): Promise<void> {
    const snapshotAt = this.#logKeys().findIndex((key) => parseLogKey(key).rowType === 'snapshot')
    if (snapshotAt === -1) return
    const shard = {
      phase: 'owned',
      host: this.#entity.shard.host,
      fetch: (read: () => unknown) => read(),
      commits: { add: (rows: RowWrite[]) => this.#rows.write(rows), flushed() {} },
    }
    const revision = this.#entity.committed - (snapshotAt - 1)
    const { timeMs } = this.#rows.get(keys.commit(KEY, revision)) as { timeMs: number }
    await redactCommit(shard as unknown as CleanedShard, KEY, { revision, callsMax })
    this.trim()
    this.#lostUpToMs = Math.max(this.#lostUpToMs, timeMs)
  }

  /** Erases the whole log, if the entity is settled. */
  erase(trace: ErasureTrace): void {
    const { revision, timeMs } = this.#log
    if (revision === 0 || this.#batch.rows.length > 0 || this.#deduplicator.isSearching) return
    this.#rows.write(this.#logKeys().map((key) => ({ key, value: null })))
    if (trace === 'tombstone') this.#rows.write(tombstoneRows(KEY, timeMs))
    this.#summary[trace === 'tombstone' ? 'tombstonedAt' : 'erasedAt'] = timeMs
    this.#lostUpToMs = timeMs
    this.#log = { revision: 0, timeMs: 0, createdAt: 0 }
    this.#entity.committed = 0
    this.#deduplicator.onErased(timeMs)
  }

  #logKeys(): RowKey[] {
    return this.#rows.scan({ start: keys.entity(KEY), end: keys.commit(KEY, 0) }).map(({ key }) => key)
  }

  #serve(call: Call, lookup: CallLookup, isRefused: boolean): void {
    const verdict = this.#deduplicator.classify(call, lookup, this.#log)
    this.verdicts.push(verdict.kind)
    if (verdict.kind === 'needsRead') {
      const done = () => this.#serve(call, lookup, isRefused)
      return this.#deduplicator.read(lookup, this.#log, { done, failed: expect.unreachable as () => never })
    }
    this.unanswered.delete(lookup)
    const ranAt = this.#ranAt.get(call.id)
    if (verdict.kind === 'repeated') {
      expect(decode(verdict.earlier.outcome), `the outcome of ${call.id}`).toEqual({ reply: ranAt })
    } else if (verdict.kind === 'tooOld') {
      expect(call.issuedAt, `${call.id} is called too old`).toBeLessThanOrEqual(this.#lostUpToMs)
      // The sender of such a call takes this verdict as proof that it has not run.
      if (call.receipt === 'keep') expect(ranAt, `${call.id} has a receipt`).toBeUndefined()
    } else {
      expect(ranAt, `${call.id} is called new`).toBeUndefined()
      if (isRefused) this.#deduplicator.onRefused(call)
      else this.#run(call)
    }
  }

  #run(call: Call): void {
    const revision = this.#log.revision + 1
    const afterErasedLogsMs = Math.max(this.#summary.erasedAt, this.#summary.tombstonedAt) + 1
    const timeMs = Math.max(this.#nowMs, this.#log.timeMs, afterErasedLogsMs)
    const createdAt = revision === 1 ? timeMs : this.#log.createdAt
    this.#log = { revision, timeMs, createdAt }

    const outcome = { reply: revision }
    const { id, name, caller } = call
    const { rows, callIds } = this.#batch
    rows.push({ key: keys.commit(KEY, revision), value: encode({ timeMs, call: { id, name, caller }, outcome }) })
    if (revision % COMMITS_PER_SNAPSHOT === 1)
      rows.push({ key: keys.snapshot(KEY, revision), value: encode({ createdAt }) })
    if (hasRecord(call)) rows.push({ key: recordKey(KEY, id), value: encode({ outcome: encode(outcome) }) })
    if (call.receipt === 'keep') rows.push(receiptRow(KEY, id, encode(outcome)))
    callIds.push(id)
    this.#ranAt.set(id, revision)
    this.#deduplicator.onRun(call)
  }
}

function emptyBatch() {
  return { rows: [] as RowWrite[], callIds: [] as string[], callbacks: [] as (() => void)[] }
}
