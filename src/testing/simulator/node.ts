import { assert } from '../../common/base/assert.js'
import type { NodeInfo } from '../../common/base/descriptor.js'
import type { NodeId } from '../../common/base/ids.js'
import { silentLogger } from '../../common/base/ports.js'
import { RANGE_VERSION } from '../../common/base/range-version.js'
import type { RecoveryRecord } from '../../common/base/recovery.js'
import { versionMs } from '../../common/base/version.js'
import type { RestoreTarget } from '../../server/backup/restore.js'
import type { PeerMessage } from '../../store/replicas/base/ports.js'
import type { Store } from '../../store/replicas/loop/store.js'
import { knownState } from '../../store/replicas/node/state/known-state.js'
import { slicesNeededBy } from '../../store/replicas/node/state/needed-slices.js'
import {
  type NodeIdentity,
  newIdentity,
  readIdentity,
  withRejoin,
  writeIdentity,
} from '../../store/storage/identity.js'
import { rejoinMark } from '../../store/storage/rejoin-mark.js'
import type { StateStore } from '../../store/storage/types.js'
import { openWal } from '../../store/storage/wal/wal.js'
import { simNodeInfo } from './bootstrap.js'
import type { SimNodeOptions } from './node-options.js'
import { SimNodeProcess } from './node-process.js'
import { ObservedWal } from './observed-wal.js'
import type { SimListener } from './world/connector.js'
import { type DiskCopy, SimDisk } from './world/disk.js'
import type { SimEndpoint } from './world/network.js'
import type { Packet } from './world/peer-sessions.js'
import { EPOCH_MS, SimProcess } from './world/process.js'
import type { SeededRandom } from './world/random.js'

/** How far a recovered node's hybrid clock may lag behind virtual time, provided that most wall clocks are correct. */
const CLOCK_LAG_MS_MAX = 3_000

export type RestoreReplicas = (target: RestoreTarget) => Promise<unknown>

/**
 * A simulated node: a disk that persists, and a process that can be stopped and started. The process runs the real
 * store.
 */
export class SimNode {
  readonly id: NodeId
  readonly endpoint: SimEndpoint
  readonly #options: SimNodeOptions<SimNode>
  readonly #random: SeededRandom
  readonly disk: SimDisk
  /** The highest range version that the node's binary supports. A change takes effect at the next start. */
  rangeVersion = RANGE_VERSION
  /** The node's locality tiers above its host. A change takes effect at the next start. */
  locality: readonly string[] = []
  /** The boot id of the node's machine. A change takes effect at the next start. */
  bootId: string | null = null
  /** While this is set, replicas without a state get no snapshot, as if their ranges were very large. */
  hasStalledSnapshots = false
  #running: SimNodeProcess<SimNode> | null = null
  /** The whole machine is off: not even its operating system responds. */
  #isOff = false
  #isBlank = false
  #rejoining: Promise<void> | null = null

  constructor(options: SimNodeOptions<SimNode>) {
    this.#options = options
    this.id = options.info.node
    this.endpoint = `node ${this.id}`
    this.#random = options.random.fork(this.endpoint)
    const { scheduler, syncMsMax, disabledSafeguards } = options
    this.disk = new SimDisk({ scheduler, random: this.#random, syncMsMax, disabledSafeguards })
  }

  /** Creates a second node with the same id on a copy of the disk, as when a data directory is copied and started. */
  cloneOnDisk(copy: DiskCopy, { random, observer }: Pick<SimNodeOptions<SimNode>, 'random' | 'observer'>): SimNode {
    const node = new SimNode({ ...this.#options, random, observer })
    node.disk.restoreCopy(copy)
    return node
  }

  /**
   * Handles the join request of a new node, as for `holdfast start --join`. On success, `joined` receives the new node.
   */
  admit(id: number, joined: (node: SimNode) => void): void {
    const info = simNodeInfo(id)
    const { store } = this
    this.#running?.process.enter(() =>
      store?.join({ ...info, token: `node ${id}` }, (result) => {
        if (result.kind !== 'joined') return
        assert(result.node === id, 'the joining node was assigned an unexpected id', result.node, id)
        const bootstrap = { nodes: store.hello().nodes, ranges: [] }
        joined(new SimNode({ ...this.#options, info, bootstrap, clockOffsetMs: 0 }))
      }),
    )
  }

  /** Formats the disk of a node that joins a running cluster. `start` is ignored until this is done. */
  formatForJoin(): Promise<void> {
    return this.#prepare(() => this.format())
  }

  /** Sends a forged message to a peer, bypassing the node's store. */
  send(to: NodeId, message: PeerMessage): void {
    const running = this.#running
    running?.process.enter(() => running.peers?.send(to, [message]))
  }

  get info(): NodeInfo {
    return this.#options.info
  }

  get isUp(): boolean {
    return this.#running !== null
  }

  get isPaused(): boolean {
    return this.#running?.process.isPaused === true
  }

  /** Whether the node answers clients. */
  get isServing(): boolean {
    return this.#running?.isServing === true
  }

  /** Whether all other nodes accept the current process. */
  get isAcceptedByAllPeers(): boolean {
    return this.#running?.peers?.isAcceptedByAllPeers === true
  }

  /** The number of the last synced WAL batch, or null if the WAL is not open. */
  get lastBatch(): number | null {
    return this.#running?.wal?.lastBatch ?? null
  }

  /**
   * The reason why the node is not fully functional, or null if it is. A healthy node serves clients, has a responsive
   * disk and a current clock, has a state for every replica, and has no unrepaired corruption.
   */
  get whyUnhealthy(): string | null {
    const running = this.#running
    if (running === null || !running.isServing || this.isPaused) return 'is not serving'
    if (this.disk.isHanging) return 'has a hanging disk'
    if (this.disk.db.hasCorruption) return 'has a corrupt record'
    if (running.wal!.node.rangeWatermark === undefined) return 'has no range watermark'
    const { scheduler } = this.#options
    const behindMs = EPOCH_MS + scheduler.nowMs + scheduler.skippedMs - versionMs(running.store!.now)
    if (behindMs > CLOCK_LAG_MS_MAX) return `has a hybrid clock that is ${Math.round(behindMs)} ms behind`
    for (const { range, applied, hasState } of running.store!.replicas) {
      if (!hasState) return `has no state of range ${range}`
      // A corrupt entry does not matter if it is already applied, because the state includes it.
      const corrupt = running.wal!.corruptIndexes(range).find((index) => index > applied)
      if (corrupt !== undefined) return `has corrupt entry ${corrupt} of range ${range}`
    }
    // The database drops a corrupt record some time before the store invalidates the replica that needs it.
    const { gaps } = running.state!
    const lacksRecords = !gaps.isEmpty && gaps.missing(slicesNeededBy([...running.store!.replicas])).length > 0
    if (lacksRecords) return 'lacks records that were corrupt'
    return null
  }

  /** The store, or null if the node is down or still opening its files. */
  get store(): Store | null {
    return this.#running?.store ?? null
  }

  get state(): StateStore | null {
    return this.#running?.state ?? null
  }

  /** The records of recoveries that the running process has on disk. */
  get recoveries(): readonly RecoveryRecord[] {
    return this.#running?.recoveries ?? []
  }

  get listener(): SimListener | null {
    return this.#running?.listener ?? null
  }

  /**
   * Writes the node's identity and the bootstrap config to its empty disk. If `restore` is given, it fills the replicas
   * from a backup.
   */
  async format(restore?: RestoreReplicas): Promise<void> {
    const { files, db } = this.disk
    const identity = { ...this.#initialIdentity(), hasWal: restore !== undefined }
    if (restore !== undefined) {
      const { bootstrap, limits, observer, scheduler } = this.#options
      const failed = (reason: string) => observer.onFailed(this, reason)
      const { clock, fatal } = new SimProcess({
        scheduler,
        flushMicrotasks: true,
        onFatal: failed,
        onBug: (bug) => failed(String(bug)),
      })
      const opened = await openWal({ files, limits, clock, fatal, logger: silentLogger })
      const wal = new ObservedWal(opened, (items) => observer.onWalWrite(this, items))
      db.open({ disk: identity.token, marker: 0, written: knownState(wal) })
      await restore({ node: this.id, ranges: bootstrap.ranges, directoryToken: identity.token, wal, db, limits })
      await wal.close()
    }
    await writeIdentity(files, identity)
  }

  /** Starts a process on the disk's current contents. `observer.onServing` is called once it serves clients. */
  start(): void {
    if (this.#running !== null || this.#rejoining !== null) return
    this.#isOff = false
    const running = new SimNodeProcess<SimNode>(this, this.#options, this.#random)
    this.#running = running
    this.disk.attach(running.process)
    void running.open()
  }

  #initialIdentity(): NodeIdentity {
    const { cluster, info, bootstrap } = this.#options
    return { ...newIdentity(this.#newToken()), cluster, node: info.node, bootstrap: { ...bootstrap, tokens: [] } }
  }

  /** Changes the wall clock. A process started later has the right time again. Returns a function that undoes the change. */
  jumpClock(byMs: number): () => void {
    const process = this.#running?.process
    if (process === undefined) return () => {}
    process.wallOffsetMs += byMs
    return () => {
      process.wallOffsetMs -= byMs
    }
  }

  /** Delays the current process's loop iterations by this factor. Returns a function that ends the slowdown. */
  slowDown(factor: number): () => void {
    const process = this.#running?.process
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
    const process = this.#running?.process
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
    const running = this.#running
    if (running === null) return false
    this.#running = null
    running.end()
    return true
  }

  get isOff(): boolean {
    return this.#isOff
  }

  /** Replaces the disk of the node, which must be down, by an empty one. An operator must make the node rejoin. */
  wipe(): void {
    this.#assertDown()
    this.disk.wipe()
    this.#isBlank = true
  }

  /** Whether the disk was wiped and has no node identity. */
  get isBlank(): boolean {
    return this.#isBlank
  }

  /** Deletes the state database of a stopped node. Its WAL stays intact. */
  loseState(): void {
    this.#assertDown()
    this.disk.loseState()
  }

  /** Does what `holdfast node rejoin` does: the node comes back with the same identity but without its replicas. */
  rejoin(): Promise<void> {
    return this.#prepare(() => this.#rejoin())
  }

  /**
   * Runs `write`, which sets up the disk for a join or rejoin. Until it is done, `start` is ignored and further calls
   * share its promise.
   */
  #prepare(write: () => Promise<void>): Promise<void> {
    this.#rejoining ??= write().finally(() => {
      this.#rejoining = null
    })
    return this.#rejoining
  }

  async #rejoin(): Promise<void> {
    this.#assertDown()
    this.disk.attach(null)
    const { files, db } = this.disk
    const found = (await readIdentity(files)) ?? this.#initialIdentity()
    files.drop('wal')
    db.wipe()
    const { scheduler, clockOffsetMs } = this.#options
    const mark = rejoinMark(EPOCH_MS + scheduler.nowMs + scheduler.skippedMs + clockOffsetMs, this.#random.id())
    await writeIdentity(files, withRejoin(found, { token: this.#newToken(), mark }))
    this.#isBlank = false
  }

  #assertDown(): void {
    assert(this.#running === null, 'stop the node before changing its disk', this.id)
  }

  #newToken(): string {
    return this.#random.id().toString(16)
  }

  pause(how: { readonly suspended?: boolean } = {}): void {
    this.#running?.process.pause(how)
  }

  resume(): void {
    this.#running?.process.resume()
  }

  /**
   * Delivers a packet from a peer. Returns false if no process is listening and the operating system answers with a
   * reset.
   */
  receive(from: NodeId, packet: Packet): boolean {
    const running = this.#running
    if (running === null || running.peers === null) return this.#isOff || running?.process.isPaused === true
    const { peers } = running
    running.process.enter(() => peers.receive(from, packet))
    return true
  }

  /** Whether a heartbeat in a session opened by another node would be answered. */
  answersKeepalive(session: number): boolean {
    const running = this.#running
    return running !== null && !running.process.isPaused && running.peers?.accepts(session) === true
  }

  /** The connection to another node was lost, and this node is notified. */
  connectionLost(node: NodeId): void {
    const running = this.#running
    running?.process.enter(() => running.peers?.reset(node))
  }

  /** This node forgets a connection that `node` has opened, and `node` is not notified. */
  forgetConnection(node: NodeId): void {
    const running = this.#running
    running?.process.enter(() => running.peers?.forget(node))
  }
}
