import type { HoldfastError } from '../common/base/errors.js'
import { processWide } from '../common/base/process-wide.js'
import type { AuthMethod } from '../common/protocol/auth.js'
import type { CallBody } from './calls/call.js'

interface SdkObservers {
  onTableDefined?(name: string): void
  /** Returns the error with which to refuse a call, or null. It applies to the clients that connect after it was set. */
  checkCall?: (body: CallBody) => HoldfastError | null
  /** The same for the calls of `db.auth`. */
  checkAuthCall?: (method: AuthMethod) => HoldfastError | null
}

/** Lets the process of a deployed app check which permissions its code needs, also through clients of its own. */
export const sdkObservers = processWide<SdkObservers>('sdkObservers', {})
