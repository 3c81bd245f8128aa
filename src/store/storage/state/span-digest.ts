import type { Key } from '../../../common/base/ids.js'
import { recordDigest } from '../codec/digest.js'
import type { StateStore } from '../types.js'

const PAGE = { reverse: false, limit: 1_000, bytesMax: 1024 * 1024, keysOnly: false }

/**
 * Sums the checksums of the records in a span that are visible at version `at`, modulo 2^32. Replicas compare these
 * sums to detect that their states have diverged. Yields null on corruption. Implements `StateStore.digest`.
 */
export function digestOf(state: Pick<StateStore, 'scan'>, ...[slice, done]: Parameters<StateStore['digest']>): void {
  let sum = 0
  const next = (start: Key): void => {
    state.scan({ ...slice, ...PAGE, span: { start, end: slice.span.end } }, (rows, rest) => {
      if (rows === null) return done(null)
      for (const row of rows) sum = (sum + recordDigest(row)) >>> 0
      if (rest === null) done(sum)
      else next(rest)
    })
  }
  next(slice.span.start)
}
