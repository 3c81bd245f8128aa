import type { Key, StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { SpanCondition } from '../../../common/protocol/conditions.js'
import type { SpanVerdict } from '../../kv/types.js'
import type { StateStore } from '../../storage/types.js'

const CONCURRENT_SCANS_MAX = 8

interface SpanSource {
  readonly state: Pick<StateStore, 'scan'>
  readonly limits: Limits
  /** The version of the last applied entry. */
  readonly at: Version
  storageOf(key: Key): StorageId
  /** False once the state has been replaced or invalidated. The checks then stop without a result. */
  isCurrent(): boolean
}

/**
 * Evaluates the span conditions of the next entry. Only live rows count, because replicas garbage-collect tombstones at
 * different times. That suffices: an insert or update leaves a newer row, and otherwise a delete lowers the count.
 */
export function checkSpans(
  source: SpanSource,
  conditions: readonly SpanCondition[],
  done: (verdicts: ReadonlyMap<SpanCondition, SpanVerdict>) => void,
): void {
  const verdicts = new Map<SpanCondition, SpanVerdict>()
  let [started, finished] = [0, 0]
  let isStarting = false
  const startScans = (): void => {
    // Avoid recursion: a scan of data that is known to be corrupt fails synchronously.
    if (isStarting) return
    isStarting = true
    while (started < conditions.length && started - finished < CONCURRENT_SCANS_MAX) {
      const condition = conditions[started++]!
      checkSpan(source, condition, (verdict) => {
        verdicts.set(condition, verdict)
        finished++
        if (finished === conditions.length) done(verdicts)
        else startScans()
      })
    }
    isStarting = false
  }
  startScans()
}

function checkSpan(source: SpanSource, condition: SpanCondition, done: (verdict: SpanVerdict) => void): void {
  const { state, limits, at } = source
  const { key: start, end, count, since } = condition
  const size = { limit: Math.min(count + 1, limits.scanRowsMax), bytesMax: limits.scanBytesMax }
  const page = { storage: source.storageOf(start), span: { start, end }, at, reverse: false, keysOnly: true, ...size }
  state.scan(page, (rows, next) => {
    if (!source.isCurrent()) return
    if (rows === null) return done('corrupt')
    if (rows.length > count || rows.some(({ version }) => version > since)) return done('changed')
    if (next === null) return done(rows.length === count ? 'unchanged' : 'changed')
    checkSpan(source, { ...condition, key: next, count: count - rows.length }, done)
  })
}
