import type { Trace } from '../trace.js'
import type { SeededRandom } from './random.js'
import type { Scheduler } from './scheduler.js'

/** The name of a machine in the simulated network, such as 'node 1' or 'client 2'. */
export type Place = string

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
  refused: number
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
export interface Held {
  readonly from: Place
  readonly to: Place
  released(): void
}

/**
 * The simulated network: messages arrive late, out of order, twice or never, depending on the quality of the links and
 * on partitions. Frames are passed as objects without copying: nobody may change one after sending it.
 */
export class SimNetwork {
  /** The quality of all links that `setLink` has not overridden. */
  quality: LinkQuality = healthyLink
  readonly counters: NetworkCounters = {
    delivered: 0,
    lost: 0,
    blocked: 0,
    duplicated: 0,
    straggled: 0,
    clogged: 0,
    refused: 0,
  }
  readonly #scheduler: Scheduler
  readonly #random: SeededRandom
  readonly #trace: Trace
  /** Number of faults that block each direction now, as overlapping partitions end separately. */
  readonly #blocked = new Map<string, number>()
  /** Number of faults that clog each direction now. */
  readonly #clogged = new Map<string, number>()
  readonly #links = new Map<string, LinkQuality>()
  readonly #slow = new Map<Place, SlowReader>()
  readonly #holding = new Set<Held>()

  constructor(options: { scheduler: Scheduler; random: SeededRandom; trace: Trace }) {
    this.#scheduler = options.scheduler
    this.#random = options.random
    this.#trace = options.trace
  }

  /** Nothing passes from `from` to `to` until `unblock` was called as often as this. */
  block(from: Place, to: Place): void {
    raise(this.#blocked, wayOf(from, to))
  }

  unblock(from: Place, to: Place): void {
    lower(this.#blocked, wayOf(from, to))
    this.#maybeRelease(wayOf(from, to))
  }

  /** Messages from `from` to `to` are held back until `unclog` was called as often as this, and are then delivered. */
  clog(from: Place, to: Place): void {
    raise(this.#clogged, wayOf(from, to))
  }

  unclog(from: Place, to: Place): void {
    lower(this.#clogged, wayOf(from, to))
    this.#maybeRelease(wayOf(from, to))
  }

  /** Sets the quality of one direction. Returns a function that resets it, unless it has been changed again. */
  setLink(from: Place, to: Place, quality: LinkQuality): () => void {
    const way = wayOf(from, to)
    this.#links.set(way, quality)
    return () => {
      if (this.#links.get(way) === quality) this.#links.delete(way)
    }
  }

  /** Makes the endpoint read only one frame every `everyMs` milliseconds. Returns a function that ends the slowdown. */
  slowDown(place: Place, everyMs: number): () => void {
    const reader = { everyMs, freeMs: this.#scheduler.nowMs }
    this.#slow.set(place, reader)
    return () => {
      if (this.#slow.get(place) === reader) this.#slow.delete(place)
    }
  }

  /** Ends all faults and resets the quality of all links. */
  healAll(): void {
    this.#links.clear()
    this.#slow.clear()
    const ways = [...this.#blocked.keys(), ...this.#clogged.keys()]
    this.#blocked.clear()
    this.#clogged.clear()
    for (const way of ways) this.#maybeRelease(way)
  }

  isBlocked(from: Place, to: Place): boolean {
    return this.#blocked.size > 0 && this.#blocked.has(wayOf(from, to))
  }

  /** Whether the link is neither blocked nor clogged. */
  isOpen(from: Place, to: Place): boolean {
    return (this.#blocked.size === 0 && this.#clogged.size === 0) || this.#isOpenWay(wayOf(from, to))
  }

  /**
   * Sends a frame that may be lost, duplicated or reordered. `deliver` is called when it arrives. Set `flushMicrotasks`
   * if delivery may resolve promises.
   */
  datagram(from: Place, to: Place, deliver: () => void, settles = false): void {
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
      this.counters.refused++
      return
    }
    this.#arriveLater(from, to, deliver, settles)
    if (duplicate > 0 && this.#random.chance(duplicate)) {
      this.counters.duplicated++
      this.#arriveLater(from, to, deliver, settles)
    }
  }

  /** A random time until a frame is read, in milliseconds. */
  drawDelayMs(from: Place, to: Place): number {
    const delayMs = this.#drawWayMs(from, to)
    const reader = this.#slow.size > 0 ? this.#slow.get(to) : undefined
    if (reader === undefined) return delayMs
    const { nowMs } = this.#scheduler
    reader.freeMs = Math.max(nowMs + delayMs, reader.freeMs) + reader.everyMs
    return reader.freeMs - nowMs
  }

  /** Whether a frame of a reliable stream is lost and must be sent again. */
  drawLoss(from: Place, to: Place): boolean {
    const { loss } = this.#qualityOf(from, to)
    const lost = loss > 0 && this.#random.chance(loss)
    if (lost) this.counters.lost++
    return lost
  }

  /** Calls `waiter.onLinkOpen` when the link opens. */
  hold(held: Held): void {
    this.#holding.add(held)
  }

  #qualityOf(from: Place, to: Place): LinkQuality {
    return this.#links.size === 0 ? this.quality : (this.#links.get(wayOf(from, to)) ?? this.quality)
  }

  #drawWayMs(from: Place, to: Place): number {
    const { delayMs, jitterMs, straggle, straggleMs } = this.#qualityOf(from, to)
    const usual = delayMs + this.#random.next() * jitterMs
    if (straggle === 0 || !this.#random.chance(straggle)) return usual
    this.counters.straggled++
    return usual + this.#random.next() * straggleMs
  }

  #isFull(to: Place): boolean {
    const reader = this.#slow.size > 0 ? this.#slow.get(to) : undefined
    return reader !== undefined && reader.freeMs - this.#scheduler.nowMs > READER_WAITING_MAX * reader.everyMs
  }

  #isOpenWay(way: string): boolean {
    return !this.#blocked.has(way) && !this.#clogged.has(way)
  }

  #maybeRelease(way: string): void {
    if (!this.#isOpenWay(way)) return
    for (const held of [...this.#holding]) {
      if (wayOf(held.from, held.to) !== way) continue
      this.#holding.delete(held)
      held.released()
    }
  }

  #arriveLater(from: Place, to: Place, deliver: () => void, settles: boolean): void {
    this.#scheduler.schedule(this.drawDelayMs(from, to), () => this.#arrive({ from, to, deliver, settles }), settles)
  }

  #arrive(frame: { from: Place; to: Place; deliver: () => void; settles: boolean }): void {
    const { from, to, deliver, settles } = frame
    if (this.isOpen(from, to)) {
      this.counters.delivered++
      deliver()
    } else if (this.isBlocked(from, to)) {
      // A partition also drops frames that were in flight when it began.
      this.counters.blocked++
    } else {
      this.counters.clogged++
      this.hold({ from, to, released: () => this.#arriveLater(from, to, deliver, settles) })
    }
  }
}

function wayOf(from: Place, to: Place): string {
  return `${from}>${to}`
}

function raise(faults: Map<string, number>, way: string): void {
  faults.set(way, (faults.get(way) ?? 0) + 1)
}

function lower(faults: Map<string, number>, way: string): void {
  const count = faults.get(way) ?? 0
  if (count > 1) faults.set(way, count - 1)
  else faults.delete(way)
}
