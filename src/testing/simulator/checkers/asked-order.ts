import type { Key, Version } from '../../../common/base/ids.js'
import { textOf } from '../workload/filled.js'
import type { EndedCall } from '../workload/history.js'
import type { RecordsModel } from './records.js'
import type { Violations } from './violations.js'

/** How many writes are remembered per client and key. It exceeds the number that a client can have in flight. */
const WRITES_KEPT = 32

interface Asked {
  readonly client: number | string
  /** When the call started, on the history's logical clock. */
  readonly invoke: number
}

/**
 * Checks that one client's calls on one key take effect in the order in which they were made, even if the client does
 * not await them. The versions of its writes must increase, including writes of unknown outcome, and a read must see
 * every write that the client issued before it.
 */
export class AskedOrderChecker {
  readonly #violations: Violations
  readonly #records: RecordsModel
  readonly #keyOf: (name: string) => Key
  /**
   * Who issued each write. Puts are identified by key and value, because values are unique, and deletes by key and
   * version.
   */
  readonly #asked = new Map<string, Asked>()
  /** The last acknowledged writes per client and key. */
  readonly #written = new Map<string, { readonly invoke: number; readonly version: Version }[]>()

  constructor(violations: Violations, records: RecordsModel, keyOf: (name: string) => Key) {
    this.#violations = violations
    this.#records = records
    this.#keyOf = keyOf
  }

  ended(call: EndedCall): void {
    const { client, invoke, key, status, version } = call
    if (call.op === 'get') {
      if (status === 'ok' && version !== undefined) this.#read({ ...call, version })
      return
    }
    if (call.op !== 'delete') this.#asked.set(`${key}=${call.value}`, { client, invoke })
    if (status !== 'ok' || version === undefined || (call.op !== 'put' && call.result !== true)) return
    if (call.op === 'delete') this.#asked.set(`${key}@${version}`, { client, invoke })
    const name = `${client} ${key}`
    const written = this.#written.get(name) ?? []
    written.push({ invoke, version })
    this.#written.set(name, written.slice(-WRITES_KEPT))
  }

  #read({ client, invoke, key, version }: EndedCall & { readonly version: Version }): void {
    const before = (this.#written.get(`${client} ${key}`) ?? []).filter((write) => write.invoke < invoke)
    const least = Math.max(0, ...before.map((write) => write.version))
    const isThere =
      version >= least ||
      (version === 0 &&
        this.#records.recordsOf(this.#keyOf(key)).some((record) => record.value === null && record.version >= least))
    this.#violations.require(
      isThere,
      () => `client ${client} read ${key} of version ${version}; before that it had asked for version ${least}`,
    )
  }

  /** Checks the order of the stored writes. Call it after all calls have ended. */
  finish(names: readonly string[]): void {
    for (const name of names) {
      const newest = new Map<number | string, { readonly invoke: number; readonly what: string }>()
      for (const { value, version } of this.#records.recordsOf(this.#keyOf(name))) {
        const what = value === null ? `@${version}` : `=${textOf(value)}`
        const asked = this.#asked.get(`${name}${what}`)
        if (asked === undefined) continue
        const before = newest.get(asked.client)
        this.#violations.require(
          before === undefined || before.invoke <= asked.invoke,
          () =>
            `client ${asked.client} asked for ${name}${what} before ${name}${before!.what}, and it was written behind it`,
        )
        newest.set(asked.client, { invoke: asked.invoke, what })
      }
    }
  }
}
