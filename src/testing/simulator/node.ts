import type { RestoreTarget } from '../../server/backup/restore.js'
import { assert } from '../../common/base/assert.js'
import type { NodeInfo } from '../../common/base/descriptor.js'
import type { ClusterId, NodeId } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import { type Logger, type RarePath, silentLogger } from '../../common/base/ports.js'
import { RANGE_VERSION } from '../../common/base/range-version.js'
import type { RecoveryRecord } from '../../common/base/recovery.js'
import { versionMs } from '../../common/base/version.js'
import type { AppliedEntry } from '../../store/kv/types.js'
import type { BootstrapConfig } from '../../store/replicas/factory.js'
import type { PeerMessage } from '../../store/replicas/ports.js'
import type { Replica } from '../../store/replicas/replica.js'
import { knownState } from '../../store/replicas/state/known-state.js'
import type { Store } from '../../store/replicas/store.js'
import { type NodeIdentity, newIdentity, readIdentity, withRejoin, writeIdentity } from '../../store/storage/identity.js'
import { openWal } from '../../store/storage/wal/wal.js'
import { rejoinMark } from '../../store/storage/rejoin-mark.js'
import type { WalItem, Wal, StateStore } from '../../store/storage/types.js'
import { infoOf } from './birth.js'
import { NodeLife } from './life.js'
import { ObservedLog } from './observed-log.js'
import type { SimListener } from './world/connector.js'
import { type DiskCopy, SimDisk } from './world/disk.js'
import type { Place } from './world/network.js'
import type { Packet, PeerWire } from './world/peer-sessions.js'
import { EPOCH_MS, SimProcess } from './world/process.js'
import type { SeededRandom } from './world/random.js'
import type { Scheduler } from './world/scheduler.js'
import type { StateSafeguard } from './world/state-db.js'

/** How far a recovered node's hybrid clock may lag behind virtual time, provided that most wall clocks are correct. */
const LOG_TIME_BEHIND_MS_MAX = 3_000

export type Restore = (target: RestoreTarget) => Promise<unknown>

/** Observes what a node does. The node calls these methods synchronously. */
export interface NodeObserver {
  /** The node has opened its WAL and has not used its contents yet. */
  opened(node: SimNode, log: Wal): void
  /** The node starts writing these items to its WAL. Returns a function to call once they are durable. */
  logs(node: SimNode, items: readonly WalItem[]): () => void
  sends(node: SimNode, messages: readonly PeerMessage[]): void
  applied(node: SimNode, replica: Replica, applied: AppliedEntry): void
  /** The node writes records with these physical keys to its state database. */
  stores(node: SimNode, keys: readonly Uint8Array[]): void
  /** The node deletes records with these physical keys from its state database. */
  deletes(node: SimNode, keys: readonly Uint8Array[]): void
  serves(node: SimNode): void
  /**
   * The node has found that its WAL may lack votes or acknowledged entries. It moves the WAL aside and starts with an
   * empty one.
   */
  forgot(node: SimNode): void
  /** The process has exited through `fatal`, or its code has thrown. */
  failed(node: SimNode, reason: string): void
  /** The node must stop, because it or a peer has found that its disk may lack votes or acknowledged entries. */
  rejected(node: SimNode, why: string): void
}

export interface SimNodeOptions {
  readonly cluster: ClusterId
  readonly info: NodeInfo
  readonly birth: BootstrapConfig
  readonly scheduler: Scheduler
  readonly random: SeededRandom
  readonly observer: NodeObserver
  readonly wire: (node: SimNode) => PeerWire
  /** Maximum duration of a log sync, in milliseconds. */
  readonly syncMsMax: number
  readonly clockOffsetMs: number
  readonly limits: Limits
  /** The safeguards of the simulated state database that are disabled. */
  readonly disabledSafeguards: readonly StateSafeguard[]
  /** Decides whether to force a rare code path, using the process's random generator. */
  buggify(path: RarePath, random: SeededRandom): boolean
  readonly logger?: Logger
}

/**
 * A simulated node: a disk that persists, and a process that can be stopped and started. The process runs the real
 * store.
 */
export class SimNode {
  readonly id: NodeId
  readonly place: Place
  readonly #options: SimNodeOptions
  readonly #random: SeededRandom
  readonly disk: SimDisk
  /** The highest range version that the node's binary supports. A change takes effect at the next start. */
  rangeVersion = RANGE_VERSION
  #life: NodeLife | null = null
  /** The whole machine is off: not even its operating system responds. */
  #isOff = false
  #isBlank = false
  #rejoining: Promise<void> | null = null

  constructor(options: SimNodeOptions) {
    this.#options = options
    this.id = options.info.node
    this.place = `node ${this.id}`
    this.#random = options.random.fork(this.place)
    const { scheduler, syncMsMax, disabledSafeguards } = options
    this.disk = new SimDisk({ scheduler, random: this.#random, syncMsMax, disabledSafeguards })
  }

  /** Creates a second node with the same id on a copy of the disk, as when a data directory is copied and started. */
  beside(copy: DiskCopy, { random, observer }: Pick<SimNodeOptions, 'random' | 'observer'>): SimNode {
    const node = new SimNode({ ...this.#options, random, observer })
    node.disk.putBack(copy)
    return node
  }

  /**
   * Handles the join request of a new node, as for `holdfast start --join`. On success, `joined` receives the new node.
   */
  admit(id: number, joined: (node: SimNode) => void): void {
    const info = infoOf(id)
    const { store } = this
    this.#life?.process.enter(() =>
      store?.join({ ...info, token: `node ${id}` }, (result) => {
        if (result.kind !== 'joined') return
        assert(result.node === id, 'the joining node was assigned an unexpected id', result.node, id)
        const birth = { nodes: store.hello().nodes, ranges: [] }
        joined(new SimNode({ ...this.#options, info, birth, clockOffsetMs: 0 }))
      }),
    )
  }

  /** Formats the disk of a node that joins a running cluster. `start` is ignored until this is done. */
  enrol(): Promise<void> {
    return this.#prepare(() => this.format())
  }

  /** Sends a forged message to a peer, bypassing the node's store. */
  send(to: NodeId, message: PeerMessage): void {
    const life = this.#life
    life?.process.enter(() => life.peers?.send(to, [message]))
  }

  get info(): NodeInfo {
    return this.#options.info
  }

  get isUp(): boolean {
    return this.#life !== null
  }

  get isPaused(): boolean {
    return this.#life?.process.isPaused === true
  }

  /** Whether the node answers clients. */
  get serves(): boolean {
    return this.#life?.serves === true
  }

  /** Whether all other nodes accept the current process. */
  get isLetInByAll(): boolean {
    return this.#life?.peers?.isLetInByAll === true
  }

  /** The number of the last synced WAL batch, or null if the WAL is not open. */
  get lastBatch(): number | null {
    return this.#life?.log?.lastBatch ?? null
  }

  /**
   * The reason why the node is not fully functional, or null if it is. A healthy node serves clients, has a responsive
   * disk and a current clock, has a state for every replica, and has no unrepaired corruption.
   */
  get lack(): string | null {
    const life = this.#life
    if (life === null || !life.serves || this.isPaused) return 'is not serving'
    if (this.disk.hangs) return 'has a hanging disk'
    if (this.disk.db.isRotten) return 'has a corrupt record'
    const behindMs = EPOCH_MS + this.#options.scheduler.nowMs - versionMs(life.store!.now)
    if (behindMs > LOG_TIME_BEHIND_MS_MAX) return `has a hybrid clock that is ${Math.round(behindMs)} ms behind`
    for (const { range, applied, hasState } of life.store!.replicas) {
      if (!hasState) return `has no state of range ${range}`
      // A corrupt entry does not matter if it is already applied, because the state includes it.
      const damaged = life.log!.corruptIndexes(range).find((index) => index > applied)
      if (damaged !== undefined) return `has damaged entry ${damaged} of range ${range}`
    }
    return null
  }

  /** The store, or null if the node is down or still opening its files. */
  get store(): Store | null {
    return this.#life?.store ?? null
  }

  get state(): StateStore | null {
    return this.#life?.state ?? null
  }

  /** The records of recoveries that the running process has on disk. */
  get recoveries(): readonly RecoveryRecord[] {
    return this.#life?.recoveries ?? []
  }

  get listener(): SimListener | null {
    return this.#life?.listener ?? null
  }

  /**
   * Writes the node's identity and the bootstrap config to its empty disk. If `restore` is given, it fills the replicas
   * from a backup.
   */
  async format(restore?: Restore): Promise<void> {
    const { files, db } = this.disk
    const identity = { ...this.#born(), hasWal: restore !== undefined }
    if (restore !== undefined) {
      const { birth, limits, observer, scheduler } = this.#options
      const failed = (reason: string) => observer.failed(this, reason)
      const { clock, fatal } = new SimProcess({
        scheduler,
        settles: true,
        onFatal: failed,
        onBug: (bug) => failed(String(bug)),
      })
      const opened = await openWal({ files, limits, clock, fatal, logger: silentLogger })
      const log = new ObservedLog(opened, (items) => observer.logs(this, items))
      db.open({ disk: identity.token, marker: 0, written: knownState(log) })
      await restore({ node: this.id, ranges: birth.ranges, disk: identity.token, log, db, limits })
      await log.close()
    }
    await writeIdentity(files, identity)
  }

  /** Starts a process on the disk's current contents. `observer.onServing` is called once it serves clients. */
  start(): void {
    if (this.#life !== null || this.#rejoining !== null) return
    this.#isOff = false
    const life = new NodeLife(this, this.#options, this.#random)
    this.#life = life
    this.disk.serve(life.process)
    void life.open()
  }

  #born(): NodeIdentity {
    const { cluster, info, birth } = this.#options
    return { ...newIdentity(this.#newToken()), cluster, node: info.node, bootstrap: { ...birth, tokens: [] } }
  }

  /** Changes the wall clock. A process started later has the right time again. Returns a function that undoes the change. */
  jumpClock(byMs: number): () => void {
    const process = this.#life?.process
    if (process === undefined) return () => {}
    process.wallOffsetMs += byMs
    return () => {
      process.wallOffsetMs -= byMs
    }
  }

  /** Delays the current process's loop iterations by this factor. Returns a function that ends the slowdown. */
  slowDown(factor: number): () => void {
    const process = this.#life?.process
    if (process === undefined) return () => {}
    process.slowness = factor
    return () => {
      process.slowness = 1
    }
  }

  /**
   * Makes both clocks run faster by the fraction `rate`. Returns a function that ends the drift and corrects the wall
   * clock. The monotonic clock keeps what it has gained.
   */
  drift(rate: number): () => void {
    const process = this.#life?.process
    if (process === undefined) return () => {}
    process.rate = rate
    return () => {
      process.rate = 0
      process.correctWallClock()
    }
  }

  /** Simulates a power failure: the process ends, and unsynced writes are partly or completely lost. */
  crash(): void {
    if (this.#end()) this.disk.crash()
  }

  /** Kills only the process. The operating system keeps unsynced writes and refuses new connections. */
  kill(): void {
    if (this.#end()) this.disk.kill()
  }

  /** Like `crash`, but the machine does not respond until the next start, so peers get no connection resets. */
  switchOff(): void {
    this.crash()
    this.#isOff = true
  }

  #end(): boolean {
    const life = this.#life
    if (life === null) return false
    this.#life = null
    life.end()
    return true
  }

  get isOff(): boolean {
    return this.#isOff
  }

  /** Replaces the disk of the node, which must be down, by an empty one. An operator must make the node rejoin. */
  wipe(): void {
    this.#mustBeDown()
    this.disk.wipe()
    this.#isBlank = true
  }

  /** Whether the disk was wiped and has no node identity. */
  get isBlank(): boolean {
    return this.#isBlank
  }

  /** Deletes the state database of a stopped node. Its WAL stays intact. */
  loseState(): void {
    this.#mustBeDown()
    this.disk.loseState()
  }

  /** Does what `holdfast node rejoin` does: the node comes back with the same identity but without its replicas. */
  rejoin(): Promise<void> {
    return this.#prepare(() => this.#rejoin())
  }

  #prepare(write: () => Promise<void>): Promise<void> {
    this.#rejoining ??= write().finally(() => {
      this.#rejoining = null
    })
    return this.#rejoining
  }

  async #rejoin(): Promise<void> {
    this.#mustBeDown()
    this.disk.serve(null)
    const { files, db } = this.disk
    const found = (await readIdentity(files)) ?? this.#born()
    files.drop('wal')
    db.wipe()
    const { scheduler, clockOffsetMs } = this.#options
    const mark = rejoinMark(EPOCH_MS + scheduler.nowMs + clockOffsetMs, this.#random.id())
    await writeIdentity(files, withRejoin(found, { token: this.#newToken(), mark }))
    this.#isBlank = false
  }

  #mustBeDown(): void {
    assert(this.#life === null, 'stop the node before changing its disk', this.id)
  }

  #newToken(): string {
    return this.#random.id().toString(16)
  }

  pause(how: { readonly suspended?: boolean } = {}): void {
    this.#life?.process.pause(how)
  }

  resume(): void {
    this.#life?.process.resume()
  }

  /**
   * Delivers a packet from a peer. Returns false if no process is listening and the operating system answers with a
   * reset.
   */
  receive(from: NodeId, packet: Packet): boolean {
    const life = this.#life
    if (life === null || life.peers === null) return this.#isOff || life?.process.isPaused === true
    const { peers } = life
    life.process.enter(() => peers.take(from, packet))
    return true
  }

  /** Whether a heartbeat in a session opened by another node would be answered. */
  answers(session: number): boolean {
    const life = this.#life
    return life !== null && !life.process.isPaused && life.peers?.accepts(session) === true
  }

  /** The connection to another node was lost, and this node is notified. */
  connectionLost(node: NodeId): void {
    const life = this.#life
    life?.process.enter(() => life.peers?.reset(node))
  }

  /** This node forgets a connection that `node` has opened, and `node` is not notified. */
  forgetConnection(node: NodeId): void {
    const life = this.#life
    life?.process.enter(() => life.peers?.forget(node))
  }
}
