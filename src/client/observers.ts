import { processWide } from '../common/base/process-wide.js'
import type { CallBody } from './calls/call.js'

interface SdkObservers {
  onTableDefined?(name: string): void
  /** Sees the calls of the clients that connect after it was set. */
  onCall?: (body: CallBody) => void
}

/** Lets the process of a deployed app find out which keys its code needs, also through clients of its own. */
export const sdkObservers = processWide<SdkObservers>('sdkObservers', {})
