import type { Key, Version } from '../../../common/base/ids.js'
import type { EndedCall } from '../workload/history.js'
import { textOf } from '../workload/padding.js'
import type { RecordsModel } from './records.js'
import type { Violations } from './violations.js'

/** How many writes are remembered per client and key. It exceeds the number that a client can have in flight. */
const RECENT_WRITES_MAX = 32

interface IssuedWrite {
  readonly client: number | string
  /** When the call started, on the history's logical clock. */
  readonly invoke: number
  readonly isOutcomeUnknown: boolean
}

interface ObservedVersion {
  readonly invoke: number
  readonly version: Version
}

/**
 * Checks that one client's calls on one key take effect in the order in which they were made, even if the client does
 * not await them. The versions of its writes must increase, including writes of unknown outcome, and a read must see
 * every write that the client issued before it. A write of unknown outcome must therefore be stored before a later read
 * of its client, or never.
 */
export class ProgramOrderChecker {
  readonly #violations: Violations
  readonly #records: RecordsModel
  readonly #storedKeyOf: (name: string) => Key
  /**
   * Who issued each write. Puts are identified by key and value, because values are unique, and deletes by key and
   * version.
   */
  readonly #issued = new Map<string, IssuedWrite>()
  /** The last acknowledged writes per client and key. */
  readonly #written = new Map<string, ObservedVersion[]>()
  /** The reads per client and key, each with the newest version that it may reflect. */
  readonly #reads = new Map<string, ObservedVersion[]>()

  constructor(violations: Violations, records: RecordsModel, storedKeyOf: (name: string) => Key) {
    this.#violations = violations
    this.#records = records
    this.#storedKeyOf = storedKeyOf
  }

  onCallEnded(call: EndedCall): void {
    const { client, invoke, key, status, version } = call
    if (call.op === 'get') {
      if (status !== 'ok' || version === undefined) return
      this.#checkRead({ ...call, version })
      this.#recordRead({ ...call, version })
      return
    }
    const issued = { client, invoke, isOutcomeUnknown: status === 'info' }
    if (call.op !== 'delete') this.#issued.set(`${key}=${call.value}`, issued)
    if (status !== 'ok' || version === undefined || (call.op !== 'put' && call.result !== true)) return
    if (call.op === 'delete') this.#issued.set(`${key}@${version}`, issued)
    const name = `${client} ${key}`
    const written = this.#written.get(name) ?? []
    written.push({ invoke, version })
    this.#written.set(name, written.slice(-RECENT_WRITES_MAX))
  }

  /**
   * Checks that a read sees its client's earlier writes. Version 0 means that the key was absent, which needs a delete
   * at or after the last of them.
   */
  #checkRead({ client, invoke, key, version }: EndedCall & { readonly version: Version }): void {
    const before = (this.#written.get(`${client} ${key}`) ?? []).filter((write) => write.invoke < invoke)
    const minVersion = Math.max(0, ...before.map((write) => write.version))
    const seesOwnWrite =
      version >= minVersion ||
      (version === 0 &&
        this.#records
          .recordsOf(this.#storedKeyOf(key))
          .some((record) => record.value === null && record.version >= minVersion))
    this.#violations.require(
      seesOwnWrite,
      () =>
        `client ${client} read ${key} of version ${version}, older than its own earlier write at version ${minVersion}`,
    )
  }

  /** A read of an absent key has no version. It reflects at most the newest delete that has been applied by now. */
  #recordRead({ client, invoke, key, version }: EndedCall & { readonly version: Version }): void {
    const newestDelete = () => this.#records.recordsOf(this.#storedKeyOf(key)).findLast(({ value }) => value === null)
    const reads = this.#reads.getOrInsert(`${client} ${key}`, [])
    reads.push({ invoke, version: version === 0 ? (newestDelete()?.version ?? version) : version })
  }

  #checkSeenByLaterReads(name: string, { client, invoke }: IssuedWrite, version: Version): void {
    const missed = this.#reads.get(`${client} ${name}`)?.find((read) => read.invoke > invoke && read.version < version)
    this.#violations.require(
      missed === undefined,
      () =>
        `client ${client} read ${name} of version ${missed!.version}, and its earlier write of unknown outcome landed afterwards, at version ${version}`,
    )
  }

  /** Checks the order of the stored writes. Call it after all calls have ended. */
  finish(names: readonly string[]): void {
    for (const name of names) {
      const newest = new Map<number | string, { readonly invoke: number; readonly suffix: string }>()
      for (const { value, version } of this.#records.recordsOf(this.#storedKeyOf(name))) {
        const suffix = value === null ? `@${version}` : `=${textOf(value)}`
        const issued = this.#issued.get(`${name}${suffix}`)
        if (issued === undefined) continue
        if (issued.isOutcomeUnknown) this.#checkSeenByLaterReads(name, issued, version)
        const before = newest.get(issued.client)
        this.#violations.require(
          before === undefined || before.invoke <= issued.invoke,
          () =>
            `client ${issued.client} issued ${name}${suffix} before ${name}${before!.suffix}, but they were applied in the opposite order`,
        )
        newest.set(issued.client, { invoke: issued.invoke, suffix })
      }
    }
  }
}
