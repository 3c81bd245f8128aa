import type { Span } from '../../../common/base/descriptor.js'
import type { Key, Version } from '../../../common/base/ids.js'
import { textOf } from '../workload/filled.js'
import type { EndedCall, FollowedRead, HistoryObserver, ScannedPage, View } from '../workload/history.js'
import { AskedOrderChecker } from './asked-order.js'
import type { RecordsModel } from './records.js'
import { VersionChecker } from './versions.js'
import type { Violations } from './violations.js'
import { WatchChecker } from './watch.js'

/**
 * Compares the replies to clients with what was written: every acknowledged write and every value read must be an
 * existing record.
 */
export class CallChecker implements HistoryObserver {
  readonly #violations: Violations
  readonly #records: RecordsModel
  readonly #versions: VersionChecker
  readonly #order: AskedOrderChecker
  readonly #keyOf: (name: string) => Key
  /** For each value, the keys to which one batch wrote it. */
  readonly #batches = new Map<string, readonly string[]>()
  /** The status of every put, by key and value. 'fail' means that it certainly had no effect. */
  readonly #writes = new Map<string, EndedCall['status']>()
  /** The results of each client's latest snapshot read. The next page of a scan continues the same snapshot. */
  readonly #views = new Map<number | string, readonly EndedCall[]>()
  /** For each client, the highest version in any reply. */
  readonly #highestSeen = new Map<number | string, Version>()
  /** For each key, the number of deletes of unknown outcome and the versions of acknowledged deletes. */
  readonly #deletes = new Map<string, { unknown: number; readonly known: Set<Version> }>()

  constructor(violations: Violations, records: RecordsModel, keyOf: (name: string) => Key) {
    this.#violations = violations
    this.#records = records
    this.#versions = new VersionChecker(violations)
    this.#order = new AskedOrderChecker(violations, records, keyOf)
    this.#keyOf = keyOf
  }

  /** Creates the checker for a watcher that is about to begin. */
  watcher(asked: Span & { readonly snapshot: boolean }): WatchChecker {
    return new WatchChecker(this.#violations, this.#records, asked)
  }

  ended(calls: readonly EndedCall[], isOneView: View): void {
    for (const call of calls) {
      this.#order.ended(call)
      const { version } = call
      if (version !== undefined && call.status === 'ok' && version > 0) {
        this.#versions.saw({ ...call, version })
        this.#saw(call.client, version)
      }
      if (call.op === 'get') this.#read(call)
      else this.#write(call, calls)
    }
    const client = calls[0]?.client
    if (isOneView === false || client === undefined) return
    const view = isOneView === 'goes on' ? [...(this.#views.get(client) ?? []), ...calls] : calls
    this.#views.set(client, view)
    this.#view(view)
  }

  followed(reads: readonly FollowedRead[], seen: Version | null): void {
    for (const read of reads) this.#named(read)
    if (seen === null) return
    for (const { client } of reads) this.#remembers(client, seen)
    for (const read of reads) {
      this.#isNoOlder(read, seen)
      this.#saw(read.client, read.version)
    }
  }

  #isNoOlder(call: FollowedRead, seen: Version): void {
    let least = 0 as Version
    for (const { version } of this.#records.recordsOf(this.#keyOf(call.key))) {
      if (version <= seen && version > least) least = version
    }
    this.#violations.require(
      least === 0 || this.#isAtLeast(call, least),
      () =>
        `client ${call.client} had seen version ${seen} and read ${call.key} = ${call.result} of version ${call.version} from a follower: version ${least} is there`,
    )
  }

  /** A page of a scan must show exactly what was written up to its version. */
  scanned({ client, span, at, rows, keysOnly, seen }: ScannedPage): void {
    if (seen !== null) {
      this.#remembers(client, seen)
      this.#violations.require(
        at >= seen,
        () => `client ${client} had seen version ${seen} and was shown a page at version ${at}`,
      )
    }
    const expected = this.#records.visible(span, at)
    for (const { key, version, value } of rows) {
      const record = expected.get(key)
      expected.delete(key)
      this.#violations.require(
        record?.version === version && value !== null && (keysOnly || textOf(value) === textOf(record.value!)),
        () =>
          `client ${client} scanned at version ${at} and was shown ${JSON.stringify(key)} of version ${version}; written up to then was ${record === undefined ? 'nothing that is left' : `version ${record.version}`}`,
      )
    }
    const [missing] = expected.values()
    this.#violations.require(
      missing === undefined,
      () =>
        `client ${client} scanned at version ${at} and was not shown ${JSON.stringify(missing!.key)} of version ${missing!.version}`,
    )
  }

  #saw(client: number | string, version: Version): void {
    if (version > (this.#highestSeen.get(client) ?? 0)) this.#highestSeen.set(client, version)
  }

  /** Checks monotonic reads: a follower read must request at least the highest version that its client has seen. */
  #remembers(client: number | string, seen: Version): void {
    const known = this.#highestSeen.get(client) ?? 0
    this.#violations.require(
      seen >= known,
      () => `client ${client} has seen version ${known} and asks for version ${seen} only`,
    )
  }

  #read({ status, version, key, result, client }: EndedCall & { op: 'get' }): void {
    if (status === 'ok' && version !== undefined) this.#named({ key, result, client, version })
  }

  /** The record that was read must exist. */
  #named({ version, key, result, client }: FollowedRead): void {
    if (result === null) return
    const found = this.textAt(key, version)
    this.#violations.require(
      found === result,
      () => `client ${client} read ${key} = ${result} at version ${version}; written there was ${found}`,
    )
  }

  #write(call: EndedCall & { op: 'put' | 'delete' | 'cas' }, calls: readonly EndedCall[]): void {
    const { status, key, version, client } = call
    const isWritten = status === 'ok' && (call.op === 'put' || call.result === true)
    if (call.op === 'delete') {
      let deletes = this.#deletes.get(key)
      if (deletes === undefined) {
        deletes = { unknown: 0, known: new Set() }
        this.#deletes.set(key, deletes)
      }
      if (status === 'info') deletes.unknown++
      else if (isWritten && version !== undefined) deletes.known.add(version)
    } else {
      this.#writes.set(nameOf(key, call.value), isWritten || status === 'info' ? status : 'fail')
      const puts = calls.filter(({ op }) => op === 'put' || op === 'cas').map((each) => each.key)
      if (puts.length > 1) this.#batches.set(call.value, puts)
    }
    if (!isWritten || version === undefined) return
    const expected = call.op === 'delete' ? null : call.value
    const found = this.textAt(key, version)
    this.#violations.require(
      found === expected,
      () =>
        `client ${client} was told that ${key} = ${expected} is written under version ${version}; there is ${found}`,
    )
  }

  /**
   * Batches are atomic: a read that sees a batch's write to one key must see its writes to the batch's other keys, or
   * newer ones.
   */
  #view(calls: readonly EndedCall[]): void {
    for (const call of calls) {
      if (call.op !== 'get' || call.status !== 'ok' || call.result === null) continue
      for (const other of this.#batches.get(call.result) ?? []) {
        const beside = calls.find(({ key, op }) => key === other && op === 'get')
        if (beside === undefined || call.version === undefined) continue
        this.#violations.require(
          this.#isAtLeast(beside, call.version),
          () =>
            `client ${call.client} saw half a batch: ${call.key} = ${call.result} at version ${call.version}, ${other} at version ${beside.version ?? 'none'}`,
        )
      }
    }
  }

  #isAtLeast({ key, version }: Pick<EndedCall, 'key' | 'version'>, least: Version): boolean {
    if (version !== undefined && version > 0) return version >= least
    return this.#records.recordsOf(this.#keyOf(key)).some((record) => record.value === null && record.version >= least)
  }

  /**
   * Call this when all calls have ended. The records of these keys must be exactly what clients wrote: no failed
   * writes, no duplicates, no partial batches, and nothing that nobody asked for.
   */
  finish(names: readonly string[]): void {
    this.#order.finish(names)
    const asked = new Set(names.map((name) => this.#keyOf(name)))
    for (const key of this.#records.keysWith(this.#keyOf(''))) {
      this.#violations.require(asked.has(key), () => `${JSON.stringify(key)} is written, and nobody asked for it`)
    }
    for (const name of names) {
      const seen = new Set<string>()
      let tombstones = 0
      for (const { value, version } of this.#records.recordsOf(this.#keyOf(name))) {
        if (value === null) {
          if (this.#deletes.get(name)?.known.has(version) !== true) tombstones++
          continue
        }
        const text = textOf(value)
        const status = this.#writes.get(nameOf(name, text))
        this.#violations.require(
          status === 'ok' || status === 'info',
          () =>
            `${name} = ${text} is written under version ${version}, ${status === 'fail' ? 'by a call that failed' : 'by nobody'}`,
        )
        this.#violations.require(
          !seen.has(text),
          () => `${name} = ${text} is written twice, again under version ${version}`,
        )
        seen.add(text)
        this.#wholeBatch(name, text, version)
      }
      const unknown = this.#deletes.get(name)?.unknown ?? 0
      this.#violations.require(
        tombstones <= unknown,
        () => `${name} was deleted ${tombstones} times by ${unknown} calls of unknown outcome`,
      )
    }
  }

  #wholeBatch(name: string, text: string, version: Version): void {
    for (const other of this.#batches.get(text) ?? []) {
      this.#violations.require(
        this.textAt(other, version) === text,
        () => `half a batch is written: ${name} = ${text} under version ${version}, and not ${other}`,
      )
    }
  }

  /**
   * Returns the value written to the key at this version, null for a delete, or undefined if there is no such record.
   */
  textAt(name: string, version: Version): string | null | undefined {
    const record = this.#records.at(this.#keyOf(name), version)
    if (record === undefined) return undefined
    return record.value === null ? null : textOf(record.value)
  }
}

function nameOf(key: string, value: string): string {
  return `${key}=${value}`
}
