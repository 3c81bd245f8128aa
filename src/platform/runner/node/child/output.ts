import { format } from 'node:util'
import { currentHandlerScope } from '../../../../app/process/async-context.js'
import type { LogLevel } from '../../../../common/base/ports.js'
import { DROPPED_PREFIX, type OutputRecord, RECORD_SEPARATOR, TEXT_LENGTH_MAX } from '../protocol.js'

/** Node.js buffers output without limit while the pipe is full. */
const BUFFERED_BYTES_MAX = 256 * 1024

let dropped = 0

/** Writes one entry of the app's log, with the run and task that caused it. Never blocks. */
export function writeRecord(level: LogLevel, text: string): void {
  const { stdout } = process
  if (stdout.writableLength > BUFFERED_BYTES_MAX) {
    dropped++
    if (dropped === 1) stdout.once('drain', reportDropped)
    return
  }
  // The runner truncates the text again after it has masked secrets, one of which may straddle that limit.
  const kept = text.slice(0, 2 * TEXT_LENGTH_MAX)
  const record: OutputRecord = { level, text: kept, ...currentHandlerScope()?.logFields }
  stdout.write(`${RECORD_SEPARATOR}${JSON.stringify(record)}\n`)
}

function reportDropped(): void {
  process.stdout.write(`\n${DROPPED_PREFIX}${dropped}\n`)
  dropped = 0
}

/** Sends the output of `console` through `writeRecord`. Its other methods, such as `table`, call these five. */
export function captureConsole(): void {
  const levels = { debug: 'debug', log: 'info', info: 'info', warn: 'warn', error: 'error' } as const
  for (const [method, level] of Object.entries(levels)) {
    console[method as keyof typeof levels] = (...args) => writeRecord(level, format(...args))
  }
}
