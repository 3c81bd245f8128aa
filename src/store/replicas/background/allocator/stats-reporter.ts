import { META_RANGE, type NodeId, type RangeId, type Term } from '../../../../common/base/ids.js'
import type { NodeSite, RangeStats, StatsRequestMessage, StatsResponseMessage } from '../../base/ports.js'
import { scanIntervalFactor } from '../../base/time/scheduler.js'
import type { Replica } from '../../replica/replica.js'
import { SnapshotMonitor, type SnapshotMonitorDeps } from './snapshot-monitor.js'

const RANGES_PER_MESSAGE = 2_000
/** Every this many polls, all locally led ranges are checked for changes, even those not marked dirty. */
const FULL_SCAN_POLLS = 5
/**
 * A range's size or load counts as changed only if it differs by more than this fraction. Each leader measures the size
 * in its own LevelDB and gets a slightly different result, which must not trigger moves.
 */
const SIGNIFICANT_FRACTION = 1 / 5

export interface StatsReporterDeps extends SnapshotMonitorDeps {
  readonly site: NodeSite
  readonly replicas: ReadonlyMap<RangeId, Replica>
  bytesOf(replica: Replica): number | null
  busyShare(): number
  isFull(): boolean
  availableBytes(): number | null
}

export function differsSignificantly(a: number, b: number): boolean {
  return Math.abs(a - b) > SIGNIFICANT_FRACTION * Math.max(a, b)
}

/**
 * Answers the allocator's polls with the stats of this node and of the ranges that it leads.
 *
 * Range stats are incremental: a range is included only if it has changed significantly since it was last reported. If
 * the allocator missed the previous response, or now runs on another node, all ranges are reported again.
 */
export class StatsReporter {
  readonly snapshots: SnapshotMonitor
  readonly #deps: StatsReporterDeps
  #reported = new WeakMap<Replica, RangeStats>()
  #last: { readonly to: NodeId; readonly poll: number } | null = null
  /** The ranges whose stats may have changed since the last report. */
  readonly #dirty = new Set<RangeId>()
  /** For each replica that an operator made the leader, the term in which that applies. */
  readonly #pinned = new WeakMap<Replica, Term>()

  constructor(deps: StatsReporterDeps) {
    this.#deps = deps
    this.snapshots = new SnapshotMonitor(deps)
  }

  markDirty({ range }: Replica): void {
    this.#dirty.add(range)
  }

  pin(replica: Replica, term: Term): void {
    this.#pinned.set(replica, term)
    this.markDirty(replica)
  }

  isPinned(replica: Replica): boolean {
    return this.#pinned.get(replica) === replica.raft.term
  }

  report(to: NodeId, { poll, lastReceived }: StatsRequestMessage): StatsResponseMessage {
    const { replicas, site, busyShare, isFull, availableBytes } = this.#deps
    const hasMissed = this.#last?.to !== to || this.#last.poll !== lastReceived
    this.#last = { to, poll }
    if (hasMissed) this.#reported = new WeakMap()
    if (hasMissed || poll % (FULL_SCAN_POLLS * scanIntervalFactor(replicas)) === 0) {
      for (const replica of replicas.values()) if (replica.isLeader) this.markDirty(replica)
    }
    const node = {
      ...site,
      busyPercent: Math.round(100 * busyShare()),
      isFull: isFull(),
      availableBytes: availableBytes(),
    }
    const hasData = replicas.size > Number(replicas.has(META_RANGE))
    return { type: 'statsResponse', poll, ...node, hasData, ranges: this.#takeChanges() }
  }

  #takeChanges(): RangeStats[] {
    const changes: RangeStats[] = []
    for (const range of this.#dirty) {
      if (changes.length === RANGES_PER_MESSAGE) break
      this.#dirty.delete(range)
      const replica = this.#deps.replicas.get(range)
      if (!replica?.isLeader) continue
      const bytes = this.#deps.bytesOf(replica)
      const load = Math.round(replica.load.perSecond)
      const obstacles = this.snapshots.obstaclesOf(replica)
      const stats = { range, term: replica.raft.term, bytes, load, isPinned: this.isPinned(replica), ...obstacles }
      const reported = this.#reported.get(replica)
      if (!hasChanged(stats, reported)) continue
      // The allocator ignores the load in a leader's first report of a term. Remember it as -1, so that the next
      // measurement counts as a change and is sent.
      this.#reported.set(replica, reported?.term === stats.term ? stats : { ...stats, load: -1 })
      changes.push(stats)
    }
    return changes
  }
}

function hasChanged(now: RangeStats, reported: RangeStats | undefined): boolean {
  if (
    reported?.term !== now.term ||
    reported.isPinned !== now.isPinned ||
    reported.fullNodes.join() !== now.fullNodes.join() ||
    reported.stalledNodes.join() !== now.stalledNodes.join() ||
    differsSignificantly(reported.load, now.load)
  )
    return true
  return now.bytes !== null && (reported.bytes === null || differsSignificantly(reported.bytes, now.bytes))
}
