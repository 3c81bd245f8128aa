import type { RangeId, Version } from '../../../../common/base/ids.js'
import { NO_VERSION } from '../../../../common/base/ids.js'
import { maxVersion } from '../../../../common/base/version.js'
import { neededChangeLogs } from '../../../kv/lineage.js'
import type { Wal } from '../../../storage/types.js'

/** What the WAL implies about the contents of the state store. */
export interface KnownState {
  /** The highest version of any entry: no record can have a higher one. */
  readonly newestVersion: Version
  /**
   * The ranges whose change logs (the per-entry lists of written keys and request outcomes) local replicas may need.
   * They include the ranges that those replicas were split from.
   */
  readonly changeLogs: readonly RangeId[]
  /** Whether every replica has an intact state. */
  readonly isComplete: boolean
}

/**
 * Derives from the recovered WAL what the state store (LevelDB) should contain, for its integrity checks at startup.
 */
export function knownState({ recovered }: Pick<Wal, 'recovered'>): KnownState {
  const ranges = [...recovered.values()]
  const checkpoints = ranges.flatMap(({ checkpoint }) => checkpoint ?? [])
  const times = [...ranges.map((range) => range.lastTimestamp), ...checkpoints.map((each) => each.bookkeeping.clock)]
  return {
    newestVersion: times.reduce(maxVersion, NO_VERSION),
    changeLogs: [...new Set(checkpoints.flatMap(({ bookkeeping }) => neededChangeLogs(bookkeeping)))],
    isComplete: checkpoints.every(({ storages, isInvalidated }) => storages.length > 0 && !isInvalidated),
  }
}
