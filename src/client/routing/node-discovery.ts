import { META_SPAN } from '../../common/base/keyspace.js'
import type { Clock } from '../../common/base/ports.js'
import type { Completion } from '../calls/call.js'
import type { RouteFinderDeps } from './route-finder.js'

const REFRESH_INTERVAL_MS = 10_000

/**
 * Refreshes a client's node list periodically, even while it is idle, because all the nodes that it knows may get
 * decommissioned. Each reply schedules the next refresh, so refreshing stops while no node answers.
 */
export class NodeDiscovery implements Completion {
  readonly #clock: Clock
  readonly #requestRoutes: RouteFinderDeps['requestRoutes']
  #cancelTimer: (() => void) | null = null
  #isRefreshing = false

  constructor(clock: Clock, requestRoutes: RouteFinderDeps['requestRoutes']) {
    this.#clock = clock
    this.#requestRoutes = requestRoutes
  }

  scheduleRefresh(): void {
    this.#cancelTimer ??= this.#clock.setTimer(REFRESH_INTERVAL_MS, () => this.refresh())
  }

  refresh(): void {
    this.stop()
    if (this.#isRefreshing) return
    this.#isRefreshing = true
    // Every reply to a route lookup includes the node list, which `Dispatcher` records. So `resolve` and `reject`, the
    // callbacks of this lookup, have no result to handle.
    this.#requestRoutes({ kind: 'routes', rotation: 0, from: META_SPAN.start, limit: 0 }, this)
  }

  resolve(): void {
    this.#isRefreshing = false
  }

  reject(): void {
    this.#isRefreshing = false
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = null
  }
}
