import type { Span } from '../../../common/base/descriptor.js'
import type { Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { contains, intersection } from '../../../common/base/span.js'
import { minVersion } from '../../../common/base/version.js'
import { bytesOfSpans, type TransactionId } from '../../../common/protocol/transactions.js'
import { type WriteBody, write } from '../../../common/protocol/write.js'
import type { CommitRecord, OpenTransaction, PreparedTransaction, TransactionPointer } from '../types.js'
import { anyOverlap, type Footprint, spansOfKeys } from './footprint.js'
import { FootprintIndex } from './footprint-index.js'

/** Estimated memory of a record or span besides its keys and value. */
const ITEM_OVERHEAD_BYTES = 64

/** The locks of a prepared transaction: exclusive on `writes`, and shared on `reads`. */
export type Lock = PreparedTransaction & Footprint

/**
 * A range's open transactions: the prepared ones, which hold locks, and the commit records of those that it is home to.
 *
 * Their contents can be too large for a checkpoint, so they are stored in the change log, and the range's metadata only
 * points to them. A new table has just those pointers, and is incomplete until each transaction is added again.
 */
export class TransactionTable {
  /** By `transactionName`, in version order. */
  readonly #locks = new Map<string, Lock>()
  readonly #commits = new Map<string, CommitRecord>()
  /** By version, in ascending order. */
  readonly #slots = new Map<Version, { readonly pointer: TransactionPointer; readonly open: OpenTransaction | null }>()
  readonly #bytes = { prepared: 0, committed: 0 }
  /** Created with the first lock, because most ranges never have one. */
  #index: FootprintIndex<Lock> | undefined
  #pointers: readonly TransactionPointer[] | null

  constructor(pointers: readonly TransactionPointer[]) {
    this.#pointers = pointers
    for (const pointer of pointers) this.#slots.set(pointer.version, { pointer, open: null })
  }

  /** The value of `RangeMetadata.open`. It is the same array until the table changes. */
  get pointers(): readonly TransactionPointer[] {
    this.#pointers ??= Array.from(this.#slots.values(), ({ pointer }) => pointer)
    return this.#pointers
  }

  /** False if the range does not know all its locks and commits, and so must not serve requests. */
  get isComplete(): boolean {
    return this.#locks.size + this.#commits.size === this.#slots.size
  }

  get missing(): readonly TransactionPointer[] {
    return [...this.#slots.values()].filter(({ open }) => open === null).map(({ pointer }) => pointer)
  }

  get locks(): ReadonlyMap<string, Lock> {
    return this.#locks
  }

  get commits(): ReadonlyMap<string, CommitRecord> {
    return this.#commits
  }

  /** All transactions whose contents are known, oldest first. */
  get all(): readonly OpenTransaction[] {
    return [...this.#slots.values()].flatMap(({ open }) => open ?? [])
  }

  has(version: Version): boolean {
    return this.#slots.has(version)
  }

  /** The oldest lock that conflicts with the footprint. */
  findConflict(footprint: Footprint): Lock | undefined {
    return this.#index?.findConflict(footprint)
  }

  /** The version of the oldest write lock, in the span or else anywhere. All writes still to come are above it. */
  oldestWriteLock(span?: Span): Version | undefined {
    for (const { writes, version } of this.#locks.values())
      if (span === undefined ? writes.length > 0 : anyOverlap([span], writes)) return version
    return undefined
  }

  /** Each kind has its own allowance. Otherwise prepares could keep out the commits that other ranges wait for. */
  hasRoom(
    kind: OpenTransaction['kind'],
    added: { count: number; bytes: number },
    limits: Pick<Limits, 'exceeds'>,
  ): boolean {
    const count = (kind === 'prepared' ? this.#locks : this.#commits).size + added.count
    if (limits.exceeds('openTransactionsMax', count)) return false
    return count === 1 || !limits.exceeds('openTransactionBytesMax', this.#bytes[kind] + added.bytes)
  }

  /** Adds a new transaction or a missing one. Call it in version order. */
  add(open: OpenTransaction, loggedAt: Version): void {
    const { id, version } = open
    if (open.kind === 'committed') this.#commits.set(transactionName(id), open)
    else {
      const { kind, anchor, priority, reads, records } = open
      const lock: Lock = { kind, id, version, anchor, priority, reads, records, writes: spansOfKeys(records) }
      this.#locks.set(transactionName(id), lock)
      this.#index ??= new FootprintIndex()
      this.#index.add(lock, lock)
    }
    this.#slots.set(version, { pointer: { version, loggedAt }, open })
    this.#bytes[open.kind] += bytesOfTransaction(open)
    this.#pointers = null
  }

  delete(version: Version): void {
    const open = this.#slots.get(version)?.open
    if (this.#slots.delete(version)) this.#pointers = null
    if (open == null) return
    const name = transactionName(open.id)
    if (open.kind === 'committed') this.#commits.delete(name)
    else {
      this.#index!.delete(this.#locks.get(name)!)
      this.#locks.delete(name)
    }
    this.#bytes[open.kind] -= bytesOfTransaction(open)
  }

  /** Returns the table of one side of a split. A missing transaction may concern either side, so both keep it. */
  within(span: Span): TransactionTable {
    const table = new TransactionTable(this.pointers)
    for (const { pointer, open } of this.#slots.values()) {
      if (open === null) continue
      const part = partWithin(open, span)
      if (part === null) table.delete(pointer.version)
      else table.add(part, pointer.loggedAt)
    }
    return table
  }
}

/** Lowers a version to that of the oldest open transaction, above which the GC threshold must not rise. */
export function capAtOldest(version: Version, [oldest]: readonly TransactionPointer[]): Version {
  return minVersion(version, oldest?.version ?? version)
}

/** The id as a key for maps. */
export function transactionName({ session, sequence, firstSent }: TransactionId): string {
  return `${session}/${sequence}/${firstSent}`
}

/** What a range with this span inherits: the locks on its keys, or a commit record if it holds the anchor. */
export function partWithin(open: OpenTransaction, span: Span): OpenTransaction | null {
  if (open.kind === 'committed') return contains(span, open.anchor) ? open : null
  const records = open.records.filter(({ key }) => contains(span, key))
  const reads = open.reads.flatMap((read) => intersection(read, span) ?? [])
  return records.length + reads.length === 0 ? null : { ...open, records, reads }
}

export function bytesOfTransaction(open: OpenTransaction): number {
  const spans = open.kind === 'prepared' ? open.reads : open.participants
  let bytes = open.anchor.length + bytesOfSpans(spans) + ITEM_OVERHEAD_BYTES * spans.length
  if (open.kind === 'prepared')
    for (const { key, value } of open.records) bytes += ITEM_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
  return bytes
}

/** Predicts `bytesOfTransaction` for a prepare that is not applied yet. */
export function estimateLockBytes(prepare: WriteBody): number {
  return write.bytesOf(prepare) + ITEM_OVERHEAD_BYTES * (prepare.writes.length + prepare.conditions.length)
}
