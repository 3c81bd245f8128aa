import { assert } from '../../common/base/assert.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId } from '../../common/base/ids.js'
import { OverloadDetector } from '../../common/base/overload.js'
import { type Buggify, silentLogger, silentMetrics } from '../../common/base/ports.js'
import type { RecoveryRecord } from '../../common/base/recovery.js'
import type { BootstrapConfig } from '../../store/replicas/base/bootstrap-config.js'
import type { PeerFrame, PeerMessage } from '../../store/replicas/base/ports.js'
import { Store } from '../../store/replicas/loop/store.js'
import { knownState } from '../../store/replicas/node/state/known-state.js'
import { replicaCodec } from '../../store/storage/codec/replica-codec.js'
import type { Files } from '../../store/storage/files.js'
import { incarnationHistoryOf, type NodeIdentity, readIdentity } from '../../store/storage/identity.js'
import { openMemberWal } from '../../store/storage/member-wal.js'
import { PeerIncarnations } from '../../store/storage/peer-incarnations.js'
import { openStateStore } from '../../store/storage/state/state-store.js'
import type { StateStore, Wal } from '../../store/storage/types.js'
import type { SimNodeOptions } from './node-options.js'
import { ObservedWal } from './observed-wal.js'
import type { SimListener } from './world/connector.js'
import type { SimDisk } from './world/disk.js'
import type { SimEndpoint } from './world/network.js'
import { PeerSessions } from './world/peer-sessions.js'
import { describeBug, ProcessExitError, SimProcess } from './world/process.js'
import type { SeededRandom } from './world/random.js'

/**
 * The delay between a node's first input and the loop iteration that handles it. Inputs that arrive meanwhile join that
 * iteration.
 */
const ITERATION_DELAY_MS = 0.2
/**
 * How often a node persists what it knows about its peers' incarnations. This is much more often than in production,
 * because a disk rollback is injected only after all peers have persisted enough to detect it.
 */
const INCARNATIONS_FLUSH_MS = 1_000
/**
 * The CPU time that a node reports per request, since computing takes no virtual time. 100 requests per second count as
 * 50 % load.
 */
const BUSY_MS_PER_REQUEST = 5

/** What a process needs of the `SimNode` that it runs on. */
interface NodeMachine {
  readonly id: number
  readonly endpoint: SimEndpoint
  readonly disk: SimDisk
  readonly rangeVersion: number
  readonly locality: readonly string[]
  readonly bootId: string | null
  readonly hasStalledSnapshots: boolean
}

/**
 * One process of a node, from its start until it stops or crashes. It wires up the same components as a real node, but
 * with a simulated clock, disk and network.
 */
export class SimNodeProcess<Node extends NodeMachine> {
  readonly process: SimProcess
  readonly listener: SimListener
  readonly #node: Node
  readonly #options: SimNodeOptions<Node>
  readonly #random: SeededRandom
  readonly #incarnation: IncarnationId
  /** The disk, as this process sees it. */
  readonly #files: Files
  #wal: Wal | null = null
  #state: StateStore | null = null
  #store: Store | null = null
  #peers: PeerSessions | null = null
  #peerIncarnations: PeerIncarnations | null = null
  #isServing = false
  #requests = 0
  #hasEnded = false

  constructor(node: Node, options: SimNodeOptions<Node>, random: SeededRandom) {
    this.#node = node
    this.#options = options
    this.#incarnation = random.id() as IncarnationId
    this.#random = random.fork(`life ${this.#incarnation}`)
    this.process = new SimProcess({
      scheduler: options.scheduler,
      flushMicrotasks: false,
      deferMs: ITERATION_DELAY_MS,
      onFatal: (reason) => this.#onFailed(reason),
      onBug: (error) => this.#onFailed(describeBug(error)),
    })
    this.process.wallOffsetMs = options.clockOffsetMs
    this.#files = node.disk.files.mount()
    this.listener = {
      endpoint: node.endpoint,
      process: this.process,
      hello: () => (this.#isServing ? (this.#store?.hello() ?? null) : null),
      submit: (requests, sink) => {
        this.#requests += requests.length
        this.#store?.submit(requests, sink)
      },
    }
  }

  get wal(): Wal | null {
    return this.#wal
  }

  /** The store, or null while the process is still opening its files. */
  get store(): Store | null {
    return this.#store
  }

  get state(): StateStore | null {
    return this.#state
  }

  /** The sessions with other nodes, or null until the process listens to peers. */
  get peers(): PeerSessions | null {
    return this.#peers
  }

  get recoveries(): readonly RecoveryRecord[] {
    return this.#peerIncarnations?.durableRecords ?? []
  }

  /** Whether the process answers clients. */
  get isServing(): boolean {
    return this.#isServing
  }

  /** Ends the process immediately. None of its code runs afterwards. */
  end(): void {
    this.#hasEnded = true
    this.process.end()
  }

  async open(): Promise<void> {
    try {
      await this.#open()
    } catch (error) {
      const isRefusal =
        error instanceof HoldfastError && ['PERMISSION_DENIED', 'FAILED_PRECONDITION'].includes(error.code)
      if (isRefusal) this.#onRejected(error)
      else this.#onFailed(error instanceof ProcessExitError ? error.message : describeBug(error))
    }
  }

  async #open(): Promise<void> {
    const { observer, logger = silentLogger } = this.#options
    const { clock, fatal } = this.process
    const files = this.#files
    const found = await readIdentity(files)
    assert(found !== null, 'the node has no identity file: format its disk before starting it', this.#node.id)
    const peerIncarnations = await PeerIncarnations.open(files, {
      clock,
      logger,
      writeIntervalMs: INCARNATIONS_FLUSH_MS,
    })
    const { wal, identity } = await openMemberWal({
      dataDir: this.#node.endpoint,
      identity: found,
      hasPeers: peerIncarnations.hasKnownPeers,
      waitsForSpace: true,
      moveAside: (names) => this.#moveAside(names),
      newToken: () => this.#random.id().toString(16),
      limits: this.#options.limits,
      buggify: this.#buggify(),
      ...{ files, incarnation: this.#incarnation, clock, fatal, logger },
    })
    this.#wal = wal
    this.#peerIncarnations = peerIncarnations
    observer.onWalOpened(this.#node, wal)
    const peers = this.#connect(identity, peerIncarnations, wal)
    const store = this.#createStore(wal, identity.bootstrap ?? { nodes: [], ranges: [] }, peers, peerIncarnations)
    this.#store = store
    this.process.enter(() => {
      for (const node of identity.bootstrap?.nodes ?? []) peers.setPeer(node)
      store.start(() => {
        this.#isServing = true
        observer.onServing(this.#node)
      })
      this.#peers = peers
    })
  }

  #connect(identity: NodeIdentity, peerIncarnations: PeerIncarnations, wal: Wal): PeerSessions {
    const { cluster, info, wire } = this.#options
    const { rangeVersion } = this.#node
    return new PeerSessions({
      identity: {
        cluster,
        node: info.node,
        incarnation: this.#incarnation,
        info,
        history: incarnationHistoryOf(identity),
        rangeVersion,
      },
      lastBatch: () => wal.lastBatch,
      peerIncarnations,
      process: this.process,
      random: this.#random.fork('peers'),
      wire: wire(this.#node),
      frame: (frame) => this.#receive(frame),
      nodeSeen: (node, rangeVersion) => this.#store?.nodeSeen(node, rangeVersion),
      onPeerUp: (node) => this.#store?.peerUp(node),
      onPeerDown: (node) => this.#store?.peerDown(node),
      onRejected: (error) => this.#onRejected(error),
    })
  }

  #receive(frame: PeerFrame): void {
    const store = this.#store
    if (store === null) return
    if (!this.#node.hasStalledSnapshots) return store.receive(frame)
    const isStalled = (message: PeerMessage) =>
      message.type === 'snapshotOffer' && !store.replica(message.range)?.hasState
    store.receive({ ...frame, messages: frame.messages.filter((message) => !isStalled(message)) })
  }

  #createStore(wal: Wal, bootstrap: BootstrapConfig, peers: PeerSessions, peerRegistry: PeerIncarnations): Store {
    const { cluster, info, limits, observer, logger = silentLogger } = this.#options
    const { clock, fatal } = this.process
    const { directoryToken, stateMarker: marker } = wal.node
    const { db } = this.#node.disk
    db.onBatch = (keys) => observer.onStateWrite(this.#node, keys)
    db.onRemove = (keys) => observer.onStateDelete(this.#node, keys, db.gaps)
    const known = knownState(wal)
    const stateVerdict = db.open({ disk: directoryToken, marker, written: known })
    const overload = new OverloadDetector(clock, limits, silentMetrics)
    const state = openStateStore({
      db,
      limits,
      newestVersion: known.newestVersion,
      backoff: overload,
      onCorruption: (corruption) => this.#store?.reportCorruption(corruption),
      ...{ clock, fatal, logger },
    })
    this.#state = state
    return new Store({
      limits,
      cluster,
      self: info,
      site: {
        locality: [...this.#node.locality, `host=node${info.node}`],
        bootId: this.#node.bootId,
        capacityBytes: null,
      },
      incarnation: this.#incarnation,
      bootstrap,
      wal: new ObservedWal(wal, (items) => observer.onWalWrite(this.#node, items)),
      state,
      disk: this.#node.disk.usage,
      lostFiles: () => this.#node.disk.lostFiles,
      purgeRecord: {
        lastMs: this.#node.disk.purgedAtMs,
        save: (wallMs) => {
          this.#node.disk.purgedAtMs = wallMs
        },
      },
      stateVerdict,
      peerRegistry,
      codec: { ...replicaCodec, rangeVersion: this.#node.rangeVersion },
      transport: {
        send: (to, messages) => {
          observer.onSent(this.#node, messages)
          peers.send(to, messages)
        },
      },
      busyMs: () => this.#requests * BUSY_MS_PER_REQUEST,
      overload,
      random: this.#random.fork('store'),
      buggify: this.#buggify(),
      onNode: (node) => peers.setPeer(node),
      onApplied: (replica, applied) => observer.onApplied(this.#node, replica, applied),
      ...{ clock, fatal, logger },
    })
  }

  #buggify(): Buggify {
    const random = this.#random.fork('buggify')
    return (path) => this.#options.buggify(path, random)
  }

  /** A real node moves these files aside for the operator. The simulator deletes them. */
  async #moveAside(names: readonly string[]): Promise<string | null> {
    const { db, files } = this.#node.disk
    if (names.includes('state')) db.wipe()
    const deleted = names.filter((name) => files.drop(name))
    if (deleted.includes('wal')) this.#options.observer.onWalLost(this.#node)
    return deleted.length === 0 ? null : 'aside-1'
  }

  #onRejected(error: HoldfastError): void {
    if (this.#hasEnded) return
    this.end()
    this.#options.observer.onRejected(this.#node, error.message)
  }

  #onFailed(reason: string): void {
    if (this.#hasEnded) return
    this.end()
    this.#options.observer.onFailed(this.#node, reason)
  }
}
