import type { RangeId, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { LAST_VERSION } from '../../../common/base/version.js'
import type { Bookkeeping, Lineage } from '../../kv/types.js'
import { overlaps } from '../../../common/range/span.js'
import type { StateStore } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import type { ReplicaLifecycle } from '../state/lifecycle.js'
import { type SweepDeps, type SweepBaseline, sweep } from './sweep.js'

/**
 * A large range rests after each collection. Reading through a range takes about 9 us of the event loop per record, and
 * its collection floor rises every minute while it is written to, so a node with ten million keys would do little else.
 * Per pass, which reads 2,048 records, the rest is three times the processor time of a pass. The measured duration is
 * not used, as it includes waiting for the disk.
 */
const COOLDOWN_MS_PER_PASS = 60

interface LastSweep {
  readonly stateEpoch: number
  readonly gcThreshold: Version
  readonly cooldownUntilMs: number
  readonly baseline: SweepBaseline | null
}

interface ChangeLogPass {
  readonly range: RangeId
  readonly from: Version
  readonly upTo: Version
}

/** Somebody needs the journals of a range and of its ancestors, except up to `below`. */
interface ChangeLogPin {
  readonly range: RangeId
  readonly lineage: Lineage | null
  readonly below: Version
}

interface GarbageCollectorDeps extends SweepDeps {
  readonly state: SweepDeps['state'] & Pick<StateStore, 'gcChangeLog' | 'discoverChangeLogs' | 'changeLogs'>
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly lifecycle: Pick<ReplicaLifecycle, 'all' | 'awaitsSplitReplay' | 'addedCount'>
  /** Calls `done` after a complete state sync that starts after this call. */
  sync(done: () => void): void
  /** The bookkeeping of snapshots being sent or received: what they need must be kept, as for replicas here. */
  snapshots(): readonly Bookkeeping[]
  monotonicMs(): number
}

/**
 * Deletes versions and journal records that no read may need any more, in the background: range by range, in passes of
 * limited size. It uses the floor of the last durable checkpoint, so that replay still finds what it needs. The floor
 * of a snapshot being sent is the one at its start: only versions above that are kept for it, and collection otherwise
 * continues.
 */
export class GarbageCollector {
  readonly #deps: GarbageCollectorDeps
  /**
   * The floor up to which each replica's records were collected since the start. A newly installed state has old
   * versions again.
   */
  readonly #lastSweeps = new WeakMap<Replica, LastSweep>()
  /** The same for each range's journal. */
  readonly #changeLogDeletedUpTo = new Map<RangeId, Version>()
  /** What the replicas need of the journals. That only gets less until another one arrives. */
  #replicaPinCache: { readonly addedCount: number; readonly upTo: ReadonlyMap<RangeId, Version> } | null = null
  /** Journals that the next round must go through again. */
  readonly #changeLogsToRetry = new Set<RangeId>()
  /** Replicas for which a pass had to leave some records until the next sync. */
  readonly #awaitingSync = new Set<Replica>()
  #running = false
  #hasListedChangeLogs = false

  constructor(deps: GarbageCollectorDeps) {
    this.#deps = deps
  }

  /**
   * Starts a round through all ranges, unless one is in progress. Each has one turn in it, as floors may rise faster than
   * a round takes (test: 'the journals are reached although the floors rise all the time').
   */
  poll(): void {
    if (this.#running) return
    this.#running = true
    for (const range of this.#changeLogsToRetry) this.#changeLogDeletedUpTo.delete(range)
    this.#changeLogsToRetry.clear()
    const begin = () => this.#sweepNextReplica([...this.#deps.replicas.values()].reverse())
    if (this.#hasListedChangeLogs) return begin()
    this.#hasListedChangeLogs = true
    this.#deps.state.discoverChangeLogs(begin)
  }

  #sweepNextReplica(remaining: Replica[]): void {
    while (remaining.length > 0) if (this.#maybeSweep(remaining.pop()!, () => this.#sweepNextReplica(remaining))) return
    this.#replicaPinCache = null
    const ranges = new Set([...this.#replicaPins().keys(), ...this.#snapshotPins().keys(), ...this.#deps.state.changeLogs])
    this.#collectNextChangeLog([...ranges].reverse())
  }

  #maybeSweep(replica: Replica, then: () => void): boolean {
    const { durable, stateEpoch } = replica
    if (durable === null || !replica.hasState) return false
    const { monotonicMs } = this.#deps
    const lastSweep = this.#lastSweepOf(replica)
    const doneUpTo = lastSweep?.gcThreshold ?? NO_VERSION
    if (durable.collectionFloor <= doneUpTo || (lastSweep !== null && monotonicMs() < lastSweep.cooldownUntilMs)) return false
    const gcThreshold = this.#effectiveThreshold(durable)
    if (gcThreshold <= doneUpTo) return false
    sweep(this.#deps, { replica, durable, gcThreshold, last: lastSweep?.baseline ?? null }, ({ passes, hasDeferred, baseline }) => {
      if (hasDeferred) this.#awaitingSync.add(replica)
      this.#lastSweeps.set(replica, { stateEpoch, gcThreshold, baseline, cooldownUntilMs: monotonicMs() + passes * COOLDOWN_MS_PER_PASS })
      then()
    })
    return true
  }

  #lastSweepOf(replica: Replica): LastSweep | null {
    const lastSweep = this.#lastSweeps.get(replica)
    return lastSweep?.stateEpoch === replica.stateEpoch ? lastSweep : null
  }

  #collectNextChangeLog(remaining: RangeId[]): void {
    const upToOf = this.#deletable()
    while (remaining.length > 0) {
      const range = remaining.pop()!
      const upTo = upToOf(range)
      if ((this.#changeLogDeletedUpTo.get(range) ?? 0) >= upTo) continue
      this.#changeLogDeletedUpTo.set(range, upTo)
      return this.#collectChangeLog({ range, from: NO_VERSION, upTo }, () => this.#collectNextChangeLog(remaining))
    }
    this.#running = false
    const deferred = [...this.#awaitingSync]
    this.#awaitingSync.clear()
    if (deferred.length > 0) this.#deps.sync(() => deferred.forEach((replica) => void this.#scheduleResweep(replica)))
  }

  #scheduleResweep(replica: Replica): void {
    this.#lastSweeps.set(replica, { ...this.#lastSweeps.get(replica)!, gcThreshold: NO_VERSION })
  }

  /** The range may have been created by a split after a snapshot began: its records are part of that snapshot too. */
  #effectiveThreshold({ descriptor, collectionFloor }: Bookkeeping): Version {
    const sent = this.#deps.snapshots().filter((each) => overlaps(each.descriptor.span, descriptor.span))
    return Math.min(collectionFloor, ...sent.map((each) => each.collectionFloor)) as Version
  }

  /** `may` is checked again, as a replica that was created meanwhile may need records that were not reached yet. */
  #collectChangeLog({ range, from, upTo }: ChangeLogPass, then: () => void): void {
    const canDelete = () => this.#deletable()(range) >= upTo
    this.#deps.state.gcChangeLog({ range, from, upTo, canDelete }, (deleted, more, last = from) => {
      if (deleted > 0 && more && canDelete()) return this.#collectChangeLog({ range, from: last, upTo }, then)
      // The whole journal was deleted: if a replica of the range is created later, start again.
      if (more || upTo === LAST_VERSION) this.#changeLogsToRetry.add(range)
      then()
    })
  }

  /** Up to which version the journal of a range may be deleted now. One that nobody needs is deleted as a whole. */
  #deletable(): (range: RangeId) => Version {
    const [ofReplicas, ofSnapshots] = [this.#replicaPins(), this.#snapshotPins()]
    return (range) => {
      const upTo = Math.min(ofReplicas.get(range) ?? LAST_VERSION, ofSnapshots.get(range) ?? LAST_VERSION) as Version
      return upTo === LAST_VERSION && this.#deps.lifecycle.awaitsSplitReplay(range) ? NO_VERSION : upTo
    }
  }

  #replicaPins(): ReadonlyMap<RangeId, Version> {
    const { lifecycle } = this.#deps
    const { addedCount } = lifecycle
    if (this.#replicaPinCache?.addedCount !== addedCount)
      this.#replicaPinCache = { addedCount, upTo: lowestPins(lifecycle.all.flatMap((each) => this.#pinsOf(each))) }
    return this.#replicaPinCache.upTo
  }

  /** To rebuild its sessions, and for its next sweep. */
  #pinsOf(replica: Replica): readonly ChangeLogPin[] {
    const { range, durable, lineage } = replica
    const own = { range, lineage, below: durable === null ? NO_VERSION : collectable(durable) }
    const baseline = this.#lastSweepOf(replica)?.baseline?.at
    return baseline === undefined ? [own] : [own, { range, lineage: baseline.lineage, below: baseline.collectionFloor }]
  }

  #snapshotPins(): ReadonlyMap<RangeId, Version> {
    const all = this.#deps.snapshots()
    return lowestPins(
      all.map((each) => ({ range: each.descriptor.range, lineage: each.lineage, below: collectable(each) })),
    )
  }
}

/** For each journal that is needed. The lowest come first, so each part of a lineage is handled once. */
function lowestPins(pins: ChangeLogPin[]): ReadonlyMap<RangeId, Version> {
  const upTo = new Map<RangeId, Version>()
  const seen = new Set<Lineage>()
  for (const { range, lineage, below } of pins.sort((a, b) => a.below - b.below)) {
    if (!upTo.has(range)) upTo.set(range, below)
    for (let piece = lineage; piece !== null && !seen.has(piece); piece = piece.before) {
      seen.add(piece)
      if (piece.to > below && !upTo.has(piece.range)) upTo.set(piece.range, below)
    }
  }
  return upTo
}

/** The version up to which a range no longer needs its journal. */
function collectable({ sessionFloor, collectionFloor }: Bookkeeping): Version {
  return Math.max(NO_VERSION, Math.min(sessionFloor, collectionFloor) - 1) as Version
}
