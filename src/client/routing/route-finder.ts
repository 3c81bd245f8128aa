import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import { type HashedTimerWheel, WheelTimer } from '../../common/base/timer-wheel.js'
import type { Call, Completion, RoutesBody } from '../calls/call.js'
import type { RouteCache } from './route-cache.js'

const ROUTES_PER_REQUEST = 256
const RETRY_PAUSE_MS = 50

export interface RouteFinderDeps {
  readonly cache: RouteCache
  readonly wheel: HashedTimerWheel
  nowMs(): number
  /** Sends a lookup to any node. The returned routes are in the cache before `completion` is called. */
  requestRoutes(body: RoutesBody, completion: Completion): void
  /** The range of this call may be known now: route it again. */
  onRouted(call: Call): void
}

/**
 * Handles misses in the client's route cache. Calls wait here while a node is asked for the routes (range descriptors
 * and leaders) from the first waiting key on. Only one lookup runs at a time, because its reply covers many ranges and
 * often serves the other calls too.
 */
export class RouteFinder extends WheelTimer implements Completion {
  readonly #deps: RouteFinderDeps
  #waiting: { readonly call: Call; readonly key: Key }[] = []
  #state: 'idle' | 'requesting' | 'backoff' = 'idle'
  #requestedKey: Key | null = null
  /** Incremented when a node did not know the range: the next request goes to another one. */
  #rotation = 0
  lastError: HoldfastError | null = null

  constructor(deps: RouteFinderDeps) {
    super()
    this.#deps = deps
  }

  /** Holds the call until the next successful lookup. `key` is the key that has no cached route. */
  wait(call: Call, key: Key): void {
    this.#waiting.push({ call, key })
    if (this.#state === 'idle') this.#requestRoutes()
  }

  /** Called when a lookup is answered. Routes all waiting calls again; those that still miss come back to `wait`. */
  resolve(): void {
    this.#state = 'idle'
    if (this.#requestedKey !== null && this.#deps.cache.find(this.#requestedKey) === null) {
      this.reject(new HoldfastError('UNAVAILABLE', 'the node that was asked does not know the range of the key'))
      return
    }
    this.lastError = null
    const waiting = this.#waiting
    this.#waiting = []
    for (const { call } of waiting) if (call.state === 'unrouted') this.#deps.onRouted(call)
  }

  /** Called when a lookup fails. After a pause, `onDue` tries the next node. */
  reject(error: HoldfastError): void {
    this.lastError = error
    this.#state = 'backoff'
    this.#rotation++
    this.#deps.wheel.arm(this, this.#deps.nowMs() + RETRY_PAUSE_MS)
  }

  override onDue(): void {
    this.#state = 'idle'
    this.#requestRoutes()
  }

  #requestRoutes(): void {
    this.#waiting = this.#waiting.filter(({ call }) => call.state === 'unrouted')
    const first = this.#waiting[0]
    if (first === undefined) return
    this.#state = 'requesting'
    this.#requestedKey = first.key
    this.#deps.requestRoutes(
      { kind: 'routes', rotation: this.#rotation, from: first.key, limit: ROUTES_PER_REQUEST },
      this,
    )
  }
}
