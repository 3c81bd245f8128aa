import { assert } from '../../common/base/assert.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId } from '../../common/base/ids.js'
import { OverloadDetector } from '../../common/base/overload.js'
import { type Buggify, silentLogger, silentMetrics } from '../../common/base/ports.js'
import type { RecoveryRecord } from '../../common/base/recovery.js'
import type { BootstrapConfig } from '../../store/replicas/factory.js'
import { knownState } from '../../store/replicas/state/known-state.js'
import { Store } from '../../store/replicas/store.js'
import { PeerIncarnations } from '../../store/storage/peer-incarnations.js'
import { replicaCodec } from '../../store/storage/codec/replica-codec.js'
import type { Files } from '../../store/storage/files.js'
import { incarnationHistoryOf, type NodeIdentity, readIdentity } from '../../store/storage/identity.js'
import { openMemberWal } from '../../store/storage/member-wal.js'
import { openStateStore } from '../../store/storage/state/state-store.js'
import type { Wal, StateStore } from '../../store/storage/types.js'
import type { SimNode, SimNodeOptions } from './node.js'
import { ObservedLog } from './observed-log.js'
import type { SimListener } from './world/connector.js'
import { PeerSessions } from './world/peer-sessions.js'
import { describeBug, ProcessEnded, SimProcess } from './world/process.js'
import type { SeededRandom } from './world/random.js'

/**
 * The delay between a node's first input and the loop iteration that handles it. Inputs that arrive meanwhile join that
 * iteration.
 */
const TURN_MS = 0.2
/**
 * How often a node persists what it knows about its peers' incarnations. This is much more often than in production,
 * because a disk rollback is injected only after all peers have persisted enough to detect it.
 */
const BOOTS_WRITTEN_EVERY_MS = 1_000
/**
 * The CPU time that a node reports per request, since computing takes no virtual time. 100 requests per second count as
 * 50 % load.
 */
const BUSY_MS_PER_REQUEST = 5

/**
 * One process of a node, from its start until it stops or crashes. It wires up the same components as a real node, but
 * with a simulated clock, disk and network.
 */
export class NodeLife {
  readonly process: SimProcess
  readonly listener: SimListener
  readonly #node: SimNode
  readonly #options: SimNodeOptions
  readonly #random: SeededRandom
  readonly #boot: IncarnationId
  /** The disk, as this process sees it. */
  readonly #files: Files
  #log: Wal | null = null
  #state: StateStore | null = null
  #store: Store | null = null
  #peers: PeerSessions | null = null
  #bootsSeen: PeerIncarnations | null = null
  #serves = false
  #requests = 0
  #isOver = false

  constructor(node: SimNode, options: SimNodeOptions, random: SeededRandom) {
    this.#node = node
    this.#options = options
    this.#boot = random.id() as IncarnationId
    this.#random = random.fork(`life ${this.#boot}`)
    this.process = new SimProcess({
      scheduler: options.scheduler,
      settles: false,
      deferMs: TURN_MS,
      onFatal: (reason) => this.#failed(reason),
      onBug: (error) => this.#failed(describeBug(error)),
    })
    this.process.wallOffsetMs = options.clockOffsetMs
    this.#files = node.disk.files.mount()
    this.listener = {
      place: node.place,
      process: this.process,
      hello: () => (this.#serves ? (this.#store?.hello() ?? null) : null),
      submit: (requests, sink) => {
        this.#requests += requests.length
        this.#store?.submit(requests, sink)
      },
    }
  }

  get log(): Wal | null {
    return this.#log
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
    return this.#bootsSeen?.durableRecords ?? []
  }

  /** Whether the process answers clients. */
  get serves(): boolean {
    return this.#serves
  }

  /** Ends the process immediately. None of its code runs afterwards. */
  end(): void {
    this.#isOver = true
    this.process.end()
  }

  async open(): Promise<void> {
    try {
      await this.#open()
    } catch (error) {
      if (error instanceof HoldfastError && error.code === 'PERMISSION_DENIED') this.#rejected(error)
      else this.#failed(error instanceof ProcessEnded ? error.message : describeBug(error))
    }
  }

  async #open(): Promise<void> {
    const { observer, logger = silentLogger } = this.#options
    const { clock, fatal } = this.process
    const files = this.#files
    const found = await readIdentity(files)
    assert(found !== null, 'the node has no identity file: format its disk before starting it', this.#node.id)
    const bootsSeen = await PeerIncarnations.open(files, { clock, logger, writeIntervalMs: BOOTS_WRITTEN_EVERY_MS })
    const { log, identity } = await openMemberWal({
      dataDirectory: this.#node.place,
      identity: found,
      hasPeers: bootsSeen.hasKnownPeers,
      moveAside: (names) => this.#moveAside(names),
      newToken: () => this.#random.id().toString(16),
      limits: this.#options.limits,
      buggify: this.#buggify(),
      ...{ files, incarnation: this.#boot, clock, fatal, logger },
    })
    this.#log = log
    this.#bootsSeen = bootsSeen
    observer.opened(this.#node, log)
    const peers = this.#connect(identity, bootsSeen, log)
    const store = this.#compose(log, identity.bootstrap ?? { nodes: [], ranges: [] }, peers, bootsSeen)
    this.#store = store
    this.process.enter(() => {
      for (const node of identity.bootstrap?.nodes ?? []) peers.setPeer(node)
      store.start(() => {
        this.#serves = true
        observer.serves(this.#node)
      })
      this.#peers = peers
    })
  }

  #connect(identity: NodeIdentity, bootsSeen: PeerIncarnations, log: Wal): PeerSessions {
    const { cluster, info, wire } = this.#options
    const { rangeVersion } = this.#node
    return new PeerSessions({
      identity: { cluster, node: info.node, boot: this.#boot, info, history: incarnationHistoryOf(identity), rangeVersion },
      lastBatch: () => log.lastBatch,
      bootsSeen,
      process: this.process,
      random: this.#random.fork('peers'),
      wire: wire(this.#node),
      frame: (frame) => this.#store?.receive(frame),
      nodeSeen: (node, rangeVersion) => this.#store?.nodeSeen(node, rangeVersion),
      up: (node) => this.#store?.peerUp(node),
      down: (node) => this.#store?.peerDown(node),
      rejected: (error) => this.#rejected(error),
    })
  }

  #compose(log: Wal, bootstrap: BootstrapConfig, peers: PeerSessions, roster: PeerIncarnations): Store {
    const { cluster, info, limits, observer, logger = silentLogger } = this.#options
    const { clock, fatal } = this.process
    const { directoryToken, stateMarker: marker } = log.node
    const { db } = this.#node.disk
    db.onBatch = (keys) => observer.stores(this.#node, keys)
    db.onRemove = (keys) => observer.deletes(this.#node, keys)
    const known = knownState(log)
    const stateVerdict = db.open({ disk: directoryToken, marker, written: known })
    const overload = new OverloadDetector(clock, limits, silentMetrics)
    const state = openStateStore({
      db,
      limits,
      newestVersion: known.newestVersion,
      backoff: overload,
      onCorruption: (damage) => this.#store?.reportCorruption(damage),
      ...{ clock, fatal, logger },
    })
    this.#state = state
    return new Store({
      limits,
      cluster,
      self: info,
      site: { domains: [`host=node${info.node}`], capacityBytes: null },
      incarnation: this.#boot,
      bootstrap,
      wal: new ObservedLog(log, (items) => observer.logs(this.#node, items)),
      state,
      stateVerdict,
      roster,
      codec: { ...replicaCodec, rangeVersion: this.#node.rangeVersion },
      transport: {
        send: (to, messages) => {
          observer.sends(this.#node, messages)
          peers.send(to, messages)
        },
      },
      busyMs: () => this.#requests * BUSY_MS_PER_REQUEST,
      overload,
      random: this.#random.fork('store'),
      buggify: this.#buggify(),
      onNode: (node) => peers.setPeer(node),
      onApplied: (replica, applied) => observer.applied(this.#node, replica, applied),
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
    const had = names.filter((name) => files.drop(name))
    if (had.includes('wal')) this.#options.observer.forgot(this.#node)
    return had.length === 0 ? null : 'aside-1'
  }

  #rejected(error: HoldfastError): void {
    if (this.#isOver) return
    this.end()
    this.#options.observer.rejected(this.#node, error.message)
  }

  #failed(reason: string): void {
    if (this.#isOver) return
    this.end()
    this.#options.observer.failed(this.#node, reason)
  }
}
