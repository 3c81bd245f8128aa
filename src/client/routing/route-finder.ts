import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import type { Call, Ending, RoutesBody } from '../calls/call.js'
import { WheelTimer, type TimerWheel } from '../../common/base/timer-wheel.js'
import type { RouteCache } from './route-cache.js'

const ROUTES_PER_REQUEST = 256
const RETRY_PAUSE_MS = 50

export interface RouteFinderPorts {
  readonly cache: RouteCache
  readonly wheel: TimerWheel
  nowMs(): number
  /** Asks any node. The routes of the reply are in the cache before `ending` is called. */
  ask(body: RoutesBody, ending: Ending): void
  /** The range of this call may be known now: route it again. */
  routed(call: Call): void
}

/** Looks up the ranges of calls whose range is unknown, with one request at a time. */
export class RouteFinder extends WheelTimer implements Ending {
  readonly #ports: RouteFinderPorts
  #waiting: { readonly call: Call; readonly key: Key }[] = []
  #state: 'idle' | 'asking' | 'pausing' = 'idle'
  #asked: Key | null = null
  /** Incremented when a node did not know the range: the next request goes to another one. */
  #turn = 0
  lastError: HoldfastError | null = null

  constructor(ports: RouteFinderPorts) {
    super()
    this.#ports = ports
  }

  wait(call: Call, key: Key): void {
    this.#waiting.push({ call, key })
    if (this.#state === 'idle') this.#ask()
  }

  resolve(): void {
    this.#state = 'idle'
    if (this.#asked !== null && this.#ports.cache.find(this.#asked) === null) {
      this.reject(new HoldfastError('UNAVAILABLE', 'the node that was asked does not know the range of the key'))
      return
    }
    this.lastError = null
    const waiting = this.#waiting
    this.#waiting = []
    for (const { call } of waiting) if (call.state === 'unrouted') this.#ports.routed(call)
  }

  reject(error: HoldfastError): void {
    this.lastError = error
    this.#state = 'pausing'
    this.#turn++
    this.#ports.wheel.arm(this, this.#ports.nowMs() + RETRY_PAUSE_MS)
  }

  override onDue(): void {
    this.#state = 'idle'
    this.#ask()
  }

  #ask(): void {
    this.#waiting = this.#waiting.filter(({ call }) => call.state === 'unrouted')
    const first = this.#waiting[0]
    if (first === undefined) return
    this.#state = 'asking'
    this.#asked = first.key
    this.#ports.ask({ kind: 'routes', turn: this.#turn, from: first.key, limit: ROUTES_PER_REQUEST }, this)
  }
}
