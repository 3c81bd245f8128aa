import type { Version } from '../../../../common/base/ids.js'
import type { ChangeLogRecord } from '../../../kv/types.js'
import type { StateStore } from '../../../storage/types.js'
import { findMissingRecord, reportMissingRecord } from '../../base/state/change-log-links.js'
import { changeLogAbove } from '../../base/state/slices.js'
import type { Replica } from '../../replica/replica.js'

/** All change log records after a requested version, up to `upTo`. */
export interface ChangeLogSection {
  readonly records: readonly ChangeLogRecord[]
  readonly upTo: Version
  /** The range's digest when the read began. Each record has the digest before it. */
  readonly latestDigest: number
  /** Whether the size limit ended the section. */
  readonly isFull: boolean
}

/**
 * Whether the replica can still list every change after version `after`. A range's change log lists, for each applied
 * Raft entry, the keys that it wrote and the outcomes of its requests.
 *
 * The log is retained from the GC threshold on, inclusive, hence the `+ 1`. That matters for an idle range. If its last
 * write has version 100, the threshold eventually rises to 101, yet a new watch still starts after 100.
 */
export function hasChangeLogAbove({ machine }: Replica, after: Version): boolean {
  return after + 1 >= machine.bookkeeping.gcThreshold
}

/**
 * Reads the next records of a range's change log, or of the ranges that it was split from. Yields 'outdated' if they may
 * have been deleted during the read.
 *
 * Each record links to the previous one, and the range's metadata to the last, so a record cannot vanish unnoticed. A
 * broken link is reported to the state store as corruption, which starts a repair.
 */
export function readChangeLogSection(
  state: Pick<StateStore, 'readChangeLog'>,
  { replica, after, bytesMax }: { replica: Replica; after: Version; bytesMax: number },
  done: (section: ChangeLogSection | 'corrupt' | 'outdated') => void,
): void {
  const { stateEpoch } = replica
  const { bookkeeping } = replica.machine
  const slices = changeLogAbove(bookkeeping, after)
  const isRetained = () => replica.stateEpoch === stateEpoch && hasChangeLogAbove(replica, after)

  const reportMissing = (timestamp: Version): void =>
    reportMissingRecord(state, { slices, timestamp, isRetained }, () => done(isRetained() ? 'corrupt' : 'outdated'))
  const readSlice = (index: number): void =>
    state.readChangeLog({ ...slices[index]!, bytesMax }, (records, isFull) => {
      if (!isRetained()) return done('outdated')
      if (records === null) return done('corrupt')
      const isEnd = !isFull && index === slices.length - 1
      if (records.length === 0 && !isEnd) return readSlice(index + 1)
      const missing = findMissingRecord(records, { after, lastLogged: isEnd ? bookkeeping.lastLogged : null })
      if (missing !== undefined) return reportMissing(missing)
      const upTo = isEnd ? bookkeeping.clock : records.at(-1)!.timestamp
      done({ records, upTo, latestDigest: bookkeeping.digest, isFull })
    })
  if (slices.length === 0) done('outdated')
  else readSlice(0)
}
