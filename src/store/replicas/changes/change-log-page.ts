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

/** 'outdated': what was read may have been deleted meanwhile. 'collected': a change is not above the floor. */
export type ChangeLogPageResult = ChangePage | 'damaged' | 'outdated' | 'collected'

/**
 * The journal is kept from the floor on, inclusive. That matters for an idle range: a new token has the version of its
 * last write, however old, and the floor rises to the next version.
 */
export function hasChangeLogAbove({ machine }: Replica, after: Version): boolean {
  return after + 1 >= machine.bookkeeping.collectionFloor
}

/**
 * Reads a page of changes from disk: their keys and versions from the journal of the range or of one that it was split
 * from, then the records. `after` must satisfy `hasChangeLogAbove`, and be below the replica's clock.
 *
 * Nothing is skipped: every replica has the journals and all records above its collection floor (snapshots carry them,
 * see `piecesOf`), or the state store knows of the gap and refuses the read. They are deleted only after the floor has
 * risen, the state was replaced, or the keys have left the range. None of that is ever undone, so it is enough to check
 * after reading.
 */
export function readChangeLogPage(
  { limits, state }: ChangeLogPageDeps,
  { replica, request, after }: { readonly replica: Replica; readonly request: ChangesRequest; readonly after: Version },
  done: (page: ChangeLogPageResult) => void,
): void {
  const { stateEpoch, machine } = replica
  let oldestChange = Number.POSITIVE_INFINITY
  const isCompacted = (): boolean => oldestChange <= machine.bookkeeping.collectionFloor
  const isRetained = (): boolean =>
    replica.stateEpoch === stateEpoch &&
    matchesDescriptor(replica, request) &&
    hasChangeLogAbove(replica, after) &&
    !isCompacted()

  const readRecords = (names: readonly RecordId[], { upTo, bytesMax }: { upTo: Version; bytesMax: number }): void =>
    state.readRecordsById(names, { bytesMax, isRetained }, (records) => {
      if (!isRetained()) return done('outdated')
      if (records === null) return done('damaged')
      const unread = names[records.length]?.version
      if (unread === names[0]!.version) {
        const command = names.filter(({ version }) => version === unread)
        return readRecords(command, { upTo: unread, bytesMax: Number.POSITIVE_INFINITY })
      }
      const completeRecords = records.filter(({ version }) => version !== unread)
      done(pageOf(completeRecords, { upTo: unread === undefined ? upTo : completeRecords.at(-1)!.version, bytesMax }))
    })

  const piece = changeLogAbove(machine.bookkeeping, after)[0]!
  state.readChangeLog({ ...piece, bytesMax: limits.changesLogReadBytes }, (changeLog, more) => {
    if (!isRetained()) return done('outdated')
    if (changeLog === null) return done('damaged')
    if (more) limits.hit('changesLogReadBytes')
    const upTo = more ? changeLog.at(-1)!.timestamp : piece.to
    const names = changeLog
      .flatMap(({ changes }) => changes)
      .filter(({ key, version }) => version > after && contains(request, key))
      .map(({ key, version }) => ({ storage: replica.storageOf(key), key, version }))
    if (names.length === 0) return done({ changes: [], upTo })
    oldestChange = names[0]!.version
    if (isCompacted()) done('collected')
    else readRecords(names, { upTo, bytesMax: request.bytesMax })
  })
}
