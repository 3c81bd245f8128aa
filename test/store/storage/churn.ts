import type { Key, RangeId, StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { realClock } from '../../../src/server/node/real-ports.js'
import type { StoredValue } from '../../../src/store/kv/types.js'
import { openStateDb } from '../../../src/store/storage/leveldb/open.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import type { StateStore } from '../../../src/store/storage/types.js'
import { previous } from '../../support/change-log.js'

const RANGE = 1 as RangeId
const STORAGE = 1 as StorageId
const SPAN = { start: '' as Key, end: null }
const VALUE_BYTES_MIN = 1_000
const CONCURRENT_READS = 8
/** Garbage collection keeps this many of the newest versions. */
const RETAINED_VERSIONS = 2_000

export interface ChurnOptions {
  readonly directory: string
  readonly batches: number
  readonly keys: number
  readonly writeBufferBytes: number
  readonly checkEvery: number
  readonly onCheck: (checked: { batches: number; lost: number; collected: number; reads: number }) => void
}

interface ExpectedValue {
  readonly version: number
  readonly bytes: number
}

/**
 * Repeatedly writes and deletes a few keys and garbage-collects old versions, with reads in progress at all times.
 * Returns how often a key differed from an in-memory model, by being lost, resurrected or stale.
 */
export async function churn(options: ChurnOptions): Promise<number> {
  const { db } = await openStateDb(options.directory, {
    directoryToken: 'churn',
    marker: 0,
    verifyAll: false,
    nextStorage: 2 as StorageId,
    sizes: { memtableBytes: options.writeBufferBytes },
  })
  const store = openStateStore({
    db,
    limits: { ...limits, latestCacheBytes: 0 },
    clock: realClock,
    onCorruption: ({ reason }) => {
      throw new Error(reason)
    },
    fatal: (reason) => {
      throw new Error(reason)
    },
    logger: silentLogger,
  })
  const run = new Churn(store, options)
  const lost = await run.run()
  await store.close()
  return lost
}

class Churn {
  readonly #store: StateStore
  readonly #options: ChurnOptions
  readonly #model = new Map<string, ExpectedValue | null>()
  readonly #value = Buffer.alloc(2 * VALUE_BYTES_MIN, 0x78)
  #seed = 7
  #version = 0
  #durableVersion = 0
  #collected = 0
  #reads = 0
  #isStopped = false

  constructor(store: StateStore, options: ChurnOptions) {
    this.#store = store
    this.#options = options
  }

  async run(): Promise<number> {
    const { batches, checkEvery, onCheck } = this.#options
    for (let i = 0; i < CONCURRENT_READS; i++) this.#read()
    const collecting = this.#runGcLoop()
    let lost = 0
    for (let i = 1; i <= batches; i++) {
      this.#write()
      if (this.#store.writeBufferBytes > 1024 * 1024) await waitForFlush(this.#store)
      if (i % 500 === 0) await this.#sync()
      if (i % checkEvery !== 0 && i !== batches) continue
      lost += await this.#countMismatches()
      onCheck({ batches: i, lost, collected: this.#collected, reads: this.#reads })
    }
    this.#isStopped = true
    await collecting
    return lost
  }

  #randomInt(bound: number): number {
    this.#seed = (Math.imul(this.#seed, 1664525) + 1013904223) >>> 0
    return Math.floor((this.#seed / 2 ** 32) * bound)
  }

  #write(): void {
    const key = `k${this.#randomInt(this.#options.keys)}` as Key
    const version = ++this.#version as Version
    const isDelete = (this.#model.get(key) ?? null) !== null && this.#randomInt(2) === 0
    const bytes = VALUE_BYTES_MIN + this.#randomInt(VALUE_BYTES_MIN)
    const value = isDelete ? null : this.#value.subarray(0, bytes)
    this.#model.set(key, isDelete ? null : { version, bytes })
    const records = [{ storage: STORAGE, record: { key, version, codec: 'bytes' as const, value } }]
    const changeLogs = [{ range: RANGE, record: { timestamp: version, outcomes: [], previous, changes: [] } }]
    this.#store.write({ records, changeLogs }, 0)
  }

  /** Reads continuously, choosing at random between scans and point lookups. */
  #read(): void {
    if (this.#isStopped) return
    this.#reads++
    const at = this.#version as Version
    const start = `k${this.#randomInt(this.#options.keys)}` as Key
    const readNext = (): void => void setImmediate(() => this.#read())
    if (this.#randomInt(2) === 0) {
      const span = { start, end: null }
      this.#store.scan(
        { storage: STORAGE, span, at, reverse: false, limit: 50, bytesMax: 100_000, keysOnly: false },
        readNext,
      )
    } else this.#store.fetch([{ storage: STORAGE, key: start, upTo: at }], readNext)
  }

  async #sync(): Promise<void> {
    const version = this.#version
    await new Promise<void>((resolve) => this.#store.sync(resolve))
    this.#durableVersion = version
  }

  async #runGcLoop(): Promise<void> {
    while (!this.#isStopped) {
      const gcThreshold = Math.max(0, this.#durableVersion - RETAINED_VERSIONS) as Version
      const durable = this.#durableVersion as Version
      let start: Key | null = SPAN.start
      while (start !== null && !this.#isStopped) start = await this.#gcPage({ start, end: null }, gcThreshold, durable)
      await new Promise<void>((resolve) =>
        this.#store.gcChangeLog({ range: RANGE, upTo: gcThreshold, canDelete: () => true }, (deleted) => {
          this.#collected += deleted
          resolve()
        }),
      )
      await new Promise((resolve) => setImmediate(resolve))
    }
  }

  #gcPage(span: { start: Key; end: null }, gcThreshold: Version, checkpointVersion: Version): Promise<Key | null> {
    return new Promise((resolve) =>
      this.#store.gc({ storage: STORAGE, span, gcThreshold, checkpointVersion }, ({ deleted, next }) => {
        this.#collected += deleted
        resolve(next)
      }),
    )
  }

  async #countMismatches(): Promise<number> {
    let mismatches = 0
    const upTo = this.#version as Version
    const keys = [...this.#model.keys()] as Key[]
    for (let from = 0; from < keys.length; from += 100) {
      const batch = keys.slice(from, from + 100)
      const lookups = batch.map((key) => ({ storage: STORAGE, key, upTo }))
      const found = await new Promise<readonly (StoredValue | null)[] | null>((resolve) =>
        this.#store.fetch(lookups, resolve),
      )
      for (const [i, key] of batch.entries()) if (!isSame(found![i] ?? null, this.#model.get(key)!)) mismatches++
    }
    return mismatches
  }
}

function isSame(found: StoredValue | null, expected: ExpectedValue | null): boolean {
  if (expected === null) return found === null || found.value === null
  return found?.version === expected.version && found.value?.length === expected.bytes
}

function waitForFlush(store: StateStore): Promise<void> {
  return new Promise((resolve) => {
    const poll = (): void => (store.writeBufferBytes < 256 * 1024 ? resolve() : void setImmediate(poll))
    poll()
  })
}
