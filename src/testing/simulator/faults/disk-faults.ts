import { assertNever } from '../../../common/base/assert.js'
import type { Key } from '../../../common/base/ids.js'
import { keyAt } from '../../../store/storage/state/keys.js'
import type { SimNode } from '../node.js'
import type { Fault, FaultAction, Harm, Target } from '../plans/fault-plan.js'
import type { DiskCopy, DiskPart, SimDisk } from '../world/disk.js'
import { holdsEntries, rotEntry, rotLog } from './rot.js'
import { JOURNAL, storageIdsOf, storageOf } from './state-damage.js'
import type { FaultTools, Undo } from './tools.js'

export type DiskFault = Fault & { kind: 'harm' | 'full' | 'hang' | 'fsync' | 'torn tail' | 'logs swapped' }

/** A cluster counts as recovered when all replicas are complete in two checks at this interval. */
const WHOLE_EVERY_MS = 200
/** Damage also affects the keys beside it, so damage on other nodes must be this many keys away. */
const KEYS_BETWEEN = 4
/** Delay before a node is tried again that had nothing to damage. */
const LOOK_AGAIN_MS = 20
const AGAIN_MS = 1_000
/** Maximum time until an operator makes a refused node rejoin. */
const REJOIN_MS_MAX = 1_000

/** Carries out the disk faults of a plan. */
export class DiskFaults {
  readonly #tools: FaultTools
  /** Nodes that may have lost votes or data, as long as the cluster has not recovered from that. */
  readonly #harmed = new Set<number>()
  /** Nodes that run on an old copy of their disk, were refused with it, or are about to get one. */
  readonly #old = new Set<number>()
  /** Those of them that still run on their own disk. */
  readonly #waitForOld = new Set<number>()
  /**
   * Nodes that came back without their replicas, which some other node may not know yet. Such a node must not rejoin
   * again: a delayed connection attempt from before the second time would count as newer than what it sends afterwards.
   */
  readonly #unheard = new Set<number>()
  /** Nodes that have the log of another one. */
  readonly #swapped = new Set<number>()
  readonly #notBeforeMs = new Map<number, number>()
  /** All nodes have lost a record, and have not been repaired yet. */
  #isEverywhere = false

  constructor(tools: FaultTools) {
    this.#tools = tools
    tools.cluster.onRejected = (node, why) => this.#rejected(node, why)
  }

  do(fault: DiskFault): Undo {
    switch (fault.kind) {
      case 'harm':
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

  #one(target: Target): number {
    return this.#tools.resolve([target])[0]!
  }

  #onServing(target: Target, act: (node: SimNode) => Undo): Undo {
    const node = this.#tools.cluster.node(this.#one(target))
    return node.serves && !node.isPaused ? act(node) : null
  }

  /** The process must end itself at the next sync. It starts again with what the operating system believes to be on disk. */
  #failSyncs({ id, disk }: SimNode): Undo {
    disk.failSyncs()
    return () => {
      disk.heal()
      this.#tools.restart(id)
    }
  }

  /** A power cut while the log is being written: only the first part of the write is preserved. */
  #tear(target: Target): Undo {
    const { cluster } = this.#tools
    const id = this.#one(target)
    const { disk, isUp } = cluster.node(id)
    if (!isUp || !disk.files.isWriting) return null
    disk.tearsNext = true
    cluster.crash(id)
    return () => this.#tools.restart(id)
  }

  /** Exchanges the logs of two nodes. Both must refuse to start until each has its own log again. */
  #swapLogs(target: Target): Undo {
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

  /** The node and its successor, or else the next two that are serving. */
  #toSwap(id: number): readonly [SimNode, SimNode] | null {
    const { nodes } = this.#tools.cluster
    const serves = (node: SimNode) => node.serves && !this.#old.has(node.id)
    for (let at = id - 1; at < id - 1 + nodes.length; at++) {
      const pair = [nodes[at % nodes.length]!, nodes[(at + 1) % nodes.length]!] as const
      if (pair.every(serves)) return pair
    }
    return null
  }

  /** Only a minority of a range's voters may lose votes or data. If that many have already, one of them is damaged again. */
  #harm({ harm, target, isEverywhere }: FaultAction & { kind: 'harm' }): Undo {
    const { cluster } = this.#tools
    if (this.#isEverywhere) return null
    const all = isEverywhere === true ? this.#hideEverywhere() : null
    if (all !== null) return all
    const id = harm === 'snapshot rotten' ? this.#takesSnapshot() : this.#toHarm(target)
    if (id === null || !cluster.node(id).isUp || this.#old.has(id) || this.#swapped.size > 0) return null
    if (cluster.nowMs < (this.#notBeforeMs.get(id) ?? 0)) return null
    if (!hasToHarm(harm, cluster.node(id).disk)) {
      this.#notBeforeMs.set(id, cluster.nowMs + LOOK_AGAIN_MS)
      return null
    }
    const undo = this.#harmDisk(harm, id)
    cluster.trace.event(cluster.nowMs, 'plan', harm, id, undo !== null)
    if (undo === null) return null
    if (this.#harmed.size === 0) cluster.scheduler.schedule(WHOLE_EVERY_MS, () => this.#awaitWhole(false))
    this.#harmed.add(id)
    return undo
  }

  /**
   * Every node loses a record, each another one, so the others have it. Until all are repaired, nothing else may be
   * damaged. Null: not possible now, or there are too few keys.
   */
  #hideEverywhere(): Undo {
    const { cluster, restart, random, plan } = this.#tools
    const { nodes } = cluster
    const isWhole = cluster.lack === null && this.#harmed.size + this.#old.size + this.#unheard.size === 0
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

  /** Prefers a node that is just starting. */
  #toHarm(target: Target): number | null {
    const { nodes } = this.#tools.cluster
    if (!this.#mayHarmMore) return this.#harmed.size === 0 ? null : this.#tools.random.pick([...this.#harmed])
    return nodes.find((node) => node.isUp && !node.serves)?.id ?? this.#one(target)
  }

  /** A node that is receiving a snapshot and may be damaged, preferably one that has lost data before. */
  #takesSnapshot(): number | null {
    const taking = this.#tools.cluster.nodes.filter(({ store }) => (store?.snapshots.in ?? 0) > 0)
    const again = taking.find(({ id }) => this.#harmed.has(id))
    return (again ?? (this.#mayHarmMore ? taking[0] : undefined))?.id ?? null
  }

  /** Two checks are necessary: if a damage was not noticed yet, the replica does not count as missing. */
  #awaitWhole(wasWhole: boolean): void {
    const { cluster } = this.#tools
    for (const id of this.#unheard) if (cluster.node(id).isLetInByAll) this.#unheard.delete(id)
    const isWhole = cluster.lack === null && this.#old.size === 0 && this.#unheard.size === 0
    if (isWhole && wasWhole) {
      this.#isEverywhere = false
      return this.#harmed.clear()
    }
    cluster.scheduler.schedule(WHOLE_EVERY_MS, () => this.#awaitWhole(isWhole))
  }

  #harmDisk(harm: Harm, id: number): Undo {
    const { cluster, random } = this.#tools
    const node = cluster.node(id)
    switch (harm) {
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
      case 'entry rotten':
        return this.#whileDown(id, ({ files }) => rotEntry(files, random))
      case 'log rotten':
        return this.#whileDown(id, ({ files }) => rotLog(files, random))
      case 'record rotten':
        return this.#whileDown(id, ({ db }) => db.rot(random))
      case 'record hidden':
        return this.#whileDown(id, ({ db }) => db.hide(random))
      case 'snapshot rotten':
        return node.store !== null && rotStaged(node, (storages) => node.disk.db.rot(random, storages))
          ? () => {}
          : null
      case 'rolled back':
        return this.#rollBack(id)
      default:
        return assertNever(harm)
    }
  }

  /** Restarts the node. If there was nothing to damage, that happens at once, and the node is left alone for some time. */
  #whileDown(id: number, act: (disk: SimDisk) => boolean): Undo {
    const { cluster, restart } = this.#tools
    cluster.crash(id)
    if (act(cluster.node(id).disk)) return () => restart(id)
    restart(id)
    this.#notBeforeMs.set(id, cluster.nowMs + AGAIN_MS)
    return null
  }

  /**
   * Copies the node's disk, while it runs or between two starts. Later, when the node has continued, the disk is
   * replaced by the copy.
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
   * Waits until all other nodes durably know of a boot or batch that the copy lacks. Nodes without that knowledge could
   * otherwise be alone with the old copy while the others are down, and could not detect it. That case is not covered
   * by what Holdfast promises (decision 0009, drawback).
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

/** A node that just got a new disk may have no data yet. */
function hasToHarm(harm: Harm, { files, db }: SimDisk): boolean {
  if (harm === 'entry rotten') return holdsEntries(files)
  return (harm !== 'record rotten' && harm !== 'record hidden') || storageIdsOf(db.keys()).length > 0
}

/** Damages the snapshot that a node is receiving: the newest storage id with records that belongs to no replica. */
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

/** Whether another node's disk shows that node `id` has started again since the copy was made, or that its log has continued. */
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
  // The copy of a running disk may have one more batch, which was not synced, and the start on it writes another one.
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
