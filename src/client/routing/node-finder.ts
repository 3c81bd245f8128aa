import { META_SPAN } from '../../common/base/keyspace.js'
import type { Clock } from '../../common/base/ports.js'
import type { Ending } from '../calls/call.js'
import type { RouteFinderPorts } from './route-finder.js'

const EVERY_MS = 10_000

/**
 * Keeps a client's list of nodes fresh, even while it makes no calls: all the nodes that it knows may be decommissioned.
 * It rests while no node answers.
 */
export class NodeFinder implements Ending {
  readonly #clock: Clock
  readonly #ask: RouteFinderPorts['ask']
  #cancelTimer: (() => void) | null = null
  #isAsking = false

  constructor(clock: Clock, ask: RouteFinderPorts['ask']) {
    this.#clock = clock
    this.#ask = ask
  }

  askLater(): void {
    this.#cancelTimer ??= this.#clock.setTimer(EVERY_MS, () => this.askNow())
  }

  askNow(): void {
    this.stop()
    if (this.#isAsking) return
    this.#isAsking = true
    this.#ask({ kind: 'routes', turn: 0, from: META_SPAN.start, limit: 0 }, this)
  }

  resolve(): void {
    this.#isAsking = false
  }

  reject(): void {
    this.#isAsking = false
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = null
  }
}
