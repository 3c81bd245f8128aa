import { join } from 'node:path'
import type { NodeInfo } from '../../common/base/descriptor.js'
import type { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import { OverloadDetector } from '../../common/base/overload.js'
import type { Clock, Fatal, Logger, Metrics } from '../../common/base/ports.js'
import { RANGE_VERSION } from '../../common/base/range-version.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import { packageVersion } from '../../common/process/package.js'
import type { NodeSecurity } from '../../common/protocol/status.js'
import type { NodeSite, PeerRegistry } from '../../store/replicas/base/ports.js'
import { Store } from '../../store/replicas/loop/store.js'
import { knownState } from '../../store/replicas/node/state/known-state.js'
import { replicaCodec } from '../../store/storage/codec/replica-codec.js'
import { type DataDirectory, watchIdentityFiles } from '../../store/storage/data-directory.js'
import { unlessWalBlocks } from '../../store/storage/disk-full.js'
import { DiskMonitor } from '../../store/storage/disk-monitor.js'
import type { RealFiles } from '../../store/storage/files-node.js'
import { incarnationHistoryOf, type NodeIdentity } from '../../store/storage/identity.js'
import type { LevelDb } from '../../store/storage/leveldb/database.js'
import { openStateDb } from '../../store/storage/leveldb/open.js'
import { LostFilesMonitor } from '../../store/storage/lost-files.js'
import { openMemberWal } from '../../store/storage/member-wal.js'
import { openPurgeRecord } from '../../store/storage/purge-record.js'
import { storageSizes } from '../../store/storage/sizing.js'
import { openStateStore } from '../../store/storage/state/state-store.js'
import { GrpcPeers } from '../peers/peers.js'
import { newToken, realClock, realRandom } from './real-ports.js'

export interface OpenNodeOptions {
  readonly dataDir: string
  readonly files: RealFiles
  /** Moves unusable files into a subdirectory, where an operator can still inspect them. */
  readonly moveAside: DataDirectory['moveAside']
  /** Identity of a node that belongs to a cluster. */
  readonly identity: NodeIdentity
  readonly self: NodeInfo
  /** The node's locality and disk capacity, which the allocator uses to place replicas. */
  readonly site: NodeSite
  /** See `NodeOptions.diskReserveBytes`. */
  readonly reserveBytes: number
  readonly security: NodeSecurity
  /** The random id of this run of the node's process. */
  readonly incarnation: IncarnationId
  /** Returns the last known incarnation of another node. */
  readonly lastIncarnationOf: (node: NodeId) => IncarnationId | null
  readonly dialer: Dialer
  /** The durable record of the other nodes that this node has seen. */
  readonly peerRegistry: PeerRegistry
  /** If true, the previous process did not shut down cleanly, and all LevelDB tables are verified before use. */
  readonly wasUnclean: boolean
  readonly limits: Limits
  /** The memory for all caches together. */
  readonly cacheBytes: number
  /** The store's clock, instrumented by `LoopMonitor`. */
  readonly clock: Clock
  readonly logger: Logger
  readonly metrics: Metrics
  readonly fatal: Fatal
  /** Called when a peer rejects this node because it may have forgotten votes or acknowledged writes. */
  readonly onRejected: (error: HoldfastError) => void
}

/** The components that exist only once a node belongs to a cluster. */
export interface OpenNode {
  readonly store: Store
  readonly peers: GrpcPeers
  readonly db: Pick<LevelDb, 'compactionStats'>
  readonly cacheBytes: number
  close(): Promise<void>
}

/**
 * Opens the WAL, the state store and the peer connections of a cluster member, and starts its `Store` on top of them.
 * The simulator assembles the same components over simulated ports.
 */
export async function openNode(options: OpenNodeOptions): Promise<OpenNode> {
  const { self, incarnation, lastIncarnationOf, limits, clock, logger, metrics, fatal, onRejected } = options
  const hasPeers = options.peerRegistry.hasKnownPeers
  const { wal, identity } = await openMemberWal({ ...options, hasPeers, clock: realClock, newToken })
  const findLostIdentityFiles = await watchIdentityFiles(options.files).catch(async (error: unknown) => {
    await wal.close()
    throw error
  })
  // Tell the state database what the WAL expects it to contain, so that it can detect lost data.
  const known = knownState(wal)
  const overload = new OverloadDetector(realClock, limits, metrics)
  const { cacheBytes, site } = options
  const sizes = storageSizes({
    cacheBytes,
    node: self.node,
    capacityBytes: site.capacityBytes,
    splitBytes: limits.splitBytes,
  })
  const { db, health } = await openStateDb(join(options.dataDir, 'state'), {
    directoryToken: wal.node.directoryToken,
    marker: wal.node.stateMarker,
    verifyAll: options.wasUnclean,
    nextStorage: wal.node.nextStorage,
    ...known,
    sizes,
    metrics,
    backoff: overload,
    logger,
  }).catch(async (error: unknown) => {
    await wal.close()
    throw error
  })
  if (health.kind !== 'intact') {
    const reason = health.kind === 'lost' ? health.reason : health.corruption.reason
    logger.log('error', `the state is ${health.kind}: ${reason}`)
  }
  const purgeRecord = await openPurgeRecord(options.files)
  const state = openStateStore({
    db,
    limits: { ...limits, latestCacheBytes: sizes.latestCacheBytes },
    newestVersion: known.newestVersion,
    clock: realClock,
    backoff: overload,
    onCorruption: (corruption) => store.reportCorruption(corruption),
    fatal,
    logger,
  })
  const cluster = identity.cluster!
  const peerIdentity = {
    cluster,
    node: self.node,
    incarnation,
    info: self,
    history: incarnationHistoryOf(identity),
    rangeVersion: RANGE_VERSION,
  }
  const lastBatch = () => wal.lastBatch
  const peers = new GrpcPeers({
    identity: peerIdentity,
    lastBatch,
    lastIncarnationOf,
    dialer: options.dialer,
    clock: realClock,
    logger,
    random: realRandom,
    onRejected,
  })
  const bootstrap = identity.bootstrap ?? { nodes: [], ranges: [] }
  const fileMonitor = new LostFilesMonitor({
    find: async () => [
      ...(await findLostIdentityFiles()),
      ...(await options.files.findLostWalFiles()),
      ...(await db.findLostFiles()).map((name) => `state/${name}`),
    ],
    logger,
  })
  options.files.onLostFiles = (paths) => fileMonitor.onFound(paths)
  const store: Store = new Store({
    lostFiles: () => fileMonitor.lostFiles,
    limits,
    stateVerdict: health,
    cluster,
    self,
    site,
    disk: new DiskMonitor({
      directory: options.dataDir,
      reserveBytes: options.reserveBytes,
      writtenBytes: () => wal.appendedBytes + db.writtenBytes,
    }),
    security: options.security,
    softwareVersion: packageVersion(),
    incarnation,
    bootstrap,
    purgeRecord,
    wal,
    state,
    codec: replicaCodec,
    transport: peers,
    peerRegistry: options.peerRegistry,
    clock,
    busyMs: () => performance.eventLoopUtilization().active,
    overload,
    random: realRandom,
    logger,
    metrics,
    fatal,
    onNode: (info) => peers.setPeer(info),
    onNodeLeft: (node) => peers.removePeer(node),
  })
  peers.onUp = (node) => store.peerUp(node)
  peers.onDown = (node) => store.peerDown(node)
  const closeComponents = async (): Promise<void> => {
    fileMonitor.stop()
    await peers.close()
    await wal.close()
    await state.close()
    await purgeRecord.close()
  }
  try {
    await unlessWalBlocks(wal, new Promise<void>((resolve) => store.start(resolve)))
  } catch (error) {
    await closeComponents()
    throw error
  }
  // Dial the peers last, because they dial back, and this node could not have answered before now.
  for (const info of store.hello().nodes) if (info.node !== self.node) peers.setPeer(info)
  return {
    store,
    peers,
    db,
    cacheBytes,
    async close() {
      await new Promise<void>((resolve) => store.stop(resolve))
      await closeComponents()
    },
  }
}
