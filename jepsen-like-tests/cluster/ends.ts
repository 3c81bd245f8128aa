import { closeSync, fstatSync, openSync, readSync } from 'node:fs'

/** Size of the part at the end of a process's output that is searched for its last error. */
const TAIL_BYTES = 64 * 1024

/** How a process ended: with an exit code, or by a signal. */
export interface Ended {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

/** The end of a process that the test did not request, or not in this way. */
export interface OwnEnd {
  /** A description for people. */
  readonly what: string
  /** The reason: the node's last error message with its code in brackets; or the name of a signal that it did not send itself. */
  readonly said: string
  /** Time from performance.now(). */
  readonly atMs: number
}

/** The signal that was sent to the process, and where its log begins. */
export interface EndOptions {
  /** null: none. */
  readonly asked: 'SIGKILL' | 'SIGTERM' | null
  readonly logFile: string
  readonly fromByte: number
}

/** null: the process ended as requested. */
export function ownEnd(ended: Ended, { asked, logFile, fromByte }: EndOptions): OwnEnd | null {
  if (asked === 'SIGKILL' ? ended.signal === asked : asked === 'SIGTERM' && ended.code === 0) return null
  const lines = linesOf(logFile, fromByte)
  // A process that has just started does not handle signals yet, and has printed nothing.
  if (asked === 'SIGTERM' && ended.signal === asked && lines.length === 0) return null
  const how = ended.signal ?? `code ${ended.code}`
  // A node that must not continue kills itself or ends with an exit code. Other signals and aborts were not intended.
  const isChosen = ended.signal === 'SIGKILL' || (ended.code !== null && ended.code > 0 && ended.code < 128)
  const said = isChosen ? (lastError(lines) ?? lines.at(-1) ?? how) : how
  const told = asked === null ? 'ended by itself' : `got ${asked} and did not end cleanly`
  return { what: `${told}: ${how}${said === how ? '' : `: ${said}`}`, said, atMs: performance.now() }
}

/** The message of the last error in these lines of a node's log, with its code in brackets. null: there is none. */
export function lastError(lines: readonly string[]): string | null {
  for (const line of lines.toReversed()) {
    try {
      const { level, msg, code } = JSON.parse(line) as { level?: unknown; msg?: unknown; code?: unknown }
      if (level === 'error' && typeof msg === 'string') return typeof code === 'string' ? `${msg} (${code})` : msg
    } catch {
      // Printed by Node or by a library.
    }
  }
  return null
}

function linesOf(logFile: string, fromByte: number): string[] {
  const file = openSync(logFile, 'r')
  try {
    const { size } = fstatSync(file)
    const from = Math.max(fromByte, size - TAIL_BYTES)
    const bytes = Buffer.alloc(Math.max(0, size - from))
    readSync(file, bytes, 0, bytes.length, from)
    return bytes
      .toString('utf8')
      .split('\n')
      .filter((line) => line.trim() !== '')
  } finally {
    closeSync(file)
  }
}
