import type { Span } from '../../../common/base/descriptor.js'
import type { Key, Version } from '../../../common/base/ids.js'
import type { EndedCall, FollowerRead, HistoryObserver, ScannedPage, SnapshotRead } from '../workload/history.js'
import { textOf } from '../workload/padding.js'
import { ProgramOrderChecker } from './program-order.js'
import type { RecordsModel } from './records.js'
import { VersionChecker } from './versions.js'
import type { Violations } from './violations.js'
import { WatchChecker } from './watch.js'

/**
 * Compares the replies that clients received with `RecordsModel`, the simulator's record of all applied writes. Every
 * acknowledged write and every value read must be in the model, batches must be atomic, and follower reads must not go
 * back in time. Each call writes a unique value, so a value identifies the call that wrote it.
 */
export class CallChecker implements HistoryObserver {
  readonly #violations: Violations
  readonly #records: RecordsModel
  readonly #versions: VersionChecker
  readonly #order: ProgramOrderChecker
  readonly #storedKeyOf: (name: string) => Key
  /** For each value, the keys to which one batch wrote it. */
  readonly #batches = new Map<string, readonly string[]>()
  /**
   * The status of every put, by key and value. As in Jepsen, 'fail' means that it had no effect, and 'info' that its
   * outcome is unknown.
   */
  readonly #writes = new Map<string, EndedCall['status']>()
  /** The results of each client's latest snapshot read. The next page of a scan continues the same snapshot. */
  readonly #snapshotReads = new Map<number | string, readonly EndedCall[]>()
  /** For each client, the highest version in any reply. */
  readonly #highestSeen = new Map<number | string, Version>()
  /** For each key, the number of deletes of unknown outcome and the versions of acknowledged deletes. */
  readonly #deletes = new Map<string, { unknown: number; readonly known: Set<Version> }>()
  /** Checks of acknowledged writes that were still locks, because their batch spans ranges. */
  readonly #deferred: (() => void)[] = []

  constructor(violations: Violations, records: RecordsModel, storedKeyOf: (name: string) => Key) {
    this.#violations = violations
    this.#records = records
    this.#versions = new VersionChecker(violations)
    this.#order = new ProgramOrderChecker(violations, records, storedKeyOf)
    this.#storedKeyOf = storedKeyOf
  }

  /** Creates the checker for a watcher that is about to begin. */
  createWatchChecker(requested: Span & { readonly snapshot: boolean }): WatchChecker {
    return new WatchChecker(this.#violations, this.#records, requested)
  }

  onCallEnded(calls: readonly EndedCall[], isSnapshot: SnapshotRead): void {
    for (const call of calls) {
      this.#order.onCallEnded(call)
      const { version } = call
      if (version !== undefined && call.status === 'ok' && version > 0) {
        this.#versions.check({ ...call, version })
        this.#recordSeen(call.client, version)
      }
      if (call.op === 'get') this.#checkRead(call)
      else this.#checkWrite(call, calls)
    }
    const client = calls[0]?.client
    if (isSnapshot === false || client === undefined) return
    const snapshot = isSnapshot === 'continued' ? [...(this.#snapshotReads.get(client) ?? []), ...calls] : calls
    this.#snapshotReads.set(client, snapshot)
    this.#checkAtomicRead(snapshot)
  }

  onFollowerReads(reads: readonly FollowerRead[], seen: Version | null): void {
    for (const read of reads) this.#checkRecordExists(read)
    if (seen === null) return
    for (const { client } of reads) this.#checkMonotonicRead(client, seen)
    for (const read of reads) {
      this.#checkNotOlder(read, seen)
      this.#recordSeen(read.client, read.version)
    }
  }

  /**
   * Checks that a follower read reflects the key's last write up to `seen`, the highest version that its client had
   * seen.
   */
  #checkNotOlder(call: FollowerRead, seen: Version): void {
    let minVersion = 0 as Version
    for (const { version } of this.#records.recordsOf(this.#storedKeyOf(call.key))) {
      if (version <= seen && version > minVersion) minVersion = version
    }
    this.#violations.require(
      minVersion === 0 || this.#isAtLeast(call, minVersion),
      () =>
        `client ${call.client} had seen version ${seen} and read ${call.key} = ${call.result} of version ${call.version} from a follower; expected at least version ${minVersion}`,
    )
  }

  /** A page of a scan must show exactly what was written up to its version. */
  onScanPage({ client, span, at, rows, keysOnly, seen }: ScannedPage): void {
    if (seen !== null) {
      this.#checkMonotonicRead(client, seen)
      this.#violations.require(
        at >= seen,
        () => `client ${client} had seen version ${seen} and received a page at version ${at}`,
      )
    }
    const expected = this.#records.visible(span, at)
    for (const { key, version, value } of rows) {
      const record = expected.get(key)
      expected.delete(key)
      this.#violations.require(
        record?.version === version && value !== null && (keysOnly || textOf(value) === textOf(record.value!)),
        () =>
          `client ${client} scanned at version ${at} and received ${JSON.stringify(key)} of version ${version}; expected ${record === undefined ? 'no row' : `version ${record.version}`}`,
      )
    }
    const [missing] = expected.values()
    this.#violations.require(
      missing === undefined,
      () =>
        `client ${client} scanned at version ${at} and did not receive ${JSON.stringify(missing!.key)} of version ${missing!.version}`,
    )
  }

  #recordSeen(client: number | string, version: Version): void {
    if (version > (this.#highestSeen.get(client) ?? 0)) this.#highestSeen.set(client, version)
  }

  /** Checks monotonic reads: a follower read must request at least the highest version that its client has seen. */
  #checkMonotonicRead(client: number | string, seen: Version): void {
    const known = this.#highestSeen.get(client) ?? 0
    this.#violations.require(
      seen >= known,
      () => `client ${client} has seen version ${known} but requests version ${seen} only`,
    )
  }

  #checkRead({ status, version, key, result, client }: EndedCall & { op: 'get' }): void {
    if (status === 'ok' && version !== undefined) this.#checkRecordExists({ key, result, client, version })
  }

  /** The record that was read must exist. */
  #checkRecordExists({ version, key, result, client }: FollowerRead): void {
    if (result === null) return
    const found = this.textAt(key, version)
    this.#violations.require(
      found === result,
      () => `client ${client} read ${key} = ${result} at version ${version}; expected ${found}`,
    )
  }

  #checkWrite(call: EndedCall & { op: 'put' | 'delete' | 'cas' }, calls: readonly EndedCall[]): void {
    const { status, key, version, client } = call
    const isWritten = status === 'ok' && (call.op === 'put' || call.result === true)
    if (call.op === 'delete') {
      const deletes = this.#deletes.getOrInsertComputed(key, () => ({ unknown: 0, known: new Set() }))
      if (status === 'info') deletes.unknown++
      else if (isWritten && version !== undefined) deletes.known.add(version)
    } else {
      this.#writes.set(writeId(key, call.value), isWritten || status === 'info' ? status : 'fail')
      const puts = calls.filter(({ op }) => op === 'put' || op === 'cas').map((each) => each.key)
      if (puts.length > 1) this.#batches.set(call.value, puts)
    }
    if (!isWritten || version === undefined) return
    const expected = call.op === 'delete' ? null : call.value
    const check = (): void => {
      const found = this.textAt(key, version)
      this.#violations.require(
        found === expected,
        () =>
          `client ${client} was told that ${key} = ${expected} is written at version ${version}; the stored value is ${found}`,
      )
    }
    if (calls.some((each) => each.key !== key) && this.textAt(key, version) === undefined) this.#deferred.push(check)
    else check()
  }

  /**
   * Batches are atomic: a read that sees a batch's write to one key must see its writes to the batch's other keys, or
   * newer ones.
   */
  #checkAtomicRead(calls: readonly EndedCall[]): void {
    for (const call of calls) {
      if (call.op !== 'get' || call.status !== 'ok' || call.result === null) continue
      for (const other of this.#batches.get(call.result) ?? []) {
        const otherRead = calls.find(({ key, op }) => key === other && op === 'get')
        if (otherRead === undefined || call.version === undefined) continue
        this.#violations.require(
          this.#isAtLeast(otherRead, call.version),
          () =>
            `client ${call.client} saw half a batch: ${call.key} = ${call.result} at version ${call.version}, ${other} at version ${otherRead.version ?? 'none'}`,
        )
      }
    }
  }

  /**
   * Whether a read reflects `minVersion` or something newer. A read that found nothing has no version, so it qualifies
   * if the key was deleted at or after `minVersion`.
   */
  #isAtLeast({ key, version }: Pick<EndedCall, 'key' | 'version'>, minVersion: Version): boolean {
    if (version !== undefined && version > 0) return version >= minVersion
    return this.#records
      .recordsOf(this.#storedKeyOf(key))
      .some((record) => record.value === null && record.version >= minVersion)
  }

  /**
   * Call this when all calls have ended. The records of these keys must be exactly what clients wrote: no failed
   * writes, no duplicates, no partial batches, and no unrequested writes. Other keys may exist only under
   * `unrecordedPrefix`.
   */
  finish(names: readonly string[], unrecordedPrefix?: string): void {
    for (const check of this.#deferred) check()
    this.#order.finish(names)
    const requested = new Set(names.map((name) => this.#storedKeyOf(name)))
    for (const key of this.#records.keysWithPrefix(this.#storedKeyOf(''))) {
      if (unrecordedPrefix !== undefined && key.startsWith(this.#storedKeyOf(unrecordedPrefix))) continue
      this.#violations.require(requested.has(key), () => `${JSON.stringify(key)} is stored, but no client wrote it`)
    }
    for (const name of names) {
      const seen = new Set<string>()
      let tombstones = 0
      for (const { value, version } of this.#records.recordsOf(this.#storedKeyOf(name))) {
        if (value === null) {
          if (this.#deletes.get(name)?.known.has(version) !== true) tombstones++
          continue
        }
        const text = textOf(value)
        const status = this.#writes.get(writeId(name, text))
        this.#violations.require(
          status === 'ok' || status === 'info',
          () =>
            `${name} = ${text} is written at version ${version}, ${status === 'fail' ? 'by a call that failed' : 'by no client'}`,
        )
        this.#violations.require(
          !seen.has(text),
          () => `${name} = ${text} is written twice, again at version ${version}`,
        )
        seen.add(text)
        this.#checkAtomicWrite(name, text, version)
      }
      const unknown = this.#deletes.get(name)?.unknown ?? 0
      this.#violations.require(
        tombstones <= unknown,
        () => `${name} was deleted ${tombstones} times by ${unknown} calls of unknown outcome`,
      )
    }
  }

  #checkAtomicWrite(name: string, text: string, version: Version): void {
    for (const other of this.#batches.get(text) ?? []) {
      this.#violations.require(
        this.textAt(other, version) === text,
        () => `half a batch is written: ${name} = ${text} at version ${version}, and not ${other}`,
      )
    }
  }

  /**
   * Returns the value written to the key at this version, null for a delete, or undefined if there is no such record.
   */
  textAt(name: string, version: Version): string | null | undefined {
    const record = this.#records.at(this.#storedKeyOf(name), version)
    if (record === undefined) return undefined
    return record.value === null ? null : textOf(record.value)
  }
}

function writeId(key: string, value: string): string {
  return `${key}=${value}`
}
