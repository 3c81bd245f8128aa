import type { Reply, Request } from '../../../common/protocol/requests.js'
import type { PeerFrame } from '../../../store/replicas/base/ports.js'
import type { Trace } from '../trace.js'
import type { SeededRandom } from './random.js'
import type { Scheduler } from './scheduler.js'

/** The name of a machine in the simulated network, such as 'node 1' or 'client 2'. */
export type SimEndpoint = string

/** The properties of a link. Probabilities are in [0, 1). */
export interface LinkQuality {
  /** Minimum time from one end to the other, in milliseconds. */
  readonly delayMs: number
  /** Maximum of the random time added for each frame, uniformly distributed. It makes frames overtake each other. */
  readonly jitterMs: number
  /** Probability that a frame is lost. */
  readonly loss: number
  /** Probability that a frame arrives twice. */
  readonly duplicate: number
  /** Probability that a frame is delayed by up to `straggleMs` more, so that many others overtake it. */
  readonly straggle: number
  readonly straggleMs: number
}

export const healthyLink: LinkQuality = {
  delayMs: 0.2,
  jitterMs: 0.2,
  loss: 0,
  duplicate: 0,
  straggle: 0,
  straggleMs: 0,
}

/** What one process sends to another. */
export type Payload =
  | { readonly kind: 'peer'; readonly frame: PeerFrame; readonly batch: number }
  | { readonly kind: 'requests'; readonly requests: readonly Request[] }
  | { readonly kind: 'replies'; readonly replies: readonly Reply[] }
  | { readonly kind: 'host'; readonly frame: Uint8Array }

/** What happened to frames, so that tests can require that faults took effect. */
export interface NetworkCounters {
  delivered: number
  lost: number
  blocked: number
  duplicated: number
  straggled: number
  /** Held back by a clogged link, and delivered afterwards. */
  clogged: number
  /** Dropped because a slow reader had too many waiting. */
  overflowed: number
}

/** Limit for datagrams that wait for a slow reader. Further ones are dropped, as by a sender with full buffers. */
const READER_WAITING_MAX = 256

/** A receiver that reads one frame per interval. */
interface SlowReader {
  readonly everyMs: number
  /** The time at which the reader will have read everything that is in flight to it. */
  freeMs: number
}

/** A frame or a stream that waits for a link to open. */
export interface LinkWaiter {
  readonly from: SimEndpoint
  readonly to: SimEndpoint
  onLinkOpen(): void
}

/**
 * The simulated network: messages arrive late, out of order, twice or never, depending on the quality of the links and
 * on partitions. Frames are passed as objects without copying: nobody may change one after sending it.
 */
export class SimNetwork {
  /** The quality of all links that `setLink` has not overridden. */
  quality: LinkQuality = healthyLink
  /** Observes what is sent on open connections, whether or not it arrives. */
  onSend: ((from: SimEndpoint, to: SimEndpoint, payload: Payload) => void) | null = null
  readonly counters: NetworkCounters = {
    delivered: 0,
    lost: 0,
    blocked: 0,
    duplicated: 0,
    straggled: 0,
    clogged: 0,
    overflowed: 0,
  }
  readonly #scheduler: Scheduler
  readonly #random: SeededRandom
  readonly #trace: Trace
  /** Number of faults that block each direction now, as overlapping partitions end separately. */
  readonly #blocked = new Map<string, number>()
  /** Number of faults that clog each direction now. */
  readonly #clogged = new Map<string, number>()
  readonly #links = new Map<string, LinkQuality>()
  readonly #slow = new Map<SimEndpoint, SlowReader>()
  readonly #waiters = new Set<LinkWaiter>()

  constructor(options: { scheduler: Scheduler; random: SeededRandom; trace: Trace }) {
    this.#scheduler = options.scheduler
    this.#random = options.random
    this.#trace = options.trace
  }

  /** Drops all frames from `from` to `to`. Calls nest: each one needs its own `unblock`. */
  block(from: SimEndpoint, to: SimEndpoint): void {
    increment(this.#blocked, linkKey(from, to))
  }

  unblock(from: SimEndpoint, to: SimEndpoint): void {
    decrement(this.#blocked, linkKey(from, to))
    this.#maybeRelease(linkKey(from, to))
  }

  /** Delays all frames from `from` to `to` until the link is unclogged. Calls nest: each one needs its own `unclog`. */
  clog(from: SimEndpoint, to: SimEndpoint): void {
    increment(this.#clogged, linkKey(from, to))
  }

  unclog(from: SimEndpoint, to: SimEndpoint): void {
    decrement(this.#clogged, linkKey(from, to))
    this.#maybeRelease(linkKey(from, to))
  }

  /** Sets the quality of one direction. Returns a function that resets it, unless it has been changed again. */
  setLink(from: SimEndpoint, to: SimEndpoint, quality: LinkQuality): () => void {
    const link = linkKey(from, to)
    this.#links.set(link, quality)
    return () => {
      if (this.#links.get(link) === quality) this.#links.delete(link)
    }
  }

  /** Makes the endpoint read only one frame every `everyMs` milliseconds. Returns a function that ends the slowdown. */
  slowDown(endpoint: SimEndpoint, everyMs: number): () => void {
    const reader = { everyMs, freeMs: this.#scheduler.nowMs }
    this.#slow.set(endpoint, reader)
    return () => {
      if (this.#slow.get(endpoint) === reader) this.#slow.delete(endpoint)
    }
  }

  /** Ends all faults and resets the quality of all links. */
  healAll(): void {
    this.#links.clear()
    this.#slow.clear()
    const links = [...this.#blocked.keys(), ...this.#clogged.keys()]
    this.#blocked.clear()
    this.#clogged.clear()
    for (const link of links) this.#maybeRelease(link)
  }

  isBlocked(from: SimEndpoint, to: SimEndpoint): boolean {
    return this.#blocked.size > 0 && this.#blocked.has(linkKey(from, to))
  }

  /** Whether the link is neither blocked nor clogged. */
  isOpen(from: SimEndpoint, to: SimEndpoint): boolean {
    return (this.#blocked.size === 0 && this.#clogged.size === 0) || this.#isLinkOpen(linkKey(from, to))
  }

  /**
   * Sends a frame that may be lost, duplicated or reordered. `deliver` is called when it arrives. Set `flushMicrotasks`
   * if delivery may resolve promises.
   */
  datagram(from: SimEndpoint, to: SimEndpoint, deliver: () => void, flushMicrotasks = false): void {
    const { loss, duplicate } = this.#qualityOf(from, to)
    if (this.isBlocked(from, to)) {
      this.counters.blocked++
      return
    }
    if (loss > 0 && this.#random.chance(loss)) {
      this.counters.lost++
      this.#trace.event(this.#scheduler.nowMs, from, 'lost', to)
      return
    }
    if (this.#isFull(to)) {
      this.counters.overflowed++
      return
    }
    this.#arriveLater(from, to, deliver, flushMicrotasks)
    if (duplicate > 0 && this.#random.chance(duplicate)) {
      this.counters.duplicated++
      this.#arriveLater(from, to, deliver, flushMicrotasks)
    }
  }

  /** A random time until a frame is read, in milliseconds. */
  randomDelayMs(from: SimEndpoint, to: SimEndpoint): number {
    const delayMs = this.#randomLatencyMs(from, to)
    const reader = this.#slow.size > 0 ? this.#slow.get(to) : undefined
    if (reader === undefined) return delayMs
    const { nowMs } = this.#scheduler
    reader.freeMs = Math.max(nowMs + delayMs, reader.freeMs) + reader.everyMs
    return reader.freeMs - nowMs
  }

  /** Whether a frame of a reliable stream is lost and must be sent again. */
  randomLoss(from: SimEndpoint, to: SimEndpoint): boolean {
    const { loss } = this.#qualityOf(from, to)
    const lost = loss > 0 && this.#random.chance(loss)
    if (lost) this.counters.lost++
    return lost
  }

  /** Calls `waiter.onLinkOpen` when the link opens. */
  waitForLink(waiter: LinkWaiter): void {
    this.#waiters.add(waiter)
  }

  #qualityOf(from: SimEndpoint, to: SimEndpoint): LinkQuality {
    return this.#links.size === 0 ? this.quality : (this.#links.get(linkKey(from, to)) ?? this.quality)
  }

  #randomLatencyMs(from: SimEndpoint, to: SimEndpoint): number {
    const { delayMs, jitterMs, straggle, straggleMs } = this.#qualityOf(from, to)
    const usual = delayMs + this.#random.next() * jitterMs
    if (straggle === 0 || !this.#random.chance(straggle)) return usual
    this.counters.straggled++
    return usual + this.#random.next() * straggleMs
  }

  #isFull(to: SimEndpoint): boolean {
    const reader = this.#slow.size > 0 ? this.#slow.get(to) : undefined
    return reader !== undefined && reader.freeMs - this.#scheduler.nowMs > READER_WAITING_MAX * reader.everyMs
  }

  #isLinkOpen(link: string): boolean {
    return !this.#blocked.has(link) && !this.#clogged.has(link)
  }

  #maybeRelease(link: string): void {
    if (!this.#isLinkOpen(link)) return
    for (const waiter of [...this.#waiters]) {
      if (linkKey(waiter.from, waiter.to) !== link) continue
      this.#waiters.delete(waiter)
      waiter.onLinkOpen()
    }
  }

  #arriveLater(from: SimEndpoint, to: SimEndpoint, deliver: () => void, flushMicrotasks: boolean): void {
    this.#scheduler.schedule(
      this.randomDelayMs(from, to),
      () => this.#arrive({ from, to, deliver, flushMicrotasks }),
      flushMicrotasks,
    )
  }

  #arrive(frame: { from: SimEndpoint; to: SimEndpoint; deliver: () => void; flushMicrotasks: boolean }): void {
    const { from, to, deliver, flushMicrotasks } = frame
    if (this.isOpen(from, to)) {
      this.counters.delivered++
      deliver()
    } else if (this.isBlocked(from, to)) {
      // A partition also drops frames that were in flight when it began.
      this.counters.blocked++
    } else {
      this.counters.clogged++
      this.waitForLink({ from, to, onLinkOpen: () => this.#arriveLater(from, to, deliver, flushMicrotasks) })
    }
  }
}

function linkKey(from: SimEndpoint, to: SimEndpoint): string {
  return `${from}>${to}`
}

function increment(faults: Map<string, number>, link: string): void {
  faults.set(link, (faults.get(link) ?? 0) + 1)
}

function decrement(faults: Map<string, number>, link: string): void {
  const count = faults.get(link) ?? 0
  if (count > 1) faults.set(link, count - 1)
  else faults.delete(link)
}
