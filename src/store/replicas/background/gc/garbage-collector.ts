import type { RangeId, Version } from '../../../../common/base/ids.js'
import { NO_VERSION } from '../../../../common/base/ids.js'
import { overlaps } from '../../../../common/base/span.js'
import { LAST_VERSION } from '../../../../common/base/version.js'
import type { Lineage, RangeMetadata } from '../../../kv/types.js'
import type { StateStore } from '../../../storage/types.js'
import type { ReplicaLifecycle } from '../../node/state/lifecycle.js'
import type { Replica } from '../../replica/replica.js'
import { type SweepBaseline, type SweepDeps, sweep } from './sweep.js'

/**
 * After a sweep, a range is not swept again for this long per pass that the sweep took. Without a pause, a node with
 * ten million keys would do little else: a record costs about 9 µs of event loop time, and a busy range's GC threshold
 * rises every minute.
 *
 * The value is three times the CPU time of a 2,048-record pass. It is a constant because timing the passes would also
 * count disk waits.
 */
const COOLDOWN_MS_PER_PASS = 60

interface LastSweep {
  /** The replica's `stateEpoch` at the sweep. It changes when a snapshot replaces the state. */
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

/** Protects the change logs of a range and its ancestors above version `below`. */
interface ChangeLogPin {
  readonly range: RangeId
  readonly lineage: Lineage | null
  readonly below: Version
}

interface GcSchedulerDeps extends SweepDeps {
  readonly state: SweepDeps['state'] & Pick<StateStore, 'gcChangeLog' | 'discoverChangeLogs' | 'changeLogs'>
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly lifecycle: Pick<ReplicaLifecycle, 'all' | 'awaitsSplitReplay' | 'addedCount'>
  /** Calls `done` after a complete state sync that starts after this call. */
  sync(done: () => void): void
  /** The range metadata of snapshots being sent or received. Their data is protected like that of local replicas. */
  snapshots(): readonly RangeMetadata[]
  monotonicMs(): number
}

/**
 * Decides what MVCC garbage collection may delete on this node, and when. The state store does the deleting. Each round
 * has two phases:
 *
 * 1. Sweep each range whose GC threshold has risen: delete its old versions, in a series of bounded passes.
 * 2. Trim the change logs, which list the keys and request outcomes of each applied entry. A range also reads the
 *   change logs of the ranges that it was split from (its lineage). So each replica and snapshot "pins" the logs that
 *   it needs, and a log is deleted only up to its lowest pin.
 *
 * The thresholds come from each replica's last durable checkpoint (`durable`), so that replay after a crash still finds
 * what it needs. A snapshot in progress holds its span at the thresholds that it started with.
 */
export class GcScheduler {
  readonly #deps: GcSchedulerDeps
  /**
   * Each replica's last sweep since startup. It is ignored once a snapshot is installed, which brings old versions of
   * its own.
   */
  readonly #lastSweeps = new WeakMap<Replica, LastSweep>()
  /** The version up to which each range's change log has been deleted since startup. */
  readonly #changeLogDeletedUpTo = new Map<RangeId, Version>()
  /**
   * Caches how far the replicas allow each change log to be deleted. A replica's pins only rise, so a stale value
   * merely deletes less. A new replica or state may bring a lower pin, so the cache is dropped when `addedCount`
   * changes.
   */
  #replicaPinCache: { readonly addedCount: number; readonly upTo: ReadonlyMap<RangeId, Version> } | null = null
  /** Change logs that the next round must go through again. */
  readonly #changeLogsToRetry = new Set<RangeId>()
  /** Replicas for which a pass had to leave some records until the next sync. */
  readonly #awaitingSync = new Set<Replica>()
  #running = false
  #hasListedChangeLogs = false

  constructor(deps: GcSchedulerDeps) {
    this.#deps = deps
  }

  /**
   * Starts a round over all ranges, unless one is running. Each range is swept at most once per round. Otherwise
   * thresholds that keep rising would stop the round from ever reaching the change logs (test: 'reaches the change logs
   * even if the thresholds keep rising').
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
    const ranges = new Set([
      ...this.#replicaPins().keys(),
      ...this.#snapshotPins().keys(),
      ...this.#deps.state.changeLogs,
    ])
    this.#collectNextChangeLog([...ranges].reverse())
  }

  #maybeSweep(replica: Replica, then: () => void): boolean {
    const { durable, stateEpoch } = replica
    if (durable === null || !replica.hasState) return false
    const { monotonicMs } = this.#deps
    const lastSweep = this.#lastSweepOf(replica)
    const doneUpTo = lastSweep?.gcThreshold ?? NO_VERSION
    if (durable.gcThreshold <= doneUpTo || (lastSweep !== null && monotonicMs() < lastSweep.cooldownUntilMs))
      return false
    const gcThreshold = this.#effectiveThreshold(durable)
    if (gcThreshold <= doneUpTo) return false
    sweep(
      this.#deps,
      { replica, durable, gcThreshold, last: lastSweep?.baseline ?? null },
      ({ passes, hasDeferred, baseline }) => {
        if (hasDeferred) this.#awaitingSync.add(replica)
        this.#lastSweeps.set(replica, {
          stateEpoch,
          gcThreshold,
          baseline,
          cooldownUntilMs: monotonicMs() + passes * COOLDOWN_MS_PER_PASS,
        })
        then()
      },
    )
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

  /**
   * The range's GC threshold, lowered to that of any overlapping snapshot. Spans are compared instead of ids, because
   * the range may have been split off after the snapshot began.
   */
  #effectiveThreshold({ descriptor, gcThreshold }: RangeMetadata): Version {
    const sent = this.#deps.snapshots().filter((each) => overlaps(each.descriptor.span, descriptor.span))
    return Math.min(gcThreshold, ...sent.map((each) => each.gcThreshold)) as Version
  }

  /**
   * Deletes a change log pass by pass. The pins are checked before each delete, because a new replica may need the
   * remaining records.
   */
  #collectChangeLog({ range, from, upTo }: ChangeLogPass, then: () => void): void {
    const canDelete = () => this.#deletable()(range) >= upTo
    this.#deps.state.gcChangeLog({ range, from, upTo, canDelete }, (deleted, more, last = from) => {
      if (deleted > 0 && more && canDelete()) return this.#collectChangeLog({ range, from: last, upTo }, then)
      // Revisit a change log that was not finished. Also revisit one that was deleted entirely, because its range may
      // return to this node.
      if (more || upTo === LAST_VERSION) this.#changeLogsToRetry.add(range)
      then()
    })
  }

  /**
   * Returns a function that gives the version up to which a range's change log may be deleted now. An unpinned change
   * log is deleted entirely (`LAST_VERSION`), unless replaying a split is about to recreate the range's replica.
   */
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

  /** A replica pins the change logs that it needs to rebuild its sessions, and those that its next sweep will read. */
  #pinsOf(replica: Replica): readonly ChangeLogPin[] {
    const { range, durable, lineage } = replica
    const own = { range, lineage, below: durable === null ? NO_VERSION : collectable(durable) }
    const baseline = this.#lastSweepOf(replica)?.baseline?.bookkeeping
    return baseline === undefined ? [own] : [own, { range, lineage: baseline.lineage, below: baseline.gcThreshold }]
  }

  #snapshotPins(): ReadonlyMap<RangeId, Version> {
    const all = this.#deps.snapshots()
    return lowestPins(
      all.map((each) => ({ range: each.descriptor.range, lineage: each.lineage, below: collectable(each) })),
    )
  }
}

/**
 * The lowest pin on each change log. Pins are processed in ascending order, so each shared ancestor is visited only
 * once.
 */
function lowestPins(pins: ChangeLogPin[]): ReadonlyMap<RangeId, Version> {
  const upTo = new Map<RangeId, Version>()
  const seen = new Set<Lineage>()
  for (const { range, lineage, below } of pins.sort((a, b) => a.below - b.below)) {
    if (!upTo.has(range)) upTo.set(range, below)
    for (let slice = lineage; slice !== null && !seen.has(slice); slice = slice.before) {
      seen.add(slice)
      if (slice.to > below && !upTo.has(slice.range)) upTo.set(slice.range, below)
    }
  }
  return upTo
}

/** The version up to which a range no longer needs its change log. */
function collectable({ expiryThreshold, gcThreshold }: RangeMetadata): Version {
  return Math.max(NO_VERSION, Math.min(expiryThreshold, gcThreshold) - 1) as Version
}
