import { type AppLimits, appLimits } from '../../../src/app/model/entity/limits.js'
import { type LimitValues, limits } from '../../../src/common/base/limits.js'

const KiB = 1024

/**
 * Shrinks the caches and retention periods of this process. With the defaults they take up to hours to fill, and look
 * like a leak until then.
 */
export function shrinkLimits(): void {
  Object.assign(limits, {
    sessionRetentionMs: 20_000,
    historyRetentionMs: 20_000,
    readPinMs: 5_000,
    digestIntervalMs: 10_000,
    recentChangesBytesMax: 256 * KiB,
    emptySpansMax: 64,
  } satisfies Partial<LimitValues>)
  Object.assign(appLimits, {
    activationsMax: 500,
    idleMs: 5_000,
    timerIndexPeriodMs: 5_000,
    idFilterBytesMax: 64 * KiB,
  } satisfies Partial<AppLimits>)
}
