import { randomBytes } from 'node:crypto'
import type { IncarnationId, ClusterId } from '../common/base/ids.js'
import type { Clock, Fatal, Logger, Random } from '../common/base/ports.js'
import { endProcess } from '../common/process/end-process.js'

export const realClock: Clock = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  setTimer(delayMs, action) {
    const timer = setTimeout(action, delayMs)
    return () => clearTimeout(timer)
  },
  defer: (action) => void setImmediate(action),
}

export const realRandom: Random = { next: () => Math.random() }

/**
 * Logs the reason and kills the process, since for example after a failed fsync its memory no longer matches the disk.
 */
export function killingFatal(logger: Logger): Fatal {
  return (reason, cause) => {
    logger.log('error', `fatal: ${reason}`, { cause: cause instanceof Error ? (cause.stack ?? cause.message) : cause })
    endProcess()
  }
}

/** A random safe integer that identifies one start of a node. */
export function newBootId(): IncarnationId {
  return (randomBytes(6).readUIntBE(0, 6) + 1) as IncarnationId
}

export function newClusterId(): ClusterId {
  return randomBytes(16).toString('hex') as ClusterId
}

export function newToken(): string {
  return randomBytes(16).toString('hex')
}
