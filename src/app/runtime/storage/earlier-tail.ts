import type { Holdfast } from '../../../client/types.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { StoredCommit } from '../../model/entity/log/commit.js'
import type { LogTail } from '../../model/entity/log/log-tail.js'
import { type EntityKey, entityName } from '../../model/entity/rows.js'
import { decode } from '../../model/entity/values/values.js'
import { entityExists, readTail, rowsNewestFirst, trimmedError } from '../base/log.js'

const USE_BACKUP = 'bring it back with `holdfast backup restore-data --entities`'

/**
 * Reads what is needed to restore an entity to an earlier revision: the tail of its log at that revision. Without
 * `revision`, the entity must be deleted, and the revision just before its last deletion is used.
 *
 * @throws HoldfastError `NOT_FOUND` or `COMPACTED` if the log no longer has that revision, or `INVALID_ARGUMENT` if the
 * entity did not exist at it.
 */
export async function readEarlierTail(db: Holdfast, entity: EntityKey, revision: number | undefined): Promise<LogTail> {
  const name = entityName(entity)
  if (revision === undefined && entityExists((await readTail(db, entity)).tail)) {
    const advice = `choose a --revision from \`holdfast entity history ${name}\``
    throw new HoldfastError('INVALID_ARGUMENT', `${name} is not deleted; ${advice}`)
  }
  const upTo = revision ?? (await lastDeletionOf(db, entity)) - 1
  const { tail } = await readTail(db, entity, upTo)
  if (tail === null) throw trimmedError(entity, upTo, USE_BACKUP)
  if (tail.revision === upTo && entityExists(tail)) return tail
  throw invalidArgument('the revision', upTo, `one at which ${name} existed; see \`holdfast entity history ${name}\``)
}

async function lastDeletionOf(db: Holdfast, entity: EntityKey): Promise<number> {
  for await (const { rowType, revision, bytes } of rowsNewestFirst(db, entity))
    if (rowType === 'commit' && decode<StoredCommit>(bytes).deleted) return revision
  throw new HoldfastError('NOT_FOUND', `${entityName(entity)} has no history; if it has ever existed, ${USE_BACKUP}`)
}
