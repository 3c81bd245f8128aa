import type { Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { contains } from '../../../common/base/span.js'
import type { ChangesRequest } from '../../../common/protocol/requests.js'
import type { RecordId, StateStore } from '../../storage/types.js'
import { isCurrent } from '../is-current.js'
import type { Replica } from '../replica.js'
import { journalAbove } from '../snapshots/plan.js'
import { type ChangePage, pageOf } from './page.js'

export interface JournalParts {
  readonly limits: Limits
  readonly state: Pick<StateStore, 'readChangeLog' | 'readRecordsById'>
}

/** 'outdated': what was read may have been deleted meanwhile. 'collected': a change is not above the floor. */
export type JournalPage = ChangePage | 'damaged' | 'outdated' | 'collected'

/**
 * The journal is kept from the floor on, inclusive. That matters for an idle range: a new token has the version of its
 * last write, however old, and the floor rises to the next version.
 */
export function hasJournalAbove({ machine }: Replica, after: Version): boolean {
  return after + 1 >= machine.bookkeeping.collectionFloor
}

/**
 * Reads a page of changes from disk: their keys and versions from the journal of the range or of one that it was split
 * from, then the records. `after` must satisfy `hasJournalAbove`, and be below the replica's clock.
 *
 * Nothing is skipped: every replica has the journals and all records above its collection floor (snapshots carry them,
 * see `piecesOf`), or the state store knows of the gap and refuses the read. They are deleted only after the floor has
 * risen, the state was replaced, or the keys have left the range. None of that is ever undone, so it is enough to check
 * after reading.
 */
export function readJournalPage(
  { limits, state }: JournalParts,
  { replica, request, after }: { readonly replica: Replica; readonly request: ChangesRequest; readonly after: Version },
  done: (page: JournalPage) => void,
): void {
  const { incarnation, machine } = replica
  let oldestNamed = Number.POSITIVE_INFINITY
  const isCollected = (): boolean => oldestNamed <= machine.bookkeeping.collectionFloor
  const isKept = (): boolean =>
    replica.incarnation === incarnation &&
    isCurrent(replica, request) &&
    hasJournalAbove(replica, after) &&
    !isCollected()

  const readRecords = (names: readonly RecordId[], { upTo, bytesMax }: { upTo: Version; bytesMax: number }): void =>
    state.readRecordsById(names, { bytesMax, isKept }, (records) => {
      if (!isKept()) return done('outdated')
      if (records === null) return done('damaged')
      const unread = names[records.length]?.version
      if (unread === names[0]!.version) {
        const command = names.filter(({ version }) => version === unread)
        return readRecords(command, { upTo: unread, bytesMax: Number.POSITIVE_INFINITY })
      }
      const whole = records.filter(({ version }) => version !== unread)
      done(pageOf(whole, { upTo: unread === undefined ? upTo : whole.at(-1)!.version, bytesMax }))
    })

  const piece = journalAbove(machine.bookkeeping, after)[0]!
  state.readChangeLog({ ...piece, bytesMax: limits.changesJournalBytes }, (journal, more) => {
    if (!isKept()) return done('outdated')
    if (journal === null) return done('damaged')
    if (more) limits.met('changesJournalBytes')
    const upTo = more ? journal.at(-1)!.timestamp : piece.to
    const names = journal
      .flatMap(({ changes }) => changes)
      .filter(({ key, version }) => version > after && contains(request, key))
      .map(({ key, version }) => ({ storage: replica.storageOf(key), key, version }))
    if (names.length === 0) return done({ changes: [], upTo })
    oldestNamed = names[0]!.version
    if (isCollected()) done('collected')
    else readRecords(names, { upTo, bytesMax: request.bytesMax })
  })
}
