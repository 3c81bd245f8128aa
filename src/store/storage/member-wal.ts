import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Buggify, Clock, Fatal, Logger } from '../../common/base/ports.js'
import type { DataDirectory } from './data-directory.js'
import type { Files } from './files.js'
import { type NodeIdentity, holdsOnlyCopy, nextIncarnationCounter, withRejoin, withIncarnation, writeIdentity } from './identity.js'
import { WalDataLossError } from './wal/data-loss-error.js'
import { openWal } from './wal/wal.js'
import { rejoinMark } from './rejoin-mark.js'
import type { Wal, NodeRecord } from './types.js'

export interface MemberWalDeps {
  readonly dataDirectory: string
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
  /** A new random token for a directory that starts over. */
  newToken(): string
}

/**
 * Opens the log of a member of a cluster and adds this start to its boot history, durably.
 *
 * The start is written to the log first and then to node.json. So the log's boot counter equals that of node.json or is
 * one higher; any other difference shows that one of the two is outdated or from another directory. If the log was lost
 * or has lost data, votes and acknowledgements may be forgotten, and this node must not use its former replica ids.
 * Then the old data is moved aside, the node starts with an empty log, and the ranges give it new ids.
 *
 * @throws HoldfastError PERMISSION_DENIED if the log belongs to another directory or is newer than node.json: somebody has
 * misplaced files, and the right ones may still exist. The message contains the command for the case that they don't.
 * Also PERMISSION_DENIED if there is no other copy of the lost data; then nothing is moved.
 */
export async function openMemberWal(parts: MemberWalDeps): Promise<{ log: Wal; identity: NodeIdentity }> {
  const found = await openWhole(parts)
  if (typeof found === 'string' && holdsOnlyCopy(parts)) throw nowhereElse(parts, found)
  const { log, identity } = typeof found === 'string' ? await beginAnew(parts, found) : { ...parts, log: found }
  try {
    const node = { ...log.node, directoryToken: identity.token, incarnationCounter: nextIncarnationCounter(identity) }
    await new Promise<void>((resolve) => log.append([{ kind: 'node', ...node }], resolve))
    const booted = withIncarnation(identity, { id: parts.incarnation, batch: log.lastBatch })
    await writeIdentity(parts.files, booted)
    return { log, identity: booted }
  } catch (error) {
    await log.close()
    throw error
  }
}

/** The log, or the reason why it may have lost data. */
async function openWhole(parts: MemberWalDeps): Promise<Wal | string> {
  // Without a log there are no replicas, and an old state store would be taken for theirs.
  if (!parts.identity.hasWal && (await parts.files.list('log')).length === 0) await parts.moveAside(['state'])
  const log = await openLog(parts)
  if (typeof log === 'string') return log
  const forgot = verdictOn(log.node, parts) ?? rangesForgotten(log, parts)
  if (forgot === null) return log
  await log.close()
  if (forgot instanceof HoldfastError) throw forgot
  return forgot
}

async function openLog(parts: MemberWalDeps): Promise<Wal | string> {
  try {
    return await openWal(parts)
  } catch (error) {
    if (error instanceof WalDataLossError) return error.message
    throw error
  }
}

/** Ranges for which the log has lost data get new replica ids, but not if there is no other copy of them. */
function rangesForgotten({ recovered }: Wal, parts: MemberWalDeps): string | null {
  const ranges = [...recovered].flatMap(([range, { hasLostData }]) => (hasLostData ? [range] : []))
  if (ranges.length === 0 || !holdsOnlyCopy(parts)) return null
  return `what it held of range ${ranges.join(', ')} is damaged`
}

/**
 * null: the log belongs to this directory and is up to date. A string: it may have lost data. An error: the operator
 * must decide.
 */
function verdictOn({ directoryToken, incarnationCounter }: NodeRecord, parts: MemberWalDeps): string | HoldfastError | null {
  const { identity } = parts
  const last = nextIncarnationCounter(identity) - 1
  if (directoryToken === '') return identity.hasWal ? 'log/ is empty, but it was not' : null
  if (directoryToken !== identity.token) {
    return misplaced(parts, 'log/ belongs to another data directory than node.json, or was moved aside before')
  }
  if (incarnationCounter > last + 1) {
    return misplaced(parts, `node.json is older than log/: it contains ${last} starts, the log ${incarnationCounter}`)
  }
  return incarnationCounter < last ? `log/ is an older copy: it contains ${incarnationCounter} starts, node.json ${last}` : null
}

function misplaced(parts: MemberWalDeps, what: string): HoldfastError {
  const { dataDirectory } = parts
  const command =
    `, or run \`holdfast node rejoin --data ${dataDirectory}\`: its data is moved aside, and it gets new ` +
    'replicas from the other nodes'
  return new HoldfastError(
    'PERMISSION_DENIED',
    `the data directory ${dataDirectory} has inconsistent contents: ${what}. Restore the original files` +
      (holdsOnlyCopy(parts) ? '. No other node has a copy of its data' : command),
  )
}

function nowhereElse({ dataDirectory, identity }: MemberWalDeps, why: string): HoldfastError {
  return new HoldfastError(
    'PERMISSION_DENIED',
    `node ${identity.node} holds the only replicas of its cluster, and its log has lost acknowledged writes: ${why}. ` +
      'No other node could restore them, so this one does not start. Nothing was moved or deleted: all remaining data is ' +
      `in ${dataDirectory}. Restore the whole directory from a backup`,
  )
}

async function beginAnew(parts: MemberWalDeps, why: string): Promise<{ log: Wal; identity: NodeIdentity }> {
  const { files, logger } = parts
  const aside = await parts.moveAside(['log', 'state'])
  const what =
    'this node may have forgotten votes and acknowledged writes, so it gives up its replicas and gets new ones'
  logger.log('error', `${what}: ${why}`, { aside })
  // The new log counts its batches from 1 again. Without the mark, the other nodes would take it for an outdated copy.
  const identity = withRejoin(parts.identity, {
    token: parts.newToken(),
    mark: rejoinMark(parts.clock.wallMs(), parts.incarnation),
  })
  await writeIdentity(files, identity)
  const log = await openLog(parts)
  if (typeof log === 'string') throw new HoldfastError('INTERNAL', `a new log is damaged: ${log}`)
  return { log, identity }
}
