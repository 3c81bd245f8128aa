import { assertNever } from '../../../common/base/assert.js'
import type { Key } from '../../../common/base/ids.js'
import type { PeerClaim } from '../../../store/storage/peer-incarnations.js'
import { keyAt } from '../../../store/storage/state/keys.js'
import type { SimNode } from '../node.js'
import type { DiskFaultMode, Fault, FaultAction, FaultTarget } from '../plans/fault-plan.js'
import { CHANGE_LOG_STORAGE, storageIdsOf, storageOf } from '../storage-ids.js'
import type { DiskCopy, DiskPart, SimDisk } from '../world/disk.js'
import type { EndFault, FaultContext } from './context.js'
import { corruptWal, corruptWalEntry, walHasEntries } from './wal-corruption.js'

export type DiskFault = Fault & { kind: 'disk fault' | 'full' | 'hang' | 'fsync' | 'torn tail' | 'logs swapped' }

/** A cluster counts as recovered when all replicas are complete in two checks at this interval. */
const RECOVERY_POLL_MS = 200
/**
 * The minimum distance between the keys that different nodes lose, because corruption also affects neighbouring keys.
 */
const KEYS_BETWEEN = 4
/** The retry delay for a fault whose precondition is not met yet. */
const RETRY_MS = 20
const COOLDOWN_MS = 1_000
/** The longest time that the simulated operator takes to make a rejected node rejoin. */
const REJOIN_MS_MAX = 1_000

/**
 * Injects the disk faults of a plan. It tracks which nodes have lost data, so that a majority never loses the same
 * data.
 */
export class DiskFaults {
  readonly #context: FaultContext
  /** Nodes that may have lost votes or data, as long as the cluster has not recovered from that. */
  readonly #lostData = new Set<number>()
  /**
   * Nodes that are about to be rolled back to an old copy of their disk, run on such a copy, or were rejected because
   * of it.
   */
  readonly #rolledBack = new Set<number>()
  /** The nodes of `#rolledBack` whose disk has not been replaced yet. */
  readonly #awaitingRollback = new Set<number>()
  /**
   * Nodes that have discarded their replicas and rejoined, but that not all peers have accepted yet. Such a node must
   * not be wiped again. A delayed handshake from between the two wipes could make a peer reject it, which is a known
   * limitation (decision 0009).
   */
  readonly #rejoining = new Set<number>()
  /** Nodes that currently have another node's WAL. */
  readonly #swapped = new Set<number>()
  /** For each node that had no data to corrupt, the earliest time of the next attempt. */
  readonly #notBeforeMs = new Map<number, number>()
  /** Whether every node has lost a record and the repair is not finished. */
  #allNodesLostData = false

  constructor(context: FaultContext) {
    this.#context = context
    context.cluster.onRejected = (node, reason) => this.#onRejected(node, reason)
  }

  /** Whether a node has lost data that the cluster has yet to restore. */
  get hasLostData(): boolean {
    return this.#lostData.size + this.#rolledBack.size > 0
  }

  inject(fault: DiskFault): EndFault {
    switch (fault.kind) {
      case 'disk fault':
        return this.#injectDataLoss(fault)
      case 'full':
        return this.#onServing(fault.target, ({ disk }) => fill(disk, fault.reserveLeft))
      case 'hang':
        return this.#onServing(fault.target, ({ disk }) => hang(disk, fault.part))
      case 'fsync':
        return this.#onServing(fault.target, (node) => this.#failSyncs(node))
      case 'torn tail':
        return this.#tearWrite(fault.target)
      case 'logs swapped':
        return this.#swapLogs(fault.target)
      default:
        return assertNever(fault)
    }
  }

  heal(): void {
    for (const { id, disk } of this.#context.cluster.nodes) {
      disk.heal()
      if (this.#awaitingRollback.has(id)) this.#rolledBack.delete(id)
      if (this.#rolledBack.has(id)) this.#rejoin(id)
    }
    this.#awaitingRollback.clear()
  }

  #resolveOne(target: FaultTarget): number {
    return this.#context.resolve([target])[0]!
  }

  #onServing(target: FaultTarget, act: (node: SimNode) => EndFault): EndFault {
    const node = this.#context.cluster.node(this.#resolveOne(target))
    return node.isServing && !node.isPaused ? act(node) : null
  }

  /**
   * Makes fsync fail, upon which the process must exit. It restarts with whatever the operating system's cache shows.
   */
  #failSyncs({ id, disk }: SimNode): EndFault {
    disk.failSyncs()
    return () => {
      disk.heal()
      this.#context.restart(id)
    }
  }

  /** Cuts the power during a WAL write, so that only the first part of the write survives. */
  #tearWrite(target: FaultTarget): EndFault {
    const { cluster } = this.#context
    const id = this.#resolveOne(target)
    const { disk, isUp } = cluster.node(id)
    if (!isUp || !disk.files.isWriting) return null
    disk.tearNextWrite = true
    cluster.crash(id)
    return () => this.#context.restart(id)
  }

  /** Swaps the WALs of two nodes. Both must refuse to start until they have their own WAL back. */
  #swapLogs(target: FaultTarget): EndFault {
    const { cluster, restart } = this.#context
    const pair = this.#pickSwapPair(this.#resolveOne(target))
    if (pair === null || pair[0] === pair[1] || this.#swapped.size > 0) return null
    const swap = (): void => {
      for (const node of pair) cluster.crash(node.id)
      pair[0].disk.swapLogs(pair[1].disk)
    }
    swap()
    for (const node of pair) {
      this.#swapped.add(node.id)
      restart(node.id)
    }
    return () => {
      for (const node of pair)
        if (node.isServing) cluster.report(`${node.endpoint} is serving with the WAL of another node`)
      swap()
      this.#swapped.clear()
      for (const node of pair) restart(node.id)
    }
  }

  /** Picks the node and the one with the next id, or else the next such pair in which both are serving. */
  #pickSwapPair(id: number): readonly [SimNode, SimNode] | null {
    const { nodes } = this.#context.cluster
    const serves = (node: SimNode) => node.isServing && !this.#rolledBack.has(node.id)
    for (let index = id - 1; index < id - 1 + nodes.length; index++) {
      const pair = [nodes[index % nodes.length]!, nodes[(index + 1) % nodes.length]!] as const
      if (pair.every(serves)) return pair
    }
    return null
  }

  /**
   * Destroys or corrupts data on a node. Only a minority of a range's voters may lose votes or data at a time. If that
   * many already have, one of them is hit again.
   */
  #injectDataLoss({ mode, target, isEverywhere }: FaultAction & { kind: 'disk fault' }): EndFault {
    const { cluster } = this.#context
    if (this.#allNodesLostData) return null
    const all = isEverywhere === true ? this.#hideEverywhere() : null
    if (all !== null) return all
    const id = mode === 'snapshot corrupt' ? this.#pickSnapshotReceiver() : this.#pickVictim(target)
    if (id === null || !cluster.node(id).isUp || this.#rolledBack.has(id) || this.#swapped.size > 0) return null
    if (cluster.nowMs < (this.#notBeforeMs.get(id) ?? 0)) return null
    if (!hasDataToCorrupt(mode, cluster.node(id).disk)) {
      this.#notBeforeMs.set(id, cluster.nowMs + RETRY_MS)
      return null
    }
    const undo = this.#applyDataLoss(mode, id)
    cluster.trace.event(cluster.nowMs, 'plan', mode, id, undo !== null)
    if (undo === null) return null
    if (this.#lostData.size === 0) cluster.scheduler.schedule(RECOVERY_POLL_MS, () => this.#awaitRecovery(false))
    this.#lostData.add(id)
    return undo
  }

  /**
   * Makes every node lose a different record, so that each record survives on the other nodes. No other data loss is
   * injected until all are repaired. Returns null if the cluster is not healthy or has too few keys.
   */
  #hideEverywhere(): EndFault {
    const { cluster, restart, random, plan } = this.#context
    const { nodes } = cluster
    const isRecovered =
      cluster.whyNotRecovered === null && this.#lostData.size + this.#rolledBack.size + this.#rejoining.size === 0
    if (!isRecovered || this.#swapped.size > 0 || (plan.replicas ?? plan.nodes) < 3) return null
    const keys = nodes
      .map(({ disk }) => userKeysOf(disk))
      .reduce((all, some) => all.filter((key) => some.includes(key)))
    const distance = Math.floor(keys.length / nodes.length)
    if (distance < KEYS_BETWEEN) return null
    for (const { id } of nodes) cluster.crash(id)
    for (const [index, { disk }] of nodes.entries()) {
      const wanted = keys[index * distance]
      disk.db.hide(random, (key) => storageOf(key) !== CHANGE_LOG_STORAGE && keyAt(key) === wanted)
    }
    cluster.trace.event(cluster.nowMs, 'plan', 'hidden everywhere', 0, true)
    this.#allNodesLostData = true
    cluster.scheduler.schedule(RECOVERY_POLL_MS, () => this.#awaitRecovery(false))
    for (const { id } of nodes) this.#lostData.add(id)
    return () => {
      for (const { id } of nodes) restart(id)
    }
  }

  get #mayHitAnotherNode(): boolean {
    const { nodes, replicas = nodes } = this.#context.plan
    return this.#lostData.size < (replicas - 1) >> 1
  }

  /** Picks the node that loses data, preferring one that is starting up. */
  #pickVictim(target: FaultTarget): number | null {
    const { nodes } = this.#context.cluster
    if (!this.#mayHitAnotherNode)
      return this.#lostData.size === 0 ? null : this.#context.random.pick([...this.#lostData])
    return nodes.find((node) => node.isUp && !node.isServing)?.id ?? this.#resolveOne(target)
  }

  /** Picks a node that is receiving a snapshot and may lose data, preferring one that already has. */
  #pickSnapshotReceiver(): number | null {
    const receivers = this.#context.cluster.nodes.filter(({ store }) => (store?.snapshots.in ?? 0) > 0)
    const again = receivers.find(({ id }) => this.#lostData.has(id))
    return (again ?? (this.#mayHitAnotherNode ? receivers[0] : undefined))?.id ?? null
  }

  /**
   * Polls until the cluster has recovered, and then allows data loss on any node again. It requires two consecutive
   * healthy checks, because a replica looks intact until its corruption is noticed.
   */
  #awaitRecovery(wasRecovered: boolean): void {
    const { cluster } = this.#context
    for (const id of this.#rejoining) if (cluster.node(id).isAcceptedByAllPeers) this.#rejoining.delete(id)
    const isRecovered = cluster.whyNotRecovered === null && this.#rolledBack.size === 0 && this.#rejoining.size === 0
    if (isRecovered && wasRecovered) {
      this.#allNodesLostData = false
      return this.#lostData.clear()
    }
    cluster.scheduler.schedule(RECOVERY_POLL_MS, () => this.#awaitRecovery(isRecovered))
  }

  #applyDataLoss(mode: DiskFaultMode, id: number): EndFault {
    const { cluster, random } = this.#context
    const node = cluster.node(id)
    switch (mode) {
      case 'wiped':
        if (this.#rejoining.has(id)) return null
        return this.#whileDown(id, () => {
          this.#rejoining.add(id)
          cluster.wipe(id)
          return true
        })
      case 'state lost':
        return this.#whileDown(id, () => {
          node.loseState()
          return true
        })
      case 'entry corrupt':
        return this.#whileDown(id, ({ files }) => corruptWalEntry(files, random))
      case 'log corrupt':
        return this.#whileDown(id, ({ files }) => corruptWal(files, random))
      case 'record corrupt':
        return this.#whileDown(id, ({ db }) => db.corrupt(random))
      case 'record hidden':
        return this.#whileDown(id, ({ db }) => db.hide(random))
      case 'snapshot corrupt':
        return node.store !== null &&
          corruptIncomingSnapshot(node, (storages) => node.disk.db.corrupt(random, storages))
          ? () => {}
          : null
      case 'rolled back':
        return this.#rollBack(id)
      default:
        return assertNever(mode)
    }
  }

  /**
   * Crashes the node and applies `act` to its disk. If there was nothing to corrupt, the node restarts immediately and
   * is spared for a while.
   */
  #whileDown(id: number, act: (disk: SimDisk) => boolean): EndFault {
    const { cluster, restart } = this.#context
    cluster.crash(id)
    if (act(cluster.node(id).disk)) return () => restart(id)
    restart(id)
    this.#notBeforeMs.set(id, cluster.nowMs + COOLDOWN_MS)
    return null
  }

  /**
   * Copies the node's disk, either while the node runs or between two starts. The returned function rolls the disk back
   * to that copy.
   */
  #rollBack(id: number): EndFault {
    const { cluster, restart, random } = this.#context
    const node = cluster.node(id)
    const { lastBatch } = node
    const keepsRunning = lastBatch !== null && random.next() < 1 / 2
    if (!keepsRunning) cluster.crash(id)
    const copy = node.disk.copy()
    if (!keepsRunning) restart(id)
    this.#rolledBack.add(id)
    this.#awaitingRollback.add(id)
    const incarnations = incarnationsIn(copy)
    return () => this.#restoreCopy(id, copy, ({ disk }) => hasSeenNewerState(disk, id, { incarnations, lastBatch }))
  }

  /**
   * Replaces the disk with the copy, but only once every peer can detect the rollback. A peer can if it has durably
   * recorded an incarnation (process start) or a WAL batch of this node that the copy lacks. Holdfast makes no promise
   * about rollbacks that a peer cannot detect (see the drawbacks in decision 0009), so injecting one would report a
   * false violation.
   */
  #restoreCopy(id: number, copy: DiskCopy, canDetectRollback: (other: SimNode) => boolean): void {
    const { cluster, restart } = this.#context
    if (!this.#awaitingRollback.has(id)) return
    const others = cluster.nodes.filter((node) => node.id !== id)
    if (!cluster.node(id).isAcceptedByAllPeers || !others.every(canDetectRollback)) {
      cluster.scheduler.schedule(RETRY_MS, () => this.#restoreCopy(id, copy, canDetectRollback))
      return
    }
    this.#awaitingRollback.delete(id)
    cluster.rollBack(id, copy)
    restart(id)
  }

  /**
   * Handles a node that was rejected because of its disk's contents. That is expected after a WAL swap or a rollback, and is otherwise a
   * violation.
   */
  #onRejected(node: SimNode, reason: string): void {
    const { cluster, random } = this.#context
    if (this.#swapped.has(node.id)) return
    if (!this.#rolledBack.has(node.id) || this.#awaitingRollback.has(node.id))
      return cluster.report(`${node.endpoint} was rejected by the cluster: ${reason}`)
    cluster.scheduler.schedule(random.between(0, REJOIN_MS_MAX), () => this.#rejoin(node.id))
  }

  #rejoin(id: number): void {
    const { cluster } = this.#context
    if (!this.#rolledBack.has(id) || cluster.node(id).isUp) return
    this.#rolledBack.delete(id)
    this.#rejoining.add(id)
    void cluster.rejoin(id)
  }
}

/** Whether the disk has data of the kind that `mode` corrupts. A newly replaced disk may have none. */
function hasDataToCorrupt(mode: DiskFaultMode, { files, db }: SimDisk): boolean {
  if (mode === 'entry corrupt') return walHasEntries(files)
  return (mode !== 'record corrupt' && mode !== 'record hidden') || storageIdsOf(db.keys()).length > 0
}

/**
 * Corrupts the snapshot that a node is receiving. Its records are under the highest storage id that belongs to no
 * replica.
 */
function corruptIncomingSnapshot({ store, disk }: SimNode, corrupt: (storage: number) => boolean): boolean {
  if (store!.snapshots.in === 0) return false
  const owned = new Set(
    [...store!.replicas].flatMap(({ storages }) => storages.map(({ storage }) => storage as number)),
  )
  const staged = storageIdsOf(disk.db.keys()).findLast((id) => !owned.has(id))
  return staged !== undefined && corrupt(staged)
}

function userKeysOf({ db }: SimDisk): readonly Key[] {
  const keys = db.keys().filter((key) => storageOf(key) !== CHANGE_LOG_STORAGE)
  return [...new Set(keys.map(keyAt))].sort()
}

function incarnationsIn({ files }: DiskCopy): number[] {
  const { incarnations } = readJson<{ incarnations: { id: number }[] }>(files.durable('node.json'), {
    incarnations: [],
  })
  return incarnations.map(({ id }) => id)
}

/** Whether a peer's disk shows that node `id` has restarted, or has appended to its WAL, since the copy was made. */
function hasSeenNewerState(
  { files }: SimDisk,
  id: number,
  copy: { incarnations: readonly number[]; lastBatch: number | null },
): boolean {
  type PeerRecord = Pick<PeerClaim, 'node' | 'incarnation'> & { batch: number }
  const { peers } = readJson<{ peers: PeerRecord[] }>(files.durable('peers.json'), { peers: [] })
  const seen = peers.find(({ node }) => node === id)
  if (seen === undefined) return false
  if (!copy.incarnations.includes(seen.incarnation)) return true
  // A copy of a running node's disk may contain one more, unsynced batch, and starting from the copy writes another.
  return copy.lastBatch !== null && seen.incarnation === copy.incarnations.at(-1) && seen.batch >= copy.lastBatch + 2
}

function readJson<T>(bytes: Uint8Array | null, fallback: T): T {
  return bytes === null ? fallback : (JSON.parse(Buffer.from(bytes).toString('utf8')) as T)
}

function fill(disk: SimDisk, reserveLeft: number | undefined): EndFault {
  if (reserveLeft === undefined) disk.isFull = true
  else disk.usage.freeBytes = reserveLeft * disk.usage.reserveBytes
  return () => {
    disk.isFull = false
    disk.usage.freeBytes = null
  }
}

function hang(disk: SimDisk, part?: DiskPart): EndFault {
  disk.hang(part)
  return () => disk.release()
}
