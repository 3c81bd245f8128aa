import type { Logger, LogLevel } from '../../../src/common/base/ports.js'

/** Counts the nodes' log messages by their text up to the first colon. Messages of level 'debug' are ignored. */
export class LogCounters implements Logger {
  readonly #counts = new Map<string, number>()

  get counts(): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1)))
  }

  log(level: LogLevel, message: string): void {
    if (level === 'debug') return
    const name = message.split(':', 1)[0]!
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1)
  }
}
