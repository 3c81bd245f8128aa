import { entryOf } from '../../src/client/data/entries.js'
import { encodeKey } from '../../src/client/data/keys.js'
import { encodeValue } from '../../src/client/data/values.js'
import type {
  ClusterApi,
  ClusterStatus,
  ConditionOptions,
  DeleteOptions,
  Entry,
  Holdfast,
  KeyInput,
  PutOptions,
  ReadOptions,
  ScanOptions,
} from '../../src/client/index.js'
import { storedSpan } from '../../src/client/scans/spans.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { Key, Version } from '../../src/common/base/ids.js'
import type { Row } from '../../src/common/protocol/rows.js'

type Cluster = Pick<Holdfast, 'put' | 'get' | 'getEntry' | 'delete' | 'increment' | 'scan' | 'cluster' | 'close'> &
  ClusterApi

const NODE = { peerAddress: '127.0.0.1:7500', pid: 100, replicas: 2, leaders: 2, uptimeMs: 1 }

const notInMemory = () => Promise.reject(new HoldfastError('UNAVAILABLE', 'a Map has no placement'))

/** A fake client that keeps its rows in a Map, for testing commands without a cluster. */
export class MemoryCluster implements Cluster {
  readonly rows = new Map<Key, Row>()
  readonly splits: KeyInput[] = []
  readonly transfers: { readonly range: number; readonly to: number }[] = []
  nodes: ClusterStatus['nodes'] = [{ id: 1, address: '127.0.0.1:7400', up: true, ...NODE }]
  leader: number | null = 1
  closed = 0
  readonly cluster = this
  readonly placement = notInMemory
  readonly explain = notInMemory
  readonly configure = notInMemory
  readonly drain = notInMemory
  readonly compact = notInMemory
  readonly finalizeUpgrade = notInMemory
  readonly decommission = notInMemory
  readonly recommission = notInMemory
  #version = 0

  async put(key: KeyInput, value: unknown, options: PutOptions = {}): Promise<{ version: number }> {
    const stored = encodeKey(key)
    this.#check(stored, options)
    this.#version += 1
    const codec = options.codec ?? 'msgpack'
    const bytes = encodeValue(value, options.raw === true ? 'bytes' : codec)
    this.rows.set(stored, { key: stored, value: bytes, version: this.#version as Version, codec })
    return { version: this.#version }
  }

  /** Only puts are supported. */
  async batch(puts: readonly (PutOptions & { readonly put: KeyInput; readonly value: unknown })[]): Promise<void> {
    await Promise.all(puts.map(({ put, value, ...options }) => this.put(put, value, options)))
  }

  #check(stored: Key, { ifVersion, ifAbsent }: ConditionOptions): void {
    const version = this.rows.get(stored)?.version ?? 0
    const wanted = ifAbsent === true || ifVersion === null ? 0 : ifVersion
    if (wanted === undefined || wanted === version) return
    throw new HoldfastError('CONDITION_FAILED', `the key has version ${version}`)
  }

  async get<T>(key: KeyInput): Promise<T | undefined> {
    return (await this.getEntry<T>(key))?.value
  }

  async getEntry<T>(key: KeyInput, options: ReadOptions = {}): Promise<Entry<T> | undefined> {
    const row = this.rows.get(encodeKey(key))
    return row === undefined ? undefined : entryOf<T>(row, options)
  }

  async delete(key: KeyInput, options: DeleteOptions = {}): Promise<{ deleted: boolean; version: number }> {
    const stored = encodeKey(key)
    this.#check(stored, options)
    this.#version += 1
    return { deleted: this.rows.delete(stored), version: this.#version }
  }

  async increment(key: KeyInput, by = 1): Promise<number> {
    const sum = ((await this.get<number>(key)) ?? 0) + by
    await this.put(key, sum)
    return sum
  }

  async *scan<T>(options: ScanOptions = {}): AsyncGenerator<Entry<T>> {
    const { limit = Number.POSITIVE_INFINITY, reverse = false } = options
    const { start, end } = storedSpan(options)
    const found = [...this.rows.values()]
      .filter(({ key }) => key >= start && key < end)
      .sort((a, b) => (a.key < b.key === reverse ? 1 : -1))
      .map((row) => entryOf<T>(row, options))
    yield* found.slice(0, limit)
  }

  async split(key: KeyInput): Promise<{ range: number }> {
    this.splits.push(key)
    return { range: 2 + this.splits.length }
  }

  async transferLeader(what: { readonly range: number; readonly to: number }): Promise<void> {
    this.transfers.push(what)
  }

  discardLost = async (_range: number) => ({ transactions: 0 })
  readonly planRecovery = async () => ({ lost: [], spans: [] })
  readonly recover = this.planRecovery
  readonly recoveries = async () => []

  async ranges(): Promise<ClusterStatus['ranges'][number][]> {
    return [...(await this.status()).ranges]
  }

  async status(): Promise<ClusterStatus> {
    const same = {
      generation: 1,
      leader: this.leader,
      replicas: this.nodes.map((node) => node.id),
      members: [],
      states: [],
      historyHeldMs: 0,
      isMerging: false,
    }
    return {
      cluster: 'c0ffee',
      nodes: this.nodes,
      ranges: [
        { id: 1, start: null, end: '', ...same },
        ...[2, ...this.splits.map((_, index) => 3 + index)].map((id) => ({ id, start: '', end: null, ...same })),
      ],
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async close(): Promise<void> {
    this.closed += 1
  }
}
