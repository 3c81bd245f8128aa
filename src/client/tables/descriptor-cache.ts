import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { valueOfRow } from '../data/entries.js'
import { encodeKey } from '../data/keys.js'
import { type IndexDescriptor, LEASE, LEASE_MS, type LeasedDescriptor, type TableDescriptor } from './descriptor.js'
import type { DefinedIndex, TableLayout } from './layout.js'

/** A read that brings the client's `seen` within a second of the cluster's time, even if all its ranges are idle. */
const CATCH_UP = { weak: { kind: 'stale', maxStaleMs: 1_000 }, timeout: 500 } as const

/** One client's copy of a table's descriptor. It is read again when half of its lease has passed. */
export class DescriptorCache {
  readonly #core: ClientCore
  readonly #layout: TableLayout
  readonly #keys: readonly Key[]
  #cached: LeasedDescriptor | undefined
  #fetchedAtMs = Number.NEGATIVE_INFINITY

  constructor(core: ClientCore, layout: TableLayout) {
    this.#core = core
    this.#layout = layout
    this.#keys = [encodeKey(layout.descriptorKey)]
  }

  /** Checks that the table exists. Reads by primary key need no more than that, and so no lease. */
  async expectTable(call: CoreCallOptions): Promise<void> {
    if (this.#cached === undefined) await this.get(call)
  }

  /** Returns a descriptor whose lease covers everything that the client had seen before this call. */
  async get(call: CoreCallOptions): Promise<LeasedDescriptor> {
    const core = this.#core
    const isRecent = core.clock.monotonicMs() - this.#fetchedAtMs < LEASE_MS / 2
    if (this.#cached !== undefined && isRecent && core.seen < this.#cached.readAt + LEASE / 2) return this.#cached
    // An idle client would get a lease that is already over. If this fails, that costs only a refused commit.
    if (!isRecent) await core.get(this.#keys, { ...CATCH_UP, signal: call.signal }).catch(() => {})
    return (await this.#fetch(call)) ?? this.#fetchLatest(call)
  }

  async readyIndex(defined: DefinedIndex, call: CoreCallOptions): Promise<IndexDescriptor> {
    const cached = await this.get(call)
    const isReady = cached.indexes.some(({ name, state }) => name === defined.name && state === 'ready')
    return this.#layout.readyIndex(isReady ? cached : await this.#fetchLatest(call), defined)
  }

  /** Checks that `migrate` has been called for each unique index of the definition. Without it, nothing enforces them. */
  async expectUniqueIndexes(call: CoreCallOptions): Promise<void> {
    const missingFrom = ({ indexes }: TableDescriptor) =>
      this.#layout.indexes.find(({ name, unique }) => unique && !indexes.some((index) => index.name === name))
    const missing = missingFrom(await this.get(call)) && missingFrom(await this.#fetchLatest(call))
    if (missing === undefined) return
    const message = `the unique index ${missing.name} of table ${this.#layout.name} does not exist; await the table's migrate() before adding rows`
    throw new HoldfastError('FAILED_PRECONDITION', message)
  }

  /** Something may be reported as missing only after a linearizable read, because a migration may just have ended. */
  async #fetchLatest(call: CoreCallOptions): Promise<LeasedDescriptor> {
    await this.#core.get(this.#keys, call)
    return this.#layout.expectStored(await this.#fetch(call))
  }

  /** A follower read advances the range to `seen`, so that every later announcement gets a higher version. */
  async #fetch(call: CoreCallOptions): Promise<LeasedDescriptor | undefined> {
    const readAt = this.#core.seen
    const [row] = await this.#core.get(this.#keys, { ...call, weak: { kind: 'follower' } })
    if (!row) return undefined
    this.#cached = this.#layout.expectStored({ ...(valueOfRow(row, {}) as TableDescriptor), readAt })
    this.#fetchedAtMs = this.#core.clock.monotonicMs()
    return this.#cached
  }
}
