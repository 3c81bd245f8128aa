import { HoldfastError } from '../../common/base/errors.js'
import { type IncarnationId, META_RANGE, type RangeId } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Buggify, Clock, Fatal, Logger } from '../../common/base/ports.js'
import { lastIdInBlockOf } from '../../common/base/range-id-blocks.js'
import type { DataDirectory } from './data-directory.js'
import { unlessWalBlocks } from './disk-full.js'
import type { Files } from './files.js'
import {
  holdsOnlyCopy,
  type NodeIdentity,
  nextIncarnationCounter,
  withIncarnation,
  withRejoin,
  writeIdentity,
} from './identity.js'
import { rejoinMark } from './rejoin-mark.js'
import type { NodeRecord, Wal } from './types.js'
import { WalDataLossError } from './wal/data-loss-error.js'
import { openWal } from './wal/wal.js'

// node.json holds the node's identity and lists its incarnations. An incarnation is one run of a node's process, from
// start to exit. Both node.json and the WAL store the directory token, a random id which shows that they belong
// together.

export interface MemberWalDeps {
  readonly dataDir: string
  readonly files: Files
  readonly moveAside: DataDirectory['moveAside']
  readonly identity: NodeIdentity
  /** Whether any other node has ever connected. */
  readonly hasPeers: boolean
  readonly incarnation: IncarnationId
  readonly limits: Limits
  readonly clock: Clock
  readonly logger: Logger
  readonly fatal: Fatal
  readonly buggify?: Buggify
  /** Wait for disk space instead of failing with ENOSPC. The simulator has no supervisor that would retry a start. */
  readonly waitsForSpace?: boolean
  /** Generates a random directory token, for use when the node has to discard its replicas. */
  newToken(): string
}

/**
 * Opens the WAL of a cluster member, checks it against node.json, and durably records the new incarnation in both.
 *
 * The WAL is written first, so its incarnation counter equals that of node.json or is one higher. Any other difference
 * means that one of the two is stale or from another directory. If the WAL is missing or has lost data, the node may
 * have forgotten votes and acknowledgements and must not reuse its replica ids. Its old data is then moved aside, it
 * starts with an empty WAL, and its ranges assign it new replica ids.
 *
 * @throws FAILED_PRECONDITION if the WAL belongs to another directory or is newer than node.json. Files were probably mixed
 * up and the right ones may still exist, so the operator must decide.
 * @throws FAILED_PRECONDITION if the last start was that of a release older than the previous one (decision 0117).
 * @throws FAILED_PRECONDITION if the WAL has lost data of which no other node has a copy. Nothing is moved in that case.
 */
export async function openMemberWal(deps: MemberWalDeps): Promise<{ wal: Wal; identity: NodeIdentity }> {
  const opened = await openVerified(deps)
  if (typeof opened === 'string' && holdsOnlyCopy(deps)) throw onlyCopyLostError(deps, opened)
  const { wal, identity } = typeof opened === 'string' ? await discardAndRejoin(deps, opened) : { ...deps, wal: opened }
  try {
    // A node that has never rejoined has had no earlier WAL.
    const rangeWatermark = rangeWatermarkAtStart(wal, { isFirstWal: identity.rejoins.length === 0 })
    const node = {
      ...wal.node,
      directoryToken: identity.token,
      incarnationCounter: nextIncarnationCounter(identity),
      ...(rangeWatermark !== undefined && { rangeWatermark }),
    }
    const appended = new Promise<void>((resolve) => wal.append([{ kind: 'node', ...node }], resolve))
    await (deps.waitsForSpace ? appended : unlessWalBlocks(wal, appended))
    const updated = withIncarnation(identity, { id: deps.incarnation, batch: wal.lastBatch })
    await writeIdentity(deps.files, updated)
    return { wal, identity: updated }
  } catch (error) {
    await wal.close()
    throw error
  }
}

/**
 * The range watermark to store before the node serves, or undefined if it must allocate one (decision 0013).
 *
 * The merged spans stand in for dropped tombstones. If corruption has destroyed them, the WAL has no trace of some ranges
 * in which this node has voted, so the watermark must cover those too.
 */
export function rangeWatermarkAtStart(
  { node, merges }: Pick<Wal, 'node' | 'merges'>,
  { isFirstWal }: { isFirstWal: boolean },
): RangeId | undefined {
  const watermark = node.rangeWatermark ?? (isFirstWal ? META_RANGE : undefined)
  if (watermark === undefined || merges.spans.length > 0) return watermark
  const raised = Math.max(watermark, merges.highestForgotten) as RangeId
  if (isFirstWal) return raised
  // An earlier WAL may have known any id of a later block.
  return Math.min(raised, lastIdInBlockOf(watermark)) as RangeId
}

/** Resolves to the WAL, or to a string that explains why it may have lost data. */
async function openVerified(deps: MemberWalDeps): Promise<Wal | string> {
  // Without a WAL there are no replicas. Move any old state database away, so that new replicas do not read its
  // records.
  if (!deps.identity.hasWal && (await deps.files.list('wal')).length === 0) await deps.moveAside(['state'])
  const wal = await tryOpenWal(deps)
  if (typeof wal === 'string') return wal
  const problem = checkAgainstIdentity(wal.node, deps) ?? unrecoverableRangeLoss(wal, deps)
  if (problem === null) return wal
  await wal.close()
  if (problem instanceof HoldfastError) throw problem
  return problem
}

async function tryOpenWal(deps: MemberWalDeps): Promise<Wal | string> {
  try {
    return await openWal(deps)
  } catch (error) {
    if (error instanceof WalDataLossError) return error.message
    throw error
  }
}

/**
 * Describes data loss in individual ranges if this node has their only copy. Otherwise returns null, because those
 * ranges will replace the affected replicas.
 */
function unrecoverableRangeLoss({ recovered }: Wal, deps: MemberWalDeps): string | null {
  const ranges = [...recovered].flatMap(([range, { hasLostData }]) => (hasLostData ? [range] : []))
  if (ranges.length === 0 || !holdsOnlyCopy(deps)) return null
  return `its data for range ${ranges.join(', ')} is corrupt`
}

/**
 * Returns null if the WAL belongs to this directory and is up to date, a reason if it may have lost data, or an error
 * if the operator must decide.
 */
function checkAgainstIdentity(
  { directoryToken, incarnationCounter }: NodeRecord,
  deps: MemberWalDeps,
): string | HoldfastError | null {
  const { identity } = deps
  const last = nextIncarnationCounter(identity) - 1
  if (directoryToken === '') return identity.hasWal ? 'wal/ is empty, but node.json says that a WAL was created' : null
  if (directoryToken !== identity.token) {
    return mismatchError(deps, 'wal/ belongs to a different data directory than node.json, or was moved aside earlier')
  }
  if (incarnationCounter > last + 1) {
    return mismatchError(
      deps,
      `node.json is older than wal/: it records ${last} starts, the WAL records ${incarnationCounter}`,
    )
  }
  return incarnationCounter < last
    ? `wal/ is an older copy: it records ${incarnationCounter} starts, node.json records ${last}`
    : null
}

function mismatchError(deps: MemberWalDeps, problem: string): HoldfastError {
  const { dataDir } = deps
  const command =
    `, or run \`holdfast node rejoin --data-dir ${dataDir}\`: its data is moved aside, and it gets new ` +
    'replicas from the other nodes'
  return new HoldfastError(
    'FAILED_PRECONDITION',
    `the data directory ${dataDir} has inconsistent contents: ${problem}. Restore the original files` +
      (holdsOnlyCopy(deps) ? '. No other node has a copy of its data' : command),
  )
}

function onlyCopyLostError({ dataDir, identity }: MemberWalDeps, reason: string): HoldfastError {
  return new HoldfastError(
    'FAILED_PRECONDITION',
    `node ${identity.node} holds the only replicas of its cluster, and its WAL has lost acknowledged writes: ${reason}. ` +
      'No other node could restore them, so this one does not start. Nothing was moved or deleted: all remaining data is ' +
      `in ${dataDir}. Restore the whole directory from a backup`,
  )
}

async function discardAndRejoin(deps: MemberWalDeps, reason: string): Promise<{ wal: Wal; identity: NodeIdentity }> {
  const { files, logger } = deps
  const aside = await deps.moveAside(['wal', 'state'])
  const problem =
    'this node may have forgotten votes and acknowledged writes, so it discards its replicas and gets new ones'
  logger.log('error', `${problem}: ${reason}`, { aside })
  logger.log(
    'warn',
    'if no other node has the data of this one, and its latest wal/ still exists, stop this node. Then put back that ' +
      `wal/, and state/ and node.json from ${aside}/`,
  )
  // The new WAL numbers its batches from 1 again, so peers would mistake it for a stale copy. The rejoin mark tells
  // them that the node has deliberately started over.
  const identity = withRejoin(deps.identity, {
    token: deps.newToken(),
    mark: rejoinMark(deps.clock.wallMs(), deps.incarnation),
  })
  await writeIdentity(files, identity)
  const wal = await tryOpenWal(deps)
  if (typeof wal === 'string') throw new HoldfastError('INTERNAL', `the newly created WAL is corrupt: ${wal}`)
  return { wal, identity }
}
