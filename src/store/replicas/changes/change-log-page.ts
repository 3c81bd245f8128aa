import type { Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { contains } from '../../../common/base/span.js'
import type { ChangesRequest } from '../../../common/protocol/requests.js'
import type { RecordId, StateStore } from '../../storage/types.js'
import { matchesDescriptor } from '../matches-descriptor.js'
import type { Replica } from '../replica.js'
import { changeLogAbove } from '../snapshots/plan.js'
import { type ChangePage, pageOf } from './page.js'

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
 * Whether the change log is complete above `after`. It is retained from the GC threshold on, inclusive. That matters
 * for an idle range: a new cursor has the version of the last write, however old, and the threshold rises to the
 * version just after it.
 */
export function hasChangeLogAbove({ machine }: Replica, after: Version): boolean {
  return after + 1 >= machine.bookkeeping.gcThreshold
}

/**
 * Reads a page of changes from disk. The change log of the range, or of an ancestor, supplies the keys and versions,
 * and the MVCC records supply the values. `after` must satisfy `hasChangeLogAbove` and be below the replica's clock.
 *
 * No change is skipped. Every replica has the change logs and all records above its GC threshold (snapshots carry them,
 * see `snapshotSlices`), or else the state store knows of the gap and fails the read. That data is deleted only after
 * the threshold has risen, the state was replaced, or the keys have left the range. None of these is ever undone, so it
 * is enough to check them after reading.
 */
export function readChangeLogPage(
  { limits, state }: ChangeLogPageDeps,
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

  const readRecords = (names: readonly RecordId[], { upTo, bytesMax }: { upTo: Version; bytesMax: number }): void =>
    state.readRecordsById(names, { bytesMax, isRetained }, (records) => {
      if (!isRetained()) return done('outdated')
      if (records === null) return done('corrupt')
      const unread = names[records.length]?.version
      if (unread === names[0]!.version) {
        const command = names.filter(({ version }) => version === unread)
        return readRecords(command, { upTo: unread, bytesMax: Number.POSITIVE_INFINITY })
      }
      const completeRecords = records.filter(({ version }) => version !== unread)
      done(pageOf(completeRecords, { upTo: unread === undefined ? upTo : completeRecords.at(-1)!.version, bytesMax }))
    })

  const slice = changeLogAbove(machine.bookkeeping, after)[0]!
  state.readChangeLog({ ...slice, bytesMax: limits.changesLogReadBytes }, (changeLog, more) => {
    if (!isRetained()) return done('outdated')
    if (changeLog === null) return done('corrupt')
    if (more) limits.hit('changesLogReadBytes')
    const upTo = more ? changeLog.at(-1)!.timestamp : slice.to
    const names = changeLog
      .flatMap(({ changes }) => changes)
      .filter(({ key, version }) => version > after && contains(request, key))
      .map(({ key, version }) => ({ storage: replica.storageOf(key), key, version }))
    if (names.length === 0) return done({ changes: [], upTo })
    oldestChange = names[0]!.version
    if (isCompacted()) done('compacted')
    else readRecords(names, { upTo, bytesMax: request.bytesMax })
  })
}
