import { parseDuration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type Key, NO_VERSION, type Version } from '../../common/base/ids.js'
import { maxVersion, versionMs } from '../../common/base/version.js'
import { bytesOfRows, isOverdue, type Row } from '../../common/protocol/rows.js'
import type { ReadStamp } from '../calls/call.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { advancing } from './ranges.js'

type GetOptions = CoreCallOptions & { readonly hold?: (bytes: number) => void }

/** Makes each reply say when its keys last changed. */
const STAMPED = { reserve: null, omitValues: false } as const

/**
 * Gets keys as of one version: that of the last change to any of them (decision 0069).
 *
 * A reply shows that its keys have not changed between that change and the reply's own version. So only the replies of
 * ranges whose clocks were below it must be read again. The replies decide this, and not the routes, which may be stale.
 */
export async function getAtOneMoment(
  core: ClientCore,
  keys: readonly Key[],
  call: GetOptions,
): Promise<readonly (Row | null)[]> {
  if (keys.length < 2) return core.get(keys, call)
  const startMs = core.clock.monotonicMs()
  const replies: { readonly version: Version; readonly keys: readonly Key[] }[] = []
  let at = NO_VERSION
  const onStamp = ({ version, newest }: ReadStamp, answered: readonly Key[]): void => {
    replies.push({ version, keys: answered })
    at = maxVersion(at, newest)
  }
  const rows = await core.get(keys, { ...call, transaction: STAMPED, onStamp })
  const behind = replies.filter(({ version }) => version < at)
  if (behind.length === 0) return rows

  const outdated = new Set(behind.flatMap((reply) => reply.keys))
  const indexes = [...keys.keys()].filter((index) => outdated.has(keys[index]!))
  const toReplace = (replaced: readonly (Row | null)[]): GetOptions => {
    const elapsedMs = core.clock.monotonicMs() - startMs
    const timeout = call.timeout === undefined ? undefined : Math.max(1, parseDuration(call.timeout) - elapsedMs)
    return { ...call, timeout, hold: holdGrowth(call.hold, bytesOfRows(replaced)) }
  }
  const repeated = indexes.map((index) => keys[index]!)
  let newer: readonly (Row | null)[]
  try {
    newer = await core.get(repeated, { ...advancing(toReplace(indexes.map((index) => rows[index]!))), at })
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'COMPACTED') throw error
    // The last change may be older than the retention, and the first round has not pinned it.
    return getAtOneMoment(core, keys, toReplace(rows))
  }
  const result = [...rows]
  for (const [position, row] of newer.entries())
    result[indexes[position]!] = row !== null && isOverdue(row, versionMs(at)) ? null : row
  return result
}

/** Rows that replace others count only as far as they are larger. */
function holdGrowth(hold: GetOptions['hold'], replacedBytes: number): (bytes: number) => void {
  let creditBytes = replacedBytes
  return (bytes) => {
    if (bytes > creditBytes) hold?.(bytes - creditBytes)
    creditBytes = Math.max(0, creditBytes - bytes)
  }
}
