import { closeSync, fstatSync, openSync, readSync } from 'node:fs'

/** How much of the end of a log is searched for the last error. */
const TAIL_BYTES = 64 * 1024

/** How a process exited: with an exit code, or by a signal. */
export interface ExitStatus {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

/** An exit that the test did not request, or an unclean exit after SIGTERM. */
export interface UnexpectedExit {
  readonly description: string
  /** The node's last error message with its code in parentheses, or the signal or exit code if the process crashed. */
  readonly reason: string
  /** Time from performance.now(). */
  readonly atMs: number
}

export interface ExitContext {
  /** The signal that the test sent to the process, if any. */
  readonly sentSignal: 'SIGKILL' | 'SIGTERM' | null
  readonly logFile: string
  /** The offset in the log file at which this process's output begins. */
  readonly fromByte: number
}

/** Describes an unexpected exit. Returns null if the process exited as the test requested. */
export function unexpectedExit(
  exitStatus: ExitStatus,
  { sentSignal, logFile, fromByte }: ExitContext,
): UnexpectedExit | null {
  if (sentSignal === 'SIGKILL' ? exitStatus.signal === sentSignal : sentSignal === 'SIGTERM' && exitStatus.code === 0)
    return null
  const lines = readLogTail(logFile, fromByte)
  // A process that has just started does not handle signals yet, and has printed nothing.
  if (sentSignal === 'SIGTERM' && exitStatus.signal === sentSignal && lines.length === 0) return null
  const status = exitStatus.signal ?? `code ${exitStatus.code}`
  // After a fatal error a node logs it, then sends itself SIGKILL or exits with a non-zero code. Any other exit is a
  // crash, which an earlier error in the log must not excuse.
  const isDeliberate =
    exitStatus.signal === 'SIGKILL' || (exitStatus.code !== null && exitStatus.code > 0 && exitStatus.code < 128)
  const reason = isDeliberate ? (lastError(lines) ?? lines.at(-1) ?? status) : status
  const summary = sentSignal === null ? 'exited unexpectedly' : `did not exit cleanly after ${sentSignal}`
  return {
    description: `${summary}: ${status}${reason === status ? '' : `: ${reason}`}`,
    reason,
    atMs: performance.now(),
  }
}

/** Returns the message of the last error in these log lines, with its code in parentheses, or null if there is none. */
export function lastError(lines: readonly string[]): string | null {
  for (const line of lines.toReversed()) {
    try {
      const { level, msg, code } = JSON.parse(line) as { level?: unknown; msg?: unknown; code?: unknown }
      if (level === 'error' && typeof msg === 'string') return typeof code === 'string' ? `${msg} (${code})` : msg
    } catch {
      // The line is not JSON, so Node.js or a library printed it.
    }
  }
  return null
}

function readLogTail(logFile: string, fromByte: number): string[] {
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
