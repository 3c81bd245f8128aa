import type { NodeId, RangeId } from '../../../../common/base/ids.js'
import type { NodeHealth } from '../../../../common/base/placement.js'
import type { NodeView } from '../../../placement/cluster-view.js'
import type { RangeStats, StatsRequestMessage, StatsResponseMessage } from '../../base/ports.js'
import { differsSignificantly } from './stats-reporter.js'

const SUSPECT_AFTER_POLLS = 3
const JOINING_POLLS = 60

interface PolledNode {
  stats: Omit<StatsResponseMessage, 'ranges'> | null
  /** Polls since the node's last response. Time is counted in polls, so a stalled allocator suspects no nodes. */
  missed: number
  /** How long the node had been unreachable before the first poll. Reset to 0 when it responds. */
  silentBeforeMs: number
  /** A node that returns after being suspect counts as 'joining' until this poll. */
  joiningUntil: number
}

/**
 * Polls the nodes for the allocator, keeps their latest node and range stats, and derives each node's health.
 *
 * A node is 'up' while it responds, 'suspect' after a few missed polls, and 'dead' after `deadAfterMs` of silence. When
 * it responds again, it is 'joining' for `JOINING_POLLS` polls, in case it is flapping.
 */
export class StatsPoller {
  readonly #pollIntervalMs: number
  readonly #silentMs: (node: NodeId) => number
  readonly #nodes = new Map<NodeId, PolledNode>()
  readonly #ranges = new Map<RangeId, RangeStats & { readonly leader: NodeId }>()
  #polls = 0
  /** Incremented whenever the stats of a range change. */
  revision = 0

  /**
   * `silentMs` returns how long a node has been unreachable from all others. A new allocator starts its dead-after
   * countdown from there. If it started from zero, frequent changes of the meta range's leader would keep a dead node
   * from ever being replaced.
   */
  constructor(pollIntervalMs: number, silentMs: (node: NodeId) => number) {
    this.#pollIntervalMs = pollIntervalMs
    this.#silentMs = silentMs
  }

  poll(nodes: readonly NodeId[], send: (to: NodeId, message: StatsRequestMessage) => void): void {
    this.#polls++
    for (const node of nodes) {
      const silentBeforeMs = this.#polls === 1 ? this.#silentMs(node) : 0
      const polled = this.#nodes.getOrInsert(node, { stats: null, missed: 0, silentBeforeMs, joiningUntil: 0 })
      polled.missed++
      send(node, { type: 'statsRequest', poll: this.#polls, lastReceived: polled.stats?.poll ?? 0 })
    }
  }

  onResponse(from: NodeId, { ranges, ...stats }: StatsResponseMessage): void {
    const polled = this.#nodes.get(from)
    if (polled === undefined) return
    if (polled.missed > SUSPECT_AFTER_POLLS) polled.joiningUntil = this.#polls + JOINING_POLLS
    polled.missed = 0
    polled.silentBeforeMs = 0
    polled.stats = { ...stats, availableBytes: steadied(polled.stats?.availableBytes ?? null, stats.availableBytes) }
    for (const reported of ranges) {
      const { term = 0, bytes = null, load = reported.load } = this.#ranges.get(reported.range) ?? {}
      if (reported.term < term) continue
      const isResized = reported.bytes !== null && (bytes === null || differsSignificantly(bytes, reported.bytes))
      // A new leader has seen few requests, so keep the load that its predecessor reported. Otherwise the new leader's
      // node would look idle and attract more leaderships.
      this.#ranges.set(reported.range, {
        ...reported,
        leader: from,
        load: reported.term > term ? load : reported.load,
        bytes: isResized ? reported.bytes : bytes,
      })
      this.revision++
    }
  }

  /** Whether the node has responded, or has missed enough polls to be suspect. */
  isHealthKnown(node: NodeId): boolean {
    const polled = this.#nodes.get(node)
    return polled !== undefined && (polled.stats !== null || polled.missed > SUSPECT_AFTER_POLLS)
  }

  hasData(node: NodeId): boolean {
    return this.#nodes.get(node)?.stats?.hasData ?? false
  }

  /** Drops the stats of ranges that no longer exist. */
  forgetRanges(isGone: (range: RangeId) => boolean): void {
    for (const range of this.#ranges.keys()) if (isGone(range)) this.#ranges.delete(range)
  }

  range(range: RangeId) {
    return this.#ranges.get(range)
  }

  node(node: NodeId, deadAfterMs: number): Omit<NodeView, 'membership' | 'leaderRank'> {
    const polled = this.#nodes.get(node)
    const {
      locality = [],
      bootId = null,
      capacityBytes = null,
      availableBytes = null,
      isFull = false,
      busyPercent = 0,
    } = polled?.stats ?? {}
    const health = polled === undefined ? 'suspect' : this.#healthOf(polled, deadAfterMs)
    return { node, locality, bootId, capacityBytes, availableBytes, isFull, busyPercent, health }
  }

  #healthOf({ stats, missed, silentBeforeMs, joiningUntil }: PolledNode, deadAfterMs: number): NodeHealth {
    const silentMs = silentBeforeMs + (missed - 1) * this.#pollIntervalMs
    if (missed > SUSPECT_AFTER_POLLS) return silentMs >= deadAfterMs ? 'dead' : 'suspect'
    if (stats === null) return 'suspect'
    return this.#polls < joiningUntil ? 'joining' : 'up'
  }
}

/** Ignores small changes, each of which would make the allocator plan again. */
function steadied(known: number | null, reported: number | null): number | null {
  return known === null || reported === null || differsSignificantly(known, reported) ? reported : known
}
