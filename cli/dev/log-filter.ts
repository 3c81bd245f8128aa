import type { LogLine } from '../../src/platform/deploy/logs.js'

const STACKS_MAX = 1_000
const FRAMES = /(?:\n +at .*)+$/
/** Node.js writes these to stderr, so they look like errors. Their port is not the one to attach to. */
const INSPECTOR_NOTICE =
  /^(Debugger (listening|ending) on ws:|Debugger attached\.$|For help, see: https:\/\/nodejs\.org)/

/** Keeps the terminal of `holdfast dev` readable. `holdfast logs` still has everything. */
export class LogFilter {
  readonly #stacks = new Set<string>()

  /** Shows each stack trace once for each host. Returns null for a line that is not shown at all. */
  apply(line: LogLine): LogLine | null {
    if (INSPECTOR_NOTICE.test(line.text)) return null
    const frames = FRAMES.exec(line.text)
    if (frames === null) return line
    const key = line.host + frames[0]
    if (this.#stacks.has(key)) return { ...line, text: line.text.slice(0, frames.index) }
    if (this.#stacks.size >= STACKS_MAX) this.#stacks.clear()
    this.#stacks.add(key)
    return line
  }
}
