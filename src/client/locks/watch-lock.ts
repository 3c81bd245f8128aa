import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { decodeLock, type LockRecord } from './claim.js'

const BATCH = { changesMax: 100, bytesMax: 64 * 1024, lingerMs: 0, keysOnly: false }

/** Yields the current record of a lock, and that after each write. Null means that the lock is free. */
export async function* watchLock(core: ClientCore, key: Key, call: CoreCallOptions): AsyncGenerator<LockRecord | null> {
  const request = { start: key, end: `${key}\0` as Key, from: 'snapshot', ...BATCH } as const
  for (;;) {
    let isFirst = true
    try {
      for await (const { changes } of core.changes(request, call)) {
        if (isFirst && changes.length === 0) yield null
        isFirst = false
        for (const { value, ...change } of changes) yield value === null ? null : decodeLock({ ...change, value })
      }
    } catch (error) {
      // The history is gone, but the current holder is all that matters.
      const mayRestart =
        error instanceof HoldfastError && (error.code === 'COMPACTED' || (error.code === 'DATA_LOSS' && !isFirst))
      if (!mayRestart) throw error
    }
  }
}
