import type { Version } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { ChangesRequest } from '../../../../common/protocol/requests.js'
import type { RecordId, StateStore } from '../../../storage/types.js'
import { matchesDescriptor } from '../../replica/matches-descriptor.js'
import type { Replica } from '../../replica/replica.js'
import { hasChangeLogAbove } from './change-log-reader.js'
import { type ChangePage, pageOf } from './page.js'
import type { ReadAhead } from './read-ahead.js'

export interface ChangeLogPageDeps {
  readonly limits: Limits
  readonly state: Pick<StateStore, 'readChangeLog' | 'readRecordsById'>
}

/**
 * A page, or the reason why there is none. 'outdated' means that the data may have been deleted during the read, and
 * 'compacted' that a requested change is at or below the GC threshold.
 */
export type ChangeLogPageResult = ChangePage | 'corrupt' | 'outdated' | 'compacted'

/**
 * Reads a page of changes from disk, for a watcher that is behind. The change log of the range, or of a range that it
 * was split from, supplies the keys and versions. The MVCC records supply the values. `after` must satisfy
 * `hasChangeLogAbove` and be below the resolved version of the span.
 *
 * A watch must never skip a change. Every replica starts out with all the data above its GC threshold, because
 * snapshots carry it (see `snapshotSlices`). Data can then go missing in two ways:
 *
 * - It is lost to corruption. A link in the change log then leads nowhere, which fails the read.
 * - It is deleted during the read, because the threshold rose, a snapshot replaced the state, or a split took the keys
 *   away. None of these is ever undone, so it is enough to check `isRetained` after reading.
 */
export function readChangeLogPage(
  { state, readAhead }: Pick<ChangeLogPageDeps, 'state'> & { readonly readAhead: ReadAhead },
  { replica, request, after }: { readonly replica: Replica; readonly request: ChangesRequest; readonly after: Version },
  done: (page: ChangeLogPageResult) => void,
): void {
  const { stateEpoch, machine } = replica
  let oldestChange = Number.POSITIVE_INFINITY
  const isCompacted = (): boolean => oldestChange <= machine.bookkeeping.gcThreshold
  const isRetained = (): boolean =>
    replica.stateEpoch === stateEpoch &&
    matchesDescriptor(replica, request) &&
    hasChangeLogAbove(replica, after) &&
    !isCompacted()

  const readRecords = (recordIds: readonly RecordId[], { upTo, bytesMax }: { upTo: Version; bytesMax: number }): void =>
    state.readRecordsById(recordIds, { bytesMax, isRetained }, (records) => {
      if (!isRetained()) return done('outdated')
      if (records === null) return done('corrupt')
      // The byte limit may have stopped the read within a command, whose changes all have the version `unread`. A page
      // holds only whole commands, so drop that command. If it is the first, read it again without a limit.
      const unread = recordIds[records.length]?.version
      if (unread === recordIds[0]!.version) {
        const command = recordIds.filter(({ version }) => version === unread)
        return readRecords(command, { upTo: unread, bytesMax: Number.POSITIVE_INFINITY })
      }
      const completeRecords = records.filter(({ version }) => version !== unread)
      done(pageOf(completeRecords, { upTo: unread === undefined ? upTo : completeRecords.at(-1)!.version, bytesMax }))
    })

  readAhead.list({ replica, span: request, after }, (list) => {
    if (!isRetained()) return done('outdated')
    if (typeof list === 'string') return done(list)
    const { upTo } = list
    const recordIds = list.changes.map(({ key, version }) => ({ storage: replica.storageOf(key), key, version }))
    if (recordIds.length === 0) return done({ changes: [], upTo })
    oldestChange = recordIds[0]!.version
    if (isCompacted()) done('compacted')
    else readRecords(recordIds, { upTo, bytesMax: request.bytesMax })
  })
}
