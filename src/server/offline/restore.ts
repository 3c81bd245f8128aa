import { createHash } from 'node:crypto'
import { join } from 'node:path'
import type { BootstrapConfig } from '../../common/base/acceptor.js'
import { type ExpectedType, expectArgument, expectOptions, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { ClusterId, NodeId } from '../../common/base/ids.js'
import { limits } from '../../common/base/limits.js'
import { REPLICAS_MAX } from '../../common/base/placement.js'
import type { Logger } from '../../common/base/ports.js'
import { RANGE_VERSION } from '../../common/base/range-version.js'
import { formatAddress, parseDialAddress } from '../../common/process/addresses.js'
import { restoreDataDirectory } from '../../store/storage/data-directory.js'
import { isDiskFull } from '../../store/storage/disk-full.js'
import type { Files } from '../../store/storage/files.js'
import { newIdentity, writeIdentity } from '../../store/storage/identity.js'
import { openStateDb } from '../../store/storage/leveldb/open.js'
import { writeShutdownMarker } from '../../store/storage/shutdown-marker.js'
import { openWal } from '../../store/storage/wal/wal.js'
import { backupId } from '../backup/catalog.js'
import type { RecordSummary } from '../backup/chunks.js'
import type { BackupRepository } from '../backup/repository.js'
import { planRestore, type RestorePlan, restoreReplicas } from '../backup/restore.js'
import { expectKeyForRestore, withRepository } from '../backup/stores/open.js'
import { BOOTSTRAP_BYTES_MAX, createBootstrapConfig } from '../membership/bootstrap-config.js'
import { killOnFatal, newToken, realClock } from '../node/real-ports.js'
import { checkClusterName } from './fork.js'

/** Options of `restoreNode`. */
export interface RestoreOptions {
  /** The location of the backups: a folder, or `s3://bucket/prefix`. S3 requires the package `@aws-sdk/client-s3`. */
  readonly location: string
  /**
   * The path of the file from `holdfast backup create-key`. With it, only backups that were written with this key are
   * accepted. Pass `'none'` for unencrypted backups, of which nobody can tell whether they were edited. Without either, the
   * restore fails.
   */
  readonly backupKey?: string | undefined
  /** The data directory to create. It must be empty or not exist. */
  readonly dataDir: string
  /** The peer addresses (host:port) of all nodes of the new cluster. */
  readonly peers: readonly string[]
  /** This node's position in `peers`, starting at 1. Required if there are several nodes. */
  readonly node?: number | undefined
  /**
   * Name of the new cluster, 1 to 100 characters. Use the same name for all of its nodes, and a different one for each
   * restore. Required if there are several nodes.
   */
  readonly name?: string | undefined
  /**
   * Replicas per range.
   *
   * @defaultValue 3, which a smaller cluster reaches as nodes join
   */
  readonly replicas?: number | undefined
  /**
   * The point in time to restore, as a date or a version. The backups must cover it.
   *
   * @defaultValue the latest restorable point
   */
  readonly at?: Date | number | undefined
}

/** The result of `restoreNode`. */
export interface RestoreResult {
  /** The node's id in the new cluster. */
  readonly node: number
  /** Id of the new cluster. */
  readonly cluster: string
  /** Id of the cluster that was backed up. */
  readonly from: string
  /** The version as of which the data was restored. */
  readonly version: number
  /** The time of `version`, in milliseconds since the Unix epoch. */
  readonly timestamp: number
  /** Number of rows restored on this node. */
  readonly rows: number
  /** Total size of the keys and values of those rows. */
  readonly bytes: number
}

const OPTION_TYPES = {
  location: 'a string',
  backupKey: 'a string or undefined',
  dataDir: 'a string',
  peers: 'an array of strings',
  node: 'a positive integer or undefined',
  name: 'a string or undefined',
  replicas: 'a positive integer or undefined',
} satisfies Readonly<Record<Exclude<keyof RestoreOptions, 'at'>, ExpectedType>>

/** Prints only errors. As in a running node, a failed fsync kills the process, and the reason must be visible. */
const logger: Logger = { log: (level, message) => void (level === 'error' && console.error(message)) }

/** Upper bound on the size of a range descriptor, excluding its keys. */
const DESCRIPTOR_BYTES = 64 + 32 * REPLICAS_MAX

/**
 * Creates the data directory of one node of a new cluster from a backup, and verifies it by reading it back, like
 * `holdfast backup restore`. Call it once per node, with the same options except for `node` and `dataDir`, and then
 * start the nodes. If the call fails, no node can start on the directory until it has been repeated successfully.
 *
 * @throws HoldfastError INVALID_ARGUMENT if an option is invalid; NOT_FOUND if no backup covers `at`;
 * FAILED_PRECONDITION if the backups have an unsupported format or do not match `backupKey`, or the directory is not
 * empty; DATA_LOSS if a backup is corrupt or fails authentication; DISK_FULL; PERMISSION_DENIED or UNAVAILABLE if the
 * location cannot be read.
 */
export async function restoreNode(options: RestoreOptions): Promise<RestoreResult> {
  expectArgument('the options', options, 'an object')
  const { at, ...others } = options
  expectOptions(others, OPTION_TYPES)
  const peers = options.peers.map((address) => formatAddress(parseDialAddress('peers', address)))
  if (peers.length === 0 || new Set(peers).size < peers.length)
    throw invalidArgument('peers', options.peers, 'one or more distinct addresses')
  // A single node needs to agree with no other node, so its position and the cluster's name have defaults.
  const { node, name } =
    peers.length === 1 ? { ...options, node: options.node ?? 1, name: options.name ?? newToken() } : options
  if (node === undefined || node > peers.length)
    throw invalidArgument('node', node, `this node's position in peers, from 1 to ${peers.length}`)
  if (name === undefined) throw invalidArgument('name', name, 'a name for the new cluster, the same on all its nodes')
  checkClusterName(name)
  const number = at instanceof Date ? at.getTime() : at === undefined ? 0 : at
  if (!Number.isSafeInteger(number) || number < 0) throw invalidArgument('at', at, 'a Date or a version')
  const point = at === undefined ? null : at instanceof Date ? { ms: at.getTime() } : { version: at }
  const { dataDir, location } = options
  // Mark the directory as restoring before reading the backup. Otherwise a failure would leave it empty, and a node
  // started on it would wait for `init` like a new one.
  return restoreDataDirectory(dataDir, (files) =>
    withRepository(location, options, async (repository) => {
      const plan = await planRestore(repository, point)
      expectKeyForRestore(options)
      const config = restoredBootstrapConfig(plan, { peers, name, replicas: options.replicas ?? null })
      const { rows, bytes } = await writeDataDirectory({
        repository,
        plan,
        config,
        files,
        dataDir,
        node: node as NodeId,
      })
      const { version, steps } = plan
      const clusters = { cluster: config.cluster, from: steps[0]!.backup.cluster }
      return { node, ...clusters, version, timestamp: plan.timeMs, rows, bytes }
    }),
  ).catch((error: Error) => {
    if (!isDiskFull(error)) throw error
    throw new HoldfastError('DISK_FULL', `no space is left for ${dataDir}: free some space and repeat the restore`)
  })
}

/**
 * Derives the bootstrap config of the restored cluster, without coordination between the nodes. The cluster id is a
 * hash of everything that determines their data, so nodes that were restored differently reject each other.
 */
function restoredBootstrapConfig(
  { version, steps, snapshot }: RestorePlan,
  options: { peers: readonly string[]; name: string; replicas: number | null },
): BootstrapConfig {
  const hash = (...parts: unknown[]) => createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 32)
  const cluster = hash(
    options,
    version,
    steps.map(({ backup }) => backupId(backup)),
  ) as ClusterId
  // The client addresses are placeholders. Each node announces its real one when it connects to its peers.
  const members = options.peers.map((peerAddress) => ({
    peerAddress,
    clientAddress: peerAddress,
    pid: 0,
    rangeVersion: RANGE_VERSION,
    token: hash(cluster, peerAddress),
  }))
  let splitAt = snapshot.ranges.slice(1).map(({ start }) => start)
  // Drop every second split key until the config fits. The merged ranges will split again by size. Each key counts
  // twice, as the end of one range and the start of the next.
  while (
    splitAt.reduce((sum, key) => sum + DESCRIPTOR_BYTES + 2 * key.length, 4 * DESCRIPTOR_BYTES) > BOOTSTRAP_BYTES_MAX
  )
    splitAt = splitAt.filter((_, index) => index % 2 === 1)
  const config = createBootstrapConfig(cluster, members, { replicas: options.replicas, splitAt })
  // Spread the replicas round-robin over all nodes, because the data may not fit on the first few.
  const ranges = config.ranges.map((range, index) => ({
    ...range,
    replicas: range.replicas.map((replica) => ({
      ...replica,
      node: config.nodes[(replica.node - 1 + index) % members.length]!.node,
    })),
  }))
  return { ...config, ranges }
}

interface NodeRestore {
  readonly repository: BackupRepository
  readonly plan: RestorePlan
  readonly config: BootstrapConfig
  readonly files: Files
  readonly dataDir: string
  readonly node: NodeId
}

async function writeDataDirectory({
  repository,
  plan,
  config: { cluster, ...bootstrap },
  files,
  dataDir,
  node,
}: NodeRestore): Promise<RecordSummary> {
  const { token: directoryToken } = bootstrap.tokens[node - 1]!
  const wal = await openWal({ files, limits, clock: realClock, logger, fatal: killOnFatal(logger) })
  const { db } = await openStateDb(join(dataDir, 'state'), {
    directoryToken,
    marker: 0,
    verifyAll: false,
    isBulk: true,
    nextStorage: wal.node.nextStorage,
  }).catch(async (error: unknown) => {
    await wal.close()
    throw error
  })
  const target = { node, ranges: bootstrap.ranges, directoryToken, wal, db, limits }
  const summary = await restoreReplicas(repository, plan, target).finally(() => Promise.all([db.close(), wal.close()]))
  await writeIdentity(files, { ...newIdentity(directoryToken), cluster, node, bootstrap, hasWal: true })
  await writeShutdownMarker(files)
  return summary
}
