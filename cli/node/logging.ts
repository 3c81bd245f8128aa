import pino from 'pino'
import { AUDIT } from '../../src/common/access/audit.js'
import type { Logger, LogLevel } from '../../src/common/base/ports.js'
import { APP_OUTPUT } from '../../src/platform/deploy/logs.js'
import { type DroppedLines, LogOutput } from './log-output.js'

export interface ProcessLogger extends Logger {
  /** Writes what is still in memory, as far as possible. Call it before the process ends. */
  flush(): void
}

/**
 * Logs one JSON object per line to standard output, without blocking the event loop: if the reader stalls, the node
 * continues, and lines beyond a limit are dropped.
 */
export function processLogger(level: LogLevel, { writesErrorsAtOnce = true } = {}): ProcessLogger {
  const reportDropped = ({ lines, reason }: DroppedLines) =>
    logger.warn({ lines }, `${lines} lines of the log were dropped: ${reason}`)
  const output = new LogOutput(reportDropped)
  const options: pino.LoggerOptions = {
    level,
    base: null,
    timestamp: pino.stdTimeFunctions.isoTime,
    serializers: { error: pino.stdSerializers.err },
    formatters: { level: (label) => ({ level: label }) },
  }
  const logger = pino(options, output)
  // Errors are written synchronously, because the process may be killed right after them.
  const urgent = writesErrorsAtOnce ? pino(options, { write: (line) => output.writeNow(line) }) : logger
  const audit = logger.child({}, { level: 'info' })
  // An app that prints a lot must not displace the lines of its runner, which include audit records.
  const apps = pino({ ...options, level: 'debug' }, { write: (line) => output.writeLowPriority(line) })
  return {
    log(at, message, fields) {
      if (message === APP_OUTPUT) return apps[at](fields ?? {}, message)
      const to = at === 'error' ? urgent : message === AUDIT ? audit : logger
      to[at](fields ?? {}, message)
    },
    flush: () => output.flush(),
  }
}
