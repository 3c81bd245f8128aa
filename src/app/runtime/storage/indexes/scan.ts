/**
 * Serves the pages of a scan of an index, all at the version of the first. Any host may get the next page, so the
 * caller keeps that version, and sends it back.
 */

import { latestVersionOf, pinVersion } from '../../../../client/scans/at-version.js'
import { explainLostVersion } from '../../../../client/scans/lost-version.js'
import type { Holdfast } from '../../../../client/types.js'
import { invalidArgument } from '../../../../common/base/arguments.js'
import { isCount } from '../../../../common/base/checks.js'
import type { Version } from '../../../../common/base/ids.js'
import type { AnyQuery } from '../../../../common/base/index-keys.js'
import { indexKeys, readinessSpan } from '../../../model/entity/indexes/rows.js'
import { keys } from '../../../model/entity/rows.js'
import type { IndexScanPage, IndexScanStep, IndexView } from '../../base/messages.js'
import { generationKeySpan } from './collections.js'
import { IndexCursors } from './cursor.js'
import { readIndexPage, type StoredIndex, spanOf } from './read.js'

/** Reads the first page of a scan, and chooses the view of the others. */
export async function beginIndexScan(
  db: Holdfast,
  stored: StoredIndex,
  query: AnyQuery,
  at: Version,
): Promise<IndexScanPage> {
  return { ...(await readIndexPage(db, stored, query, at)), view: { at, indexId: stored.index.id } }
}

/** @throws HoldfastError `COMPACTED` if the store no longer has the scan's version. */
export async function continueIndexScan(
  db: Holdfast,
  current: StoredIndex,
  query: AnyQuery,
  { view, renewsPins }: IndexScanStep & { readonly view: IndexView },
): Promise<IndexScanPage> {
  // A rebuild gives the index another id, but the earlier entries remain at the scan's version.
  const stored = { ...current, index: { ...current.index, id: view.indexId } }
  const at = await checkedVersion(db, stored, view)
  if (renewsPins) {
    const unread = new IndexCursors(stored, stored.index).unread(spanOf(stored, query), query)
    const { owner, index } = stored
    await pinVersion(db, [unread, owner ? generationKeySpan({ owner, index }) : readinessSpan(stored, index.id)], at)
  }
  try {
    return { ...(await readIndexPage(db, stored, query, at)), view }
  } catch (error) {
    throw explainLostVersion(error)
  }
}

/**
 * A read at a version moves the clocks of ranges forward to it, so a caller may not invent one. The first page has moved
 * the range of the readiness rows that far.
 */
async function checkedVersion(db: Holdfast, stored: StoredIndex, { at, indexId }: IndexView): Promise<Version> {
  const { owner } = stored
  const latest = () =>
    latestVersionOf(db, { prefix: owner ? keys.shardRecord(owner.shard) : indexKeys.readiness(stored, indexId) })
  if (isCount(at) && isCount(indexId) && at <= (await latest())) return at as Version
  throw invalidArgument('the version of the scan', at, 'that of its first page')
}
