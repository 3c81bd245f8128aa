import { canBeOptions } from './arguments.js'
import { type Logger, type LogLevel, silentLogger } from './ports.js'

/**
 * The type of every `logger` option. `console`, pino and winston loggers can be passed as they are.
 *
 * Each method receives the message and then, if there are any, structured fields. A pino logger is detected and called
 * with the fields first, and with an Error in the field `err` instead of `error`, as pino expects.
 */
export interface LeveledLogger {
  /** Logs details that help with debugging. */
  debug(message: string, fields?: object): void
  /** Logs normal events, including the audit log. */
  info(message: string, fields?: object): void
  /** Logs problems that Holdfast can work around. */
  warn(message: string, fields?: object): void
  /** Logs failures that need attention. */
  error(message: string, fields?: object): void
}

/** A documented symbol that every pino logger and child logger has. */
const PINO = Symbol.for('pino.serializers')

/** Adapts a user's `logger` option to the internal port. Without a logger, nothing is logged. */
export function fromLeveledLogger(logger: LeveledLogger | undefined): Logger {
  if (logger === undefined) return silentLogger
  const isPino = PINO in logger
  const target = logger as Record<LogLevel, (...args: unknown[]) => void>
  return {
    log(level, message, fields = {}) {
      const { error, ...others } = fields
      if (isPino) target[level](error instanceof Error ? { ...others, err: error } : fields, message)
      else if (Object.keys(fields).length === 0) target[level](message)
      else target[level](message, fields)
    },
  }
}

/** Adapts an internal logger so that it can be passed as a `logger` option. */
export function toLeveledLogger(logger: Logger): LeveledLogger {
  const method =
    (level: LogLevel) =>
    (message: string, ...rest: unknown[]) =>
      logger.log(level, message, fieldsOf(rest))
  return { debug: method('debug'), info: method('info'), warn: method('warn'), error: method('error') }
}

/** Turns `console.log`-style arguments into log fields. It rejects none, because logging must not fail a handler. */
function fieldsOf(args: readonly unknown[]): Record<string, unknown> {
  const [first] = args
  const fields = first instanceof Error ? { error: first } : first
  const hasFields = canBeOptions(fields)
  const values = args.slice(hasFields ? 1 : 0).filter((value) => value !== undefined)
  return { ...(hasFields && fields), ...(values.length > 0 && { values }) }
}
