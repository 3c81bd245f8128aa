import { AUDIT } from '../access/audit.js'
import { BoundedMap } from '../base/bounded.js'
import type { NodeId } from '../base/ids.js'
import type { Clock, Logger, LogLevel } from '../base/ports.js'

/** Number of similar messages that are logged per window. The rest are only counted. */
const BURST = 10
const WINDOW_MS = 10_000
const WINDOWS_MAX = 512

type Fields = Readonly<Record<string, unknown>>

/** Counts similar messages during one period of `WINDOW_MS`. `message` is the first of them. */
interface RateWindow {
  readonly level: LogLevel
  readonly message: string
  windowEndsMs: number
  count: number
  suppressed: number
}

/**
 * A logger that adds the node's id to every message, and rate-limits similar messages. Audit records are never dropped.
 */
export class NodeLogger implements Logger {
  readonly #sink: Logger
  readonly #node: () => NodeId | null
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #windows = new BoundedMap<string, RateWindow>(WINDOWS_MAX)
  /** The windows with dropped messages whose number has not been logged yet. */
  readonly #suppressing = new Set<RateWindow>()

  /** `node` returns null until the node has an id. */
  constructor(sink: Logger, node: () => NodeId | null, clock: Pick<Clock, 'monotonicMs'>) {
    this.#sink = sink
    this.#node = node
    this.#clock = clock
  }

  log(level: LogLevel, message: string, fields?: Fields): void {
    if (message === AUDIT) return this.#write(level, message, fields)
    const nowMs = this.#clock.monotonicMs()
    this.#logSuppressed(nowMs)
    const window = this.#windowOf(level, message, nowMs)
    window.count++
    if (window.count <= BURST) return this.#write(level, message, fields)
    window.suppressed++
    this.#suppressing.add(window)
  }

  /** Logs the numbers of suppressed messages. Call it before the process ends. */
  flush(): void {
    this.#logSuppressed(Number.POSITIVE_INFINITY)
  }

  #logSuppressed(nowMs: number): void {
    for (const window of this.#suppressing) {
      if (nowMs < window.windowEndsMs) continue
      this.#suppressing.delete(window)
      const { level, message, suppressed } = window
      window.suppressed = 0
      this.#write(level, `${suppressed} more like: ${message}`, { suppressed })
    }
  }

  /** Returns the current window of a message. Messages that differ only in decimal or hexadecimal numbers share one. */
  #windowOf(level: LogLevel, message: string, nowMs: number): RateWindow {
    const shape = `${level} ${message.replaceAll(/[0-9a-f]*\d[0-9a-f]*/g, '#')}`
    const known = this.#windows.get(shape)
    if (known !== undefined && nowMs < known.windowEndsMs) return known
    const window = { level, message, windowEndsMs: nowMs + WINDOW_MS, count: 0, suppressed: 0 }
    // Reinserting keeps the map ordered by expiry, so the oldest window is the one evicted.
    this.#windows.delete(shape)
    this.#windows.set(shape, window)
    return window
  }

  #write(level: LogLevel, message: string, fields: Fields = {}): void {
    const node = this.#node()
    this.#sink.log(level, message, node === null ? fields : { node, ...fields })
  }
}
