/**
 * The state and the events of a limiter. limiter.ts decides which events to emit.
 *
 * The concurrency bounds the number of holders. The rate bounds the starts of work in a sliding window, its period.
 * Only the front of the queue is in this state, and the other waiters are in rows.
 */
import { encode } from '../entity/values/values.js'
import { addNeeds, type Claim, forgetNeedsUpTo, initialNeeds, type WaiterNeeds } from './demand.js'
import { type DeclaredSettings, HOLDERS_MAX, type LimitSettings } from './protocol.js'
import {
  dequeue,
  emptyQueue,
  enqueue,
  isEmpty,
  leaveFlow,
  type OverflowPage,
  type Waiter,
  type WaitQueue,
} from './queue.js'

/**
 * The limit on the size of the holders' names, which keeps the state within one row. It is reached before `HOLDERS_MAX`
 * only if run ids have hundreds of characters outside ASCII. The holders' claims add up to 70 KB.
 */
const HOLDER_BYTES_MAX = 400 * 1024
/** Starts are counted in this many intervals per period, so that the state's size does not depend on the rate. */
const INTERVALS_PER_PERIOD = 1_000

export interface LimiterState {
  settings: LimitSettings
  /** When some code is last known to have had these settings. */
  declaredAt: number
  /** See `DeclaredSettings`. */
  generation?: number
  /** By the name of the permit. A holder whose work has not started yet reserves one start of the rate. */
  readonly holders: Map<string, { readonly since: number; hasStarted: boolean; claim?: Claim }>
  /** The encoded size of the holders' names. */
  holderBytes: number
  /**
   * The recent starts by interval, oldest first. Each time is rounded up, so a start counts slightly longer than it
   * must, and the rate is never exceeded.
   */
  starts: [atMs: number, count: number][]
  readonly queue: WaitQueue
  /** Missing until a waiter has a `combination`, so that work with one limit pays nothing for it. */
  needs?: WaiterNeeds
}

/** Tells when a start stops counting. A limiter gets it as `Sender.driverData`. */
export interface RateClock {
  /** Reads the host's clock. A commit's timestamp may be later, because it is never earlier than the sender's. */
  nowMs(): number
  /** Returns the time at which a whole period has passed since a start. It is at least `startMs + perMs`. */
  periodEndMs(startMs: number, perMs: number): number
}

interface PermitEvent {
  readonly at: number
  readonly name: string
}

export function initialState(): LimiterState {
  return { settings: {}, declaredAt: 0, holders: new Map(), holderBytes: 0, starts: [], queue: emptyQueue() }
}

export const reducers = {
  configured(state: LimiterState, { settings, declaredAt, generation }: DeclaredSettings): void {
    state.settings = settings
    state.declaredAt = declaredAt
    if (generation === undefined) delete state.generation
    else state.generation = generation
  },
  granted(state: LimiterState, { at, name, claim }: PermitEvent & { claim?: Claim }): void {
    state.holders.set(name, { since: at, hasStarted: false, ...(claim && { claim }) })
    state.holderBytes += encode(name).length
  },
  wanted(state: LimiterState, { name, claim }: { name: string; claim: Claim }): void {
    state.holders.get(name)!.claim = claim
  },
  /** `rateTime` is set if older starts still count than `at` would suggest. See `rateTimeOf`. */
  started(state: LimiterState, { at, name, rateTime = at }: PermitEvent & { rateTime?: number }): void {
    state.holders.get(name)!.hasStarted = true
    state.starts = recentStarts(state, rateTime)
    countStart(state, at)
  },
  released(state: LimiterState, name: string): void {
    state.holders.delete(name)
    state.holderBytes -= encode(name).length
  },
  enqueued(state: LimiterState, waiter: Waiter): void {
    if (isEmpty(state.queue)) delete state.needs
    if (waiter.combination !== undefined) state.needs ??= initialNeeds(state.queue)
    if (state.needs !== undefined) addNeeds(state.needs, waiter)
    enqueue(state.queue, waiter)
  },
  dequeued({ queue, needs }: LimiterState): void {
    if (needs !== undefined) forgetNeedsUpTo(needs, queue.front[0]!.position)
    dequeue(queue)
  },
  withdrawn({ queue }: LimiterState, { name, position }: Omit<Waiter, 'since'>): void {
    leaveFlow(queue, position)
    const index = queue.front.findIndex((waiter) => waiter.name === name)
    if (index >= 0) queue.front.splice(index, 1)
  },
  /** The last waiter of the front has moved to a row. */
  overflowed({ queue }: LimiterState): void {
    queue.overflowFrom = queue.front.pop()!.position
  },
  refilled({ queue }: LimiterState, { waiters, next }: OverflowPage): void {
    queue.front.push(...waiters)
    queue.overflowFrom = next
  },
}

function countStart(state: LimiterState, at: number): void {
  const { rate } = state.settings
  if (rate === undefined) return
  const intervalMs = Math.ceil(rate.perMs / INTERVALS_PER_PERIOD)
  const roundedMs = Math.ceil(at / intervalMs) * intervalMs
  const last = state.starts.at(-1)
  if (last !== undefined && last[0] >= roundedMs) last[1]++
  else state.starts.push([roundedMs, 1])
}

/** Returns the starts that still count toward the rate. */
export function recentStarts({ settings: { rate }, starts }: LimiterState, nowMs: number): LimiterState['starts'] {
  return rate === undefined ? [] : starts.filter(([atMs]) => atMs + rate.perMs > nowMs)
}

/** Returns how many more permits the rate allows now. */
export function freeStarts(state: LimiterState, nowMs: number): number {
  const { rate } = state.settings
  if (rate === undefined) return Number.POSITIVE_INFINITY
  let free = rate.count
  for (const [, count] of recentStarts(state, nowMs)) free -= count
  for (const { hasStarted } of state.holders.values()) if (!hasStarted) free--
  return free
}

export function hasRoomForHolder({ settings, holders, holderBytes }: LimiterState): boolean {
  return holders.size < (settings.concurrency ?? HOLDERS_MAX) && holderBytes < HOLDER_BYTES_MAX
}
