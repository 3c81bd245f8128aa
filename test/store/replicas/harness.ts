import type { Descriptor, NodeInfo, Span } from '../../../src/common/base/descriptor.js'
import type { ClusterId, Generation, IncarnationId, NodeId, RangeId, ReplicaId } from '../../../src/common/base/ids.js'
import { META_RANGE } from '../../../src/common/base/ids.js'
import { DATA_SPAN, META_SPAN } from '../../../src/common/base/keyspace.js'
import { type Limits, type LimitValues, limits } from '../../../src/common/base/limits.js'
import { OverloadDetector } from '../../../src/common/base/overload.js'
import { type Clock, silentLogger, silentMetrics } from '../../../src/common/base/ports.js'
import type { Request } from '../../../src/common/protocol/requests.js'
import type { AppliedEntry } from '../../../src/store/kv/state-machine.js'
import type { PeerMessage } from '../../../src/store/replicas/base/ports.js'
import { Store } from '../../../src/store/replicas/loop/store.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import { replicaCodec } from '../../../src/store/storage/codec/replica-codec.js'
import { rangeWatermarkAtStart } from '../../../src/store/storage/member-wal.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import type { StateStore, Wal, WalItem } from '../../../src/store/storage/types.js'
import { openWal } from '../../../src/store/storage/wal/wal.js'
import { ObservedWal } from '../../../src/testing/simulator/observed-wal.js'
import { MemoryFiles } from '../../../src/testing/simulator/world/files.js'
import { SimProcess } from '../../../src/testing/simulator/world/process.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { Scheduler } from '../../../src/testing/simulator/world/scheduler.js'
import { MemoryStateDb } from '../../../src/testing/simulator/world/state-db.js'
import type { Client } from './requests.js'
import { k } from './requests.js'

export interface StoreHarnessOptions {
  readonly seed?: number
  /** Number of nodes in the cluster. The store is node 1; the test plays the others. Default 1. */
  readonly nodes?: number
  /** The store is an additional node without replicas. Default false. */
  readonly router?: boolean
  /** Keys at which the data is split into ranges. */
  readonly splitAt?: readonly string[]
  /** Limits that differ from production. Default: a small cache, and no automatic state sync. */
  readonly limits?: Partial<LimitValues>
  readonly clockOffsetMs?: number
  /** Whether the node has had an earlier WAL. */
  readonly hasRejoined?: boolean
  /** Called for every applied entry, also after restarts of the node. */
  onApplied?(replica: Replica, applied: AppliedEntry): void
}

export interface Sent {
  readonly iteration: number
  readonly to: NodeId
  readonly message: PeerMessage
}

/** Holds calls back until they are released, like a hanging disk. */
class Gate {
  #closed = false
  #held: (() => void)[] = []

  get held(): number {
    return this.#held.length
  }

  close(): void {
    this.#closed = true
  }

  open(): void {
    this.#closed = false
    for (const action of this.#held.splice(0)) action()
  }

  forget(): void {
    this.#held = []
    this.#closed = false
  }

  pass(action: () => void): void {
    if (this.#closed) this.#held.push(action)
    else action()
  }
}

export const BOOT = 77 as IncarnationId

/**
 * One store with simulated clock and disk. Both the log and the state store can be made to hang, and everything that
 * the store sends is recorded by loop iteration.
 */
export class StoreHarness {
  readonly scheduler = new Scheduler()
  readonly walGate = new Gate()
  readonly stateGate = new Gate()
  readonly sent: Sent[] = []
  /** The items of each WAL batch, in order, including restarts of the node. */
  readonly batches: { readonly iteration: number; readonly items: readonly WalItem[]; durable: boolean }[] = []
  readonly failures: string[] = []
  readonly #options: StoreHarnessOptions
  readonly #random: SeededRandom
  readonly #files: MemoryFiles
  readonly #db: MemoryStateDb
  readonly #bootstrap: { nodes: readonly NodeInfo[]; ranges: readonly Descriptor[] }
  #iteration = 0
  #running: { store: Store; process: SimProcess; state: StateStore; log: Wal } | null = null
  #onSent: ((to: NodeId, message: PeerMessage) => void) | null = null

  private constructor(options: StoreHarnessOptions) {
    this.#options = options
    this.#random = new SeededRandom(options.seed ?? 1)
    const gated = (gate: Gate) => (latencyMs: number, action: () => void) => {
      const process = this.#process
      this.scheduler.schedule(latencyMs, () => gate.pass(() => process.enter(action)), true)
    }
    this.#files = new MemoryFiles({ random: this.#random.fork('files'), schedule: gated(this.walGate) })
    this.#db = new MemoryStateDb({
      random: this.#random.fork('db'),
      schedule: gated(this.stateGate),
      latencyMs: 0.1,
      syncLatencyMs: 1,
    })
    this.#bootstrap = bootstrapConfig(options.nodes ?? 1, options.splitAt ?? [])
  }

  static async open(options: StoreHarnessOptions = {}): Promise<StoreHarness> {
    const harness = new StoreHarness(options)
    await harness.start()
    return harness
  }

  get store(): Store {
    return this.#running!.store
  }

  get state(): StateStore {
    return this.#running!.state
  }

  get files(): MemoryFiles {
    return this.#files
  }

  get wal(): Wal {
    return this.#running!.log
  }

  /** Number of turns, including restarts of the node. */
  get iterations(): number {
    return this.#iteration
  }

  get clock(): Clock {
    return this.#process.clock
  }

  set wallOffsetMs(ms: number) {
    this.#process.wallOffsetMs = ms
  }

  replica(range: number): Replica {
    const replica = this.store.replica(range as RangeId)
    if (replica === undefined) throw new Error(`there is no range ${range}`)
    return replica
  }

  #process = this.#newProcess()

  #newProcess(): SimProcess {
    const process = new SimProcess({
      scheduler: this.scheduler,
      flushMicrotasks: false,
      onFatal: (reason) => this.failures.push(reason),
      onBug: (error) => this.failures.push(String((error as Error).stack)),
    })
    return process
  }

  /** Starts the node on its disk and runs until it serves. */
  async start(): Promise<void> {
    const process = this.#newProcess()
    this.#process = process
    process.wallOffsetMs = this.#options.clockOffsetMs ?? 0
    let served = false
    const opening = this.#open(process).then((store) => {
      process.enter(() =>
        store.start(() => {
          served = true
        }),
      )
    })
    opening.catch((error: unknown) => this.failures.push(String((error as Error).stack)))
    await this.runWhile(() => !served)
  }

  async #open(process: SimProcess): Promise<Store> {
    const { clock, fatal } = process
    const opened = await openWal({
      files: this.#files,
      limits: { ...limits, walSegmentBytes: 512 * 1024 },
      clock,
      fatal,
      logger: silentLogger,
    })
    const rangeWatermark = rangeWatermarkAtStart(opened, { isFirstWal: !this.#options.hasRejoined })
    if (rangeWatermark !== undefined && rangeWatermark !== opened.node.rangeWatermark) {
      const node = { kind: 'node', ...opened.node, rangeWatermark } as const
      await new Promise<void>((resolve) => opened.append([node], resolve))
    }
    const wal = new ObservedWal(opened, (items) => {
      const batch = { iteration: this.#iteration, items, durable: false }
      this.batches.push(batch)
      return () => {
        batch.durable = true
      }
    })
    const own: Limits = {
      ...limits,
      latestCacheBytes: 64 * 1024,
      latestCacheValueBytesMax: 1_024,
      stateSyncEveryBytes: 1_000_000_000,
      ...this.#options.limits,
    }
    const state = openStateStore({
      db: this.#db,
      limits: own,
      clock: process.clock,
      onCorruption: ({ reason }) => this.failures.push(reason),
      fatal,
      logger: silentLogger,
    })
    const { onApplied } = this.#options
    const store = new Store({
      disk: { freeBytes: null, reserveBytes: 0 },
      site: { locality: ['host=bench'], bootId: null, capacityBytes: null },
      purgeRecord: { lastMs: null, save() {} },
      limits: own,
      cluster: '0'.repeat(32) as ClusterId,
      self: this.#options.router ? infoOf(this.#bootstrap.nodes.length + 1) : this.#bootstrap.nodes[0]!,
      incarnation: this.#random.id() as IncarnationId,
      bootstrap: this.#bootstrap,
      peerRegistry: {
        ...{ peers: [], hasKnownPeers: false, records: [], durableRecords: [] },
        isFenced: () => false,
        saveRecovery: (_, done) => done(),
      },
      wal,
      state,
      codec: replicaCodec,
      transport: { send: (to, messages) => this.#send(to, messages) },
      clock: { ...process.clock, defer: (action) => process.clock.defer(() => this.#runIteration(action)) },
      busyMs: () => 0,
      overload: new OverloadDetector(process.clock, own, silentMetrics),
      random: this.#random.fork('store'),
      logger: silentLogger,
      fatal: (reason, cause) => {
        this.failures.push(`${reason}: ${cause instanceof Error ? cause.stack : cause}`)
        return fatal(reason, cause)
      },
      ...(onApplied === undefined ? {} : { onApplied }),
    })
    this.#running = { store, process, state, log: wal }
    return store
  }

  #runIteration(action: () => void): void {
    this.#iteration++
    action()
  }

  #send(to: NodeId, messages: readonly PeerMessage[]): void {
    const frame = this.sent.filter((each) => each.iteration === this.#iteration && each.to === to)
    if (frame.length > 0) this.failures.push(`a second frame to node ${to} in iteration ${this.#iteration}`)
    for (const message of messages) {
      this.sent.push({ iteration: this.#iteration, to, message })
      this.#onSent?.(to, message)
    }
  }

  /** Calls `listener` for every message that is sent. */
  onSent(listener: (to: NodeId, message: PeerMessage) => void): void {
    this.#onSent = listener
  }

  /** The power fails: unsynced data is lost, completely or in part. */
  crash(): void {
    this.#process.end()
    this.#files.crash()
    this.#db.crash()
    this.walGate.forget()
    this.stateGate.forget()
    this.#running = null
  }

  /** Stops the node cleanly and closes its files. */
  async stop(): Promise<void> {
    const { store, log, state, process } = this.#running!
    let done = false
    process.enter(() =>
      store.stop(() => {
        done = true
      }),
    )
    await this.runWhile(() => !done)
    await log.close()
    await state.close()
    process.end()
    this.#running = null
  }

  submit(client: Client, ...requests: readonly Request[]): void {
    this.#process.enter(() => this.store.submit(requests, client))
  }

  /** Submits the requests and runs until all are answered. */
  async submitAndWait(client: Client, ...requests: readonly Request[]): Promise<void> {
    this.submit(client, ...requests)
    await this.runWhile(() => requests.some((request) => client.reply(request) === undefined))
  }

  /** Delivers a frame of another node. */
  receive(from: number, ...messages: readonly PeerMessage[]): void {
    const wallMs = 1_800_000_000_000 + Math.floor(this.scheduler.nowMs)
    this.#process.enter(() => this.store.receive({ from: from as NodeId, incarnation: BOOT, wallMs, messages }))
  }

  async runFor(ms: number): Promise<void> {
    await this.scheduler.runUntil(this.scheduler.nowMs + ms)
    this.#throwFailures()
  }

  /** A node that has crashed would pass every test that expects nothing to happen. */
  #throwFailures(): void {
    if (this.failures.length > 0) throw new Error(this.failures.join('\n'))
  }

  /** Runs while `condition` is true. Throws after ten seconds of virtual time. */
  async runWhile(condition: () => boolean, limitMs = 10_000): Promise<void> {
    const ended = await this.scheduler.runWhile(
      () => this.failures.length === 0 && condition(),
      this.scheduler.nowMs + limitMs,
    )
    this.#throwFailures()
    if (!ended) throw new Error(`the condition was still true after ${limitMs} ms of virtual time`)
  }

  /** Runs until node 1 leads the range and has applied an entry of its own term. */
  async waitForLeadership(range: number): Promise<Replica> {
    await this.runWhile(() => {
      const replica = this.store.replica(range as RangeId)
      return !(replica?.isLeader === true && replica.appliedTerm === replica.raft.term)
    })
    return this.replica(range)
  }

  messagesTo(node: number, type: PeerMessage['type']): PeerMessage[] {
    return this.sent.filter(({ to, message }) => to === node && message.type === type).map(({ message }) => message)
  }
}

function infoOf(id: number): NodeInfo {
  return { node: id as NodeId, clientAddress: `node${id}:7400`, peerAddress: `node${id}:7500`, pid: id }
}

function bootstrapConfig(count: number, splitAt: readonly string[]) {
  const nodes = Array.from({ length: count }, (_, at) => infoOf(at + 1))
  const starts = [DATA_SPAN.start, ...splitAt.map(k)]
  const spans: Span[] = [META_SPAN, ...starts.map((start, at) => ({ start, end: starts[at + 1] ?? DATA_SPAN.end }))]
  const ranges = spans.map(
    (span, at): Descriptor => ({
      range: (META_RANGE + at) as RangeId,
      span,
      generation: 1 as Generation,
      epoch: 0,
      replicas: nodes.map(({ node }) => ({ replica: node as number as ReplicaId, node, role: 'voter' })),
      nextReplica: (count + 1) as ReplicaId,
    }),
  )
  return { nodes, ranges }
}
