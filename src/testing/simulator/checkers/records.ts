import { crc32 } from 'node:zlib'
import type { Key, RangeId, Version } from '../../../common/base/ids.js'
import { codecs } from '../../../common/protocol/codecs.js'
import type { AppliedEntry } from '../../../store/kv/state-machine.js'
import type { StateRecord } from '../../../store/kv/types.js'
import type { Violations } from './violations.js'

const MODULUS = 2 ** 48
const TOMBSTONE = 0xff

/**
 * The reference model of a simulation: every MVCC record that was ever written, without garbage collection. It receives
 * each Raft entry when the first replica applies it. Checkers compare replies and stored data with this model. It also
 * recomputes each range's digest, the running sum of the checksums of all records written.
 */
export class RecordsModel {
  readonly #violations: Violations
  readonly #keys = new Map<Key, Map<Version, StateRecord>>()
  readonly #digests = new Map<RangeId, number>()
  /** All records, in the order in which they were first applied. */
  readonly history: { readonly range: RangeId; readonly record: StateRecord }[] = []

  constructor(violations: Violations) {
    this.#violations = violations
  }

  /**
   * Adds the records of an entry that was applied for the first time, and checks the replica's running `digest` against
   * the model's.
   */
  onApplied(range: RangeId, { records, split }: AppliedEntry, digest: number): void {
    let sum = 0
    for (const record of records) {
      sum = (sum + digestOf(record)) % MODULUS
      this.#add(range, record)
      this.history.push({ range, record })
    }
    const before = this.#digests.get(range) ?? 0
    const expected = (before + sum) % MODULUS
    this.#violations.require(
      digest === expected,
      () => `range ${range} has digest ${digest}, and the sum over what it wrote is ${expected}`,
    )
    this.#digests.set(range, expected)
    if (split === null) return
    const { bookkeeping } = split
    const child = bookkeeping.descriptor.range
    this.#violations.require(
      bookkeeping.digest === expected,
      () => `range ${child} begins with digest ${bookkeeping.digest}, its parent ${range} has ${expected}`,
    )
    if (!this.#digests.has(child)) this.#digests.set(child, expected)
  }

  /** Adds the records that a cluster starts with when it is restored from a backup. */
  addRestored(records: readonly StateRecord[]): void {
    for (const record of records) this.#add(0 as RangeId, record)
  }

  /** The record of the key at this version; undefined if there is none. */
  at(key: Key, version: Version): StateRecord | undefined {
    return this.#keys.get(key)?.get(version)
  }

  /** The newest record of the key with version <= `readVersion`; undefined if there is none. */
  newest(key: Key, readVersion: Version): StateRecord | undefined {
    let newest: StateRecord | undefined
    for (const record of this.#keys.get(key)?.values() ?? []) {
      if (record.version <= readVersion && (newest === undefined || record.version > newest.version)) newest = record
    }
    return newest
  }

  /** All records of a key, by version. */
  recordsOf(key: Key): readonly StateRecord[] {
    return [...(this.#keys.get(key)?.values() ?? [])].sort((a, b) => a.version - b.version)
  }

  /** All keys ever written that begin with `prefix`. */
  keysWithPrefix(prefix: Key): Key[] {
    return [...this.#keys.keys()].filter((key) => key.startsWith(prefix))
  }

  /** The records of the span that a read at `readVersion` sees, by key. */
  visible(span: { start: Key; end: Key | null }, readVersion: Version): Map<Key, StateRecord> {
    const found = new Map<Key, StateRecord>()
    for (const key of this.#keys.keys()) {
      if (key < span.start || (span.end !== null && key >= span.end)) continue
      const newest = this.newest(key, readVersion)
      if (newest !== undefined && newest.value !== null) found.set(key, newest)
    }
    return found
  }

  #add(range: RangeId, record: StateRecord): void {
    let versions = this.#keys.get(record.key)
    if (versions === undefined) {
      versions = new Map()
      this.#keys.set(record.key, versions)
    }
    const known = versions.get(record.version)
    this.#violations.require(
      known === undefined || isSameRecord(known, record),
      () => `range ${range} wrote two records of ${JSON.stringify(record.key)} at version ${record.version}`,
    )
    versions.set(record.version, record)
  }
}

export function isSameRecord(a: StateRecord, b: StateRecord): boolean {
  return a.codec === b.codec && a.expiresAt === b.expiresAt && isSameValue(a.value, b.value)
}

function isSameValue(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0
}

/**
 * An independent implementation of the record digest, written from the format's description: a CRC-32 over the version
 * (7 bytes), the codec (1 byte), the key length (LEB128), the key, any deadline (7 bytes) and the value.
 */
function digestOf({ key, version, codec, value, expiresAt }: StateRecord): number {
  const head = [value === null ? TOMBSTONE : codecs.indexOf(codec)]
  for (let rest = key.length; ; rest >>= 7) {
    head.push(rest < 0x80 ? rest : (rest & 0x7f) | 0x80)
    if (rest < 0x80) break
  }
  const deadline = expiresAt === undefined ? [] : [uint56(expiresAt)]
  const start = crc32(Buffer.concat([uint56(version), Buffer.from(head), Buffer.from(key, 'latin1'), ...deadline]))
  return value === null ? start : crc32(value, start)
}

function uint56(value: number): Buffer {
  const bytes = Buffer.alloc(7)
  bytes.writeUIntBE(Math.floor(value / 2 ** 32), 0, 3)
  bytes.writeUInt32BE(value % 2 ** 32, 3)
  return bytes
}
