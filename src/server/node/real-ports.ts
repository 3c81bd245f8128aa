import { randomBytes } from 'node:crypto'
import type { ClusterId, IncarnationId } from '../../common/base/ids.js'
import type { Fatal, Logger } from '../../common/base/ports.js'
import { killProcess } from '../../common/process/kill-process.js'

export { realClock, realRandom } from '../../client/real-ports.js'

/**
 * The default handler of fatal errors, which logs the reason and kills the process. After a failed fsync, for example,
 * memory no longer matches the disk, so it is not safe to continue.
 */
export function killOnFatal(logger: Logger): Fatal {
  return (reason, cause) => {
    logger.log('error', `fatal: ${reason}`, { cause: cause instanceof Error ? (cause.stack ?? cause.message) : cause })
    killProcess()
  }
}

/** A random safe integer that identifies one start of a node. */
export function newIncarnationId(): IncarnationId {
  return (randomBytes(6).readUIntBE(0, 6) + 1) as IncarnationId
}

export function newClusterId(): ClusterId {
  return randomBytes(16).toString('hex') as ClusterId
}

/** A random token that identifies one data directory. */
export function newToken(): string {
  return randomBytes(16).toString('hex')
}
