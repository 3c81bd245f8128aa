import { assertNever } from '../../../common/base/assert.js'
import type { Key } from '../../../common/base/ids.js'
import { keyAt } from '../../../store/storage/state/keys.js'
import type { SimNode } from '../node.js'
import type { Fault, FaultAction, DiskFaultMode, FaultTarget } from '../plans/fault-plan.js'
import type { DiskCopy, DiskPart, SimDisk } from '../world/disk.js'
import { holdsEntries, rotEntry, rotLog } from './rot.js'
import { JOURNAL, storageIdsOf, storageOf } from './state-damage.js'
import type { FaultTools, Undo } from './tools.js'

export type DiskFault = Fault & { kind: 'disk fault' | 'full' | 'hang' | 'fsync' | 'torn tail' | 'logs swapped' }

/** A cluster counts as recovered when all replicas are complete in two checks at this interval. */
const WHOLE_EVERY_MS = 200
/**
 * The minimum distance between the keys that different nodes lose, because corruption also affects neighbouring keys.
 */
const KEYS_BETWEEN = 4
/** The retry delay for a fault whose precondition is not met yet. */
const LOOK_AGAIN_MS = 20
const AGAIN_MS = 1_000
/** The longest time that the simulated operator takes to make a rejected node rejoin. */
const REJOIN_MS_MAX = 1_000

/**
 * Injects the disk faults of a plan. It tracks which nodes have lost data, so that a majority never loses the same
 * data.
 */
export class DiskFaults {
  readonly #tools: FaultTools
  /** Nodes that may have lost votes or data, as long as the cluster has not recovered from that. */
  readonly #harmed = new Set<number>()
  /**
   * Nodes that are about to be rolled back to an old copy of their disk, run on such a copy, or were rejected because
   * of it.
   */
  readonly #old = new Set<number>()
  /** The nodes of `#rolledBack` whose disk has not been replaced yet. */
  readonly #waitForOld = new Set<number>()
  /**
   * Nodes that have rejoined without their replicas, but that not all peers have accepted yet. Such a node must not
   * rejoin again, because a delayed connection attempt from before the second rejoin would count as newer than later
   * ones.
   */
  readonly #unheard = new Set<number>()
  /** Nodes that currently have another node's WAL. */
  readonly #swapped = new Set<number>()
  readonly #notBeforeMs = new Map<number, number>()
  /** Whether every node has lost a record and the repair is not finished. */
  #isEverywhere = false

  constructor(tools: FaultTools) {
    this.#tools = tools
    tools.cluster.onRejected = (node, why) => this.#rejected(node, why)
  }

  do(fault: DiskFault): Undo {
    switch (fault.kind) {
      case 'disk fault':
        return this.#harm(fault)
      case 'full':
        return this.#onServing(fault.target, ({ disk }) => fill(disk))
      case 'hang':
        return this.#onServing(fault.target, ({ disk }) => hang(disk, fault.part))
      case 'fsync':
        return this.#onServing(fault.target, (node) => this.#failSyncs(node))
      case 'torn tail':
        return this.#tear(fault.target)
      case 'logs swapped':
        return this.#swapLogs(fault.target)
      default:
        return assertNever(fault)
    }
  }

  heal(): void {
    for (const { id, disk } of this.#tools.cluster.nodes) {
      disk.heal()
      if (this.#waitForOld.has(id)) this.#old.delete(id)
      if (this.#old.has(id)) this.#rejoin(id)
    }
    this.#waitForOld.clear()
  }

  #one(target: FaultTarget): number {
    return this.#tools.resolve([target])[0]!
  }

  #onServing(target: FaultTarget, act: (node: SimNode) => Undo): Undo {
    const node = this.#tools.cluster.node(this.#one(target))
    return node.serves && !node.isPaused ? act(node) : null
  }

  /**
   * Makes fsync fail, upon which the process must exit. It restarts with whatever the operating system's cache shows.
   */
  #failSyncs({ id, disk }: SimNode): Undo {
    disk.failSyncs()
    return () => {
      disk.heal()
      this.#tools.restart(id)
    }
  }

  /** Cuts the power during a WAL write, so that only the first part of the write survives. */
  #tear(target: FaultTarget): Undo {
    const { cluster } = this.#tools
    const id = this.#one(target)
    const { disk, isUp } = cluster.node(id)
    if (!isUp || !disk.files.isWriting) return null
    disk.tearsNext = true
    cluster.crash(id)
    return () => this.#tools.restart(id)
  }

  /** Swaps the WALs of two nodes. Both must refuse to start until they have their own WAL back. */
  #swapLogs(target: FaultTarget): Undo {
    const { cluster, restart } = this.#tools
    const pair = this.#toSwap(this.#one(target))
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
      for (const node of pair) if (node.serves) cluster.report(`${node.place} serves on the log of another node`)
      swap()
      this.#swapped.clear()
      for (const node of pair) restart(node.id)
    }
  }

  /** Picks the node and the one with the next id, or else the next such pair in which both are serving. */
  #toSwap(id: number): readonly [SimNode, SimNode] | null {
    const { nodes } = this.#tools.cluster
    const serves = (node: SimNode) => node.serves && !this.#old.has(node.id)
    for (let at = id - 1; at < id - 1 + nodes.length; at++) {
      const pair = [nodes[at % nodes.length]!, nodes[(at + 1) % nodes.length]!] as const
      if (pair.every(serves)) return pair
    }
    return null
  }

  /**
   * Destroys or corrupts data on a node. Only a minority of a range's voters may lose votes or data at a time. If that
   * many already have, one of them is hit again.
   */
  #harm({ mode, target, isEverywhere }: FaultAction & { kind: 'disk fault' }): Undo {
    const { cluster } = this.#tools
    if (this.#isEverywhere) return null
    const all = isEverywhere === true ? this.#hideEverywhere() : null
    if (all !== null) return all
    const id = mode === 'snapshot corrupt' ? this.#takesSnapshot() : this.#toHarm(target)
    if (id === null || !cluster.node(id).isUp || this.#old.has(id) || this.#swapped.size > 0) return null
    if (cluster.nowMs < (this.#notBeforeMs.get(id) ?? 0)) return null
    if (!hasToHarm(mode, cluster.node(id).disk)) {
      this.#notBeforeMs.set(id, cluster.nowMs + LOOK_AGAIN_MS)
      return null
    }
    const undo = this.#harmDisk(mode, id)
    cluster.trace.event(cluster.nowMs, 'plan', mode, id, undo !== null)
    if (undo === null) return null
    if (this.#harmed.size === 0) cluster.scheduler.schedule(WHOLE_EVERY_MS, () => this.#awaitWhole(false))
    this.#harmed.add(id)
    return undo
  }

  /**
   * Makes every node lose a different record, so that each record survives on the other nodes. No other data loss is
   * injected until all are repaired. Returns null if the cluster is not healthy or has too few keys.
   */
  #hideEverywhere(): Undo {
    const { cluster, restart, random, plan } = this.#tools
    const { nodes } = cluster
    const isWhole = cluster.whyNotRecovered === null && this.#harmed.size + this.#old.size + this.#unheard.size === 0
    if (!isWhole || this.#swapped.size > 0 || (plan.replicas ?? plan.nodes) < 3) return null
    const keys = nodes
      .map(({ disk }) => userKeysOf(disk))
      .reduce((all, some) => all.filter((key) => some.includes(key)))
    const distance = Math.floor(keys.length / nodes.length)
    if (distance < KEYS_BETWEEN) return null
    for (const { id } of nodes) cluster.crash(id)
    for (const [at, { disk }] of nodes.entries()) {
      const wanted = keys[at * distance]
      disk.db.hide(random, (key) => storageOf(key) !== JOURNAL && keyAt(key) === wanted)
    }
    cluster.trace.event(cluster.nowMs, 'plan', 'hidden everywhere', 0, true)
    this.#isEverywhere = true
    cluster.scheduler.schedule(WHOLE_EVERY_MS, () => this.#awaitWhole(false))
    for (const { id } of nodes) this.#harmed.add(id)
    return () => {
      for (const { id } of nodes) restart(id)
    }
  }

  get #mayHarmMore(): boolean {
    const { nodes, replicas = nodes } = this.#tools.plan
    return this.#harmed.size < (replicas - 1) >> 1
  }

  /** Picks the node that loses data, preferring one that is starting up. */
  #toHarm(target: FaultTarget): number | null {
    const { nodes } = this.#tools.cluster
    if (!this.#mayHarmMore) return this.#harmed.size === 0 ? null : this.#tools.random.pick([...this.#harmed])
    return nodes.find((node) => node.isUp && !node.serves)?.id ?? this.#one(target)
  }

  /** Picks a node that is receiving a snapshot and may lose data, preferring one that already has. */
  #takesSnapshot(): number | null {
    const taking = this.#tools.cluster.nodes.filter(({ store }) => (store?.snapshots.in ?? 0) > 0)
    const again = taking.find(({ id }) => this.#harmed.has(id))
    return (again ?? (this.#mayHarmMore ? taking[0] : undefined))?.id ?? null
  }

  /**
   * Polls until the cluster has recovered, and then allows data loss on any node again. It requires two consecutive
   * healthy checks, because a replica looks intact until its corruption is noticed.
   */
  #awaitWhole(wasWhole: boolean): void {
    const { cluster } = this.#tools
    for (const id of this.#unheard) if (cluster.node(id).isLetInByAll) this.#unheard.delete(id)
    const isWhole = cluster.whyNotRecovered === null && this.#old.size === 0 && this.#unheard.size === 0
    if (isWhole && wasWhole) {
      this.#isEverywhere = false
      return this.#harmed.clear()
    }
    cluster.scheduler.schedule(WHOLE_EVERY_MS, () => this.#awaitWhole(isWhole))
  }

  #harmDisk(mode: DiskFaultMode, id: number): Undo {
    const { cluster, random } = this.#tools
    const node = cluster.node(id)
    switch (mode) {
      case 'wiped':
        if (this.#unheard.has(id)) return null
        return this.#whileDown(id, () => {
          this.#unheard.add(id)
          cluster.wipe(id)
          return true
        })
      case 'state lost':
        return this.#whileDown(id, () => {
          node.loseState()
          return true
        })
      case 'entry corrupt':
        return this.#whileDown(id, ({ files }) => rotEntry(files, random))
      case 'log corrupt':
        return this.#whileDown(id, ({ files }) => rotLog(files, random))
      case 'record corrupt':
        return this.#whileDown(id, ({ db }) => db.rot(random))
      case 'record hidden':
        return this.#whileDown(id, ({ db }) => db.hide(random))
      case 'snapshot corrupt':
        return node.store !== null && rotStaged(node, (storages) => node.disk.db.rot(random, storages))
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
  #whileDown(id: number, act: (disk: SimDisk) => boolean): Undo {
    const { cluster, restart } = this.#tools
    cluster.crash(id)
    if (act(cluster.node(id).disk)) return () => restart(id)
    restart(id)
    this.#notBeforeMs.set(id, cluster.nowMs + AGAIN_MS)
    return null
  }

  /**
   * Copies the node's disk, either while the node runs or between two starts. The returned function rolls the disk back
   * to that copy.
   */
  #rollBack(id: number): Undo {
    const { cluster, restart, random } = this.#tools
    const node = cluster.node(id)
    const { lastBatch } = node
    const runs = lastBatch !== null && random.next() < 1 / 2
    if (!runs) cluster.crash(id)
    const copy = node.disk.copy()
    if (!runs) restart(id)
    this.#old.add(id)
    this.#waitForOld.add(id)
    const boots = bootsIn(copy)
    return () => this.#putBack(id, copy, ({ disk }) => hasSeenBehind(disk, id, { boots, lastBatch }))
  }

  /**
   * Replaces the disk with the copy, once every other node has durably recorded an incarnation or a WAL batch that the
   * copy lacks. A peer without that knowledge could not detect the rollback if it were alone with the node, and
   * Holdfast makes no promise for that case (see the drawback in decision 0009).
   */
  #putBack(id: number, copy: DiskCopy, knowsBetter: (other: SimNode) => boolean): void {
    const { cluster, restart } = this.#tools
    if (!this.#waitForOld.has(id)) return
    const others = cluster.nodes.filter((node) => node.id !== id)
    if (!cluster.node(id).isLetInByAll || !others.every(knowsBetter)) {
      cluster.scheduler.schedule(LOOK_AGAIN_MS, () => this.#putBack(id, copy, knowsBetter))
      return
    }
    this.#waitForOld.delete(id)
    cluster.rollBack(id, copy)
    restart(id)
  }

  #rejected(node: SimNode, why: string): void {
    const { cluster, random } = this.#tools
    if (this.#swapped.has(node.id)) return
    if (!this.#old.has(node.id) || this.#waitForOld.has(node.id))
      return cluster.report(`${node.place} was kept out: ${why}`)
    cluster.scheduler.schedule(random.between(0, REJOIN_MS_MAX), () => this.#rejoin(node.id))
  }

  #rejoin(id: number): void {
    const { cluster } = this.#tools
    if (!this.#old.has(id) || cluster.node(id).isUp) return
    this.#old.delete(id)
    this.#unheard.add(id)
    void cluster.rejoin(id)
  }
}

/** Whether the disk has data of the kind that `mode` corrupts. A newly replaced disk may have none. */
function hasToHarm(mode: DiskFaultMode, { files, db }: SimDisk): boolean {
  if (mode === 'entry corrupt') return holdsEntries(files)
  return (mode !== 'record corrupt' && mode !== 'record hidden') || storageIdsOf(db.keys()).length > 0
}

/**
 * Corrupts the snapshot that a node is receiving. Its records are under the highest storage id that belongs to no
 * replica.
 */
function rotStaged({ store, disk }: SimNode, rot: (storage: number) => boolean): boolean {
  if (store!.snapshots.in === 0) return false
  const owned = new Set(
    [...store!.replicas].flatMap(({ storages }) => storages.map(({ storage }) => storage as number)),
  )
  const staged = storageIdsOf(disk.db.keys()).findLast((id) => !owned.has(id))
  return staged !== undefined && rot(staged)
}

function userKeysOf({ db }: SimDisk): readonly Key[] {
  const keys = db.keys().filter((key) => storageOf(key) !== JOURNAL)
  return [...new Set(keys.map(keyAt))].sort()
}

function bootsIn({ files }: DiskCopy): number[] {
  const { incarnations } = readJson<{ incarnations: { id: number }[] }>(files.durable('node.json'), { incarnations: [] })
  return incarnations.map((boot) => boot.id)
}

/** Whether a peer's disk shows that node `id` has restarted, or has appended to its WAL, since the copy was made. */
function hasSeenBehind(
  { files }: SimDisk,
  id: number,
  copy: { boots: readonly number[]; lastBatch: number | null },
): boolean {
  type Seen = { node: number; boot: number; batch: number }
  const { peers } = readJson<{ peers: Seen[] }>(files.durable('peers.json'), { peers: [] })
  const seen = peers.find(({ node }) => node === id)
  if (seen === undefined) return false
  if (!copy.boots.includes(seen.boot)) return true
  // A copy of a running node's disk may contain one more, unsynced batch, and starting from the copy writes another.
  return copy.lastBatch !== null && seen.boot === copy.boots.at(-1) && seen.batch >= copy.lastBatch + 2
}

function readJson<T>(bytes: Uint8Array | null, none: T): T {
  return bytes === null ? none : (JSON.parse(Buffer.from(bytes).toString('utf8')) as T)
}

function fill(disk: SimDisk): Undo {
  disk.isFull = true
  return () => {
    disk.isFull = false
  }
}

function hang(disk: SimDisk, part?: DiskPart): Undo {
  disk.hang(part)
  return () => disk.release()
}
