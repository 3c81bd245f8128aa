import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { idOf } from './backup/layers.js'
import type { Tally } from './backup/parts.js'
import type { Repository } from './backup/repository.js'
import { planRestore, type RestorePlan, restoreReplicas } from './backup/restore.js'
import { withRepository } from './backup/stores/open.js'
import type { BootstrapConfig } from '../common/base/acceptor.js'
import { type ExpectedType, expectArgument, expectOptions, invalidArgument } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'
import type { ClusterId, NodeId } from '../common/base/ids.js'
import { limits } from '../common/base/limits.js'
import { REPLICAS_MAX } from '../common/base/placement.js'
import type { Logger } from '../common/base/ports.js'
import { versionMs } from '../common/base/version.js'
import { writeShutdownMarker } from '../store/storage/shutdown-marker.js'
import { restoreDataDirectory } from '../store/storage/data-directory.js'
import { isDiskFull } from '../store/storage/disk-full.js'
import type { Files } from '../store/storage/files.js'
import { newIdentity, writeIdentity } from '../store/storage/identity.js'
import { openStateDb } from '../store/storage/leveldb/open.js'
import { openWal } from '../store/storage/wal/wal.js'
import { formatAddress, parseDialled } from '../common/process/addresses.js'
import { BIRTH_BYTES_MAX, drawBirth } from './birth.js'
import { checkClusterName } from './fork.js'
import { killingFatal, newToken, realClock } from './real-ports.js'

export interface RestoreOptions {
  /** Where `holdfast backup create` has written: a folder, or `s3://bucket/prefix`. */
  readonly location: string
  /** Empty, or created. */
  readonly dataDirectory: string
  /** Peer addresses of all nodes of the new cluster. */
  readonly peers: readonly string[]
  /** This node's place in `peers`, from 1. Needed if there are several. */
  readonly node?: number | undefined
  /** Of the new cluster; another one for each restore. 1 to 100 characters. Needed if there are several nodes. */
  readonly name?: string | undefined
  /** Of each range. Default: 3, or the number of nodes if there are fewer. */
  readonly replicas?: number | undefined
  /** A time or a version that the backup covers. Default: the newest. */
  readonly at?: Date | number | undefined
}

export interface Restored {
  readonly node: number
  /** Ids of the new cluster and of the original. */
  readonly cluster: string
  readonly from: string
  /** The moment that was restored, and its time in milliseconds since the epoch. */
  readonly version: number
  readonly atMs: number
  /** What this node has: its rows, and the bytes of their keys and values. */
  readonly rows: number
  readonly bytes: number
}

const expected = {
  location: 'a string',
  dataDirectory: 'a string',
  peers: 'an array of strings',
  node: 'a positive integer or undefined',
  name: 'a string or undefined',
  replicas: 'a positive integer or undefined',
} satisfies Readonly<Record<Exclude<keyof RestoreOptions, 'at'>, ExpectedType>>

/** A failed fsync ends the process, as in a node. */
const logger: Logger = { log: (level, message) => void (level === 'error' && console.error(message)) }

/** Of a descriptor, besides its keys. */
const DESCRIPTOR_BYTES = 64 + 32 * REPLICAS_MAX

/**
 * Makes the data directory of one node of a new cluster from a backup, and reads it back to verify it. Do that for each
 * node, with the same options but for `node` and `dataDirectory`, and start them. After a failure no node starts on the
 * directory; repeat the call.
 *
 * @throws HoldfastError INVALID_ARGUMENT, also if the moment is not covered or the directory is not empty; DATA_LOSS if
 * the backup is damaged; DISK_FULL; PERMISSION_DENIED or UNAVAILABLE for the location.
 */
export async function restoreNode(options: RestoreOptions): Promise<Restored> {
  expectArgument('the options', options, 'an object')
  const { at, ...others } = options
  expectOptions(others, expected)
  const peers = options.peers.map((address) => formatAddress(parseDialled('peers', address)))
  if (peers.length === 0 || new Set(peers).size < peers.length)
    throw invalidArgument('peers', options.peers, 'one or more addresses, each once')
  const { node, name } =
    peers.length === 1 ? { ...options, node: options.node ?? 1, name: options.name ?? newToken() } : options
  if (node === undefined || node > peers.length)
    throw invalidArgument('node', node, `this node's place among the peers, from 1 to ${peers.length}`)
  if (name === undefined) throw invalidArgument('name', name, 'a name for the new cluster, the same on all its nodes')
  checkClusterName(name)
  const number = at instanceof Date ? at.getTime() : at === undefined ? 0 : at
  if (!Number.isSafeInteger(number) || number < 0) throw invalidArgument('at', at, 'a Date or a version')
  const point = at === undefined ? null : at instanceof Date ? { ms: at.getTime() } : { version: at }
  const { dataDirectory, location } = options
  // The directory is marked first: else a node that is started after a failure would wait for `init`, as a new one.
  return restoreDataDirectory(dataDirectory, (files) =>
    withRepository(location, async (repository) => {
      const plan = await planRestore(repository, point)
      const birth = birthOf(plan, { peers, name, replicas: options.replicas ?? null })
      const { rows, bytes } = await fill({ repository, plan, birth, files, dataDirectory, node: node as NodeId })
      const { version, steps } = plan
      const clusters = { cluster: birth.cluster, from: steps[0]!.layer.cluster }
      return { node, ...clusters, version, atMs: versionMs(version), rows, bytes }
    }),
  ).catch((error: Error) => {
    if (!isDiskFull(error)) throw error
    throw new HoldfastError('DISK_FULL', `no space is left for ${dataDirectory}: make room, and repeat the restore`)
  })
}

/** The id follows from all that decides what the nodes have: those that were restored differently refuse each other. */
function birthOf(
  { version, steps, picture }: RestorePlan,
  given: { peers: readonly string[]; name: string; replicas: number | null },
): BootstrapConfig {
  const hash = (...parts: unknown[]) => createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 32)
  const cluster = hash(
    given,
    version,
    steps.map(({ layer }) => idOf(layer)),
  ) as ClusterId
  // Each node tells the others its address for clients when they connect.
  const members = given.peers.map((peerAddress) => ({
    peerAddress,
    clientAddress: peerAddress,
    pid: 0,
    token: hash(cluster, peerAddress),
  }))
  let splitAt = picture.ranges.slice(1).map(({ start }) => start)
  // Ranges that are joined here split again by their size.
  while (splitAt.reduce((sum, key) => sum + DESCRIPTOR_BYTES + 2 * key.length, 4 * DESCRIPTOR_BYTES) > BIRTH_BYTES_MAX)
    splitAt = splitAt.filter((_, at) => at % 2 === 1)
  const birth = drawBirth(cluster, members, { replicas: given.replicas, splitAt })
  // The data may not fit on the first nodes.
  const ranges = birth.ranges.map((range, at) => ({
    ...range,
    replicas: range.replicas.map((replica) => ({
      ...replica,
      node: birth.nodes[(replica.node - 1 + at) % members.length]!.node,
    })),
  }))
  return { ...birth, ranges }
}

interface Filling {
  readonly repository: Repository
  readonly plan: RestorePlan
  readonly birth: BootstrapConfig
  readonly files: Files
  readonly dataDirectory: string
  readonly node: NodeId
}

async function fill({
  repository,
  plan,
  birth: { cluster, ...bootstrap },
  files,
  dataDirectory,
  node,
}: Filling): Promise<Tally> {
  const { token: directoryToken } = bootstrap.tokens[node - 1]!
  const log = await openWal({ files, limits, clock: realClock, logger, fatal: killingFatal(logger) })
  const { db } = await openStateDb(join(dataDirectory, 'state'), {
    directoryToken,
    marker: 0,
    verifyAll: false,
    isBulk: true,
    nextStorage: log.node.nextStorage,
  }).catch(async (error: unknown) => {
    await log.close()
    throw error
  })
  const target = { node, ranges: bootstrap.ranges, disk: directoryToken, log, db, limits }
  const held = await restoreReplicas(repository, plan, target).finally(() => Promise.all([db.close(), log.close()]))
  await writeIdentity(files, { ...newIdentity(directoryToken), cluster, node, bootstrap, hasWal: true })
  await writeShutdownMarker(files)
  return held
}
