import { join } from 'node:path'
import { connect } from '../client/connect.js'
import type { Holdfast } from '../client/types.js'
import { expectOptions } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'
import { type LeveledLogger, toLeveledLogger } from '../common/base/logger.js'
import { silentLogger } from '../common/base/ports.js'
import { RANGE_VERSION } from '../common/base/range-version.js'
import { reservePorts } from '../common/process/free-ports.js'
import { openDataDirectory } from '../store/storage/data-directory.js'
import { newIdentity, writeIdentity } from '../store/storage/identity.js'
import { SMALL_CACHE_BYTES } from '../store/storage/sizing.js'
import { makeTemporaryDirectory } from '../store/storage/temporary-directory.js'
import { createBootstrapConfig } from './membership/bootstrap-config.js'
import { newClusterId, newToken } from './node/real-ports.js'
import { type NodeOptions, type RunningNode, startNode } from './node/start.js'

/** Options of `startLocalCluster`. */
export interface LocalClusterOptions {
  /**
   * Number of nodes, from 1 to 7.
   *
   * @defaultValue 3
   */
  readonly nodes?: number
  /**
   * Receives the log of all nodes.
   *
   * @defaultValue no logging
   */
  readonly logger?: LeveledLogger | undefined
}

/** A real cluster in this process. */
export interface LocalCluster {
  /** A client connected to all nodes. `stop` closes it. */
  readonly db: Holdfast
  /** The nodes' client addresses as host:port, for connecting more clients. */
  readonly endpoints: readonly string[]
  /**
   * Closes the client, stops all nodes and deletes their data. Rejects if a node had failed. A second call waits for
   * the first.
   */
  stop(): Promise<void>
  /** Calls `stop`; for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

const NODES_MAX = 7
const READY_MS_MAX = 30_000
/** WAL segments are zero-filled before use, so small ones speed up the start. Test clusters hold little data. */
const SEGMENT_BYTES = 4 * 1024 * 1024
/** A free port may be taken by another process before the node listens on it. */
const ATTEMPTS_MAX = 5

type NodeLocation = Pick<NodeOptions, 'dataDir' | 'listen' | 'peerListen'>

/**
 * Starts a real cluster in this process, on free loopback ports and with its data in a temporary directory. Resolves
 * once the cluster serves requests. Nothing is simulated. `stop` releases all files, ports and timers.
 */
export async function startLocalCluster(options: LocalClusterOptions = {}): Promise<LocalCluster> {
  expectOptions(options, {
    nodes: 'a number or undefined',
    logger: 'an object with debug, info, warn and error methods or undefined',
  })
  const { nodes: count = 3, logger = toLeveledLogger(silentLogger) } = options
  if (!Number.isInteger(count) || count < 1 || count > NODES_MAX) {
    throw new HoldfastError('INVALID_ARGUMENT', `nodes: expected 1 to ${NODES_MAX}, got ${count}`)
  }
  for (let attempt = 1; ; attempt++) {
    try {
      return await startOnce(count, logger)
    } catch (error) {
      if (attempt === ATTEMPTS_MAX || (error as { code?: unknown }).code !== 'EADDRINUSE') throw error
    }
  }
}

async function startOnce(count: number, logger: LeveledLogger): Promise<LocalCluster> {
  const directory = await makeTemporaryDirectory('holdfast-local-')
  const cleanups: (() => Promise<unknown>)[] = [() => directory.remove()]
  const failures: string[] = []
  let stopped: Promise<void> | null = null
  const stop = (): Promise<void> => {
    stopped ??= closeAll(cleanups, failures)
    return stopped
  }
  try {
    const { ports, release } = await reservePorts(2 * count)
    cleanups.push(release)
    const locations = await createDataDirectories(directory.path, count, ports)
    const nodes: RunningNode[] = []
    cleanups.push(() => Promise.all(nodes.map((node) => node.stop({ drain: false }))))
    const results = await Promise.allSettled(locations.map((location) => start(location, logger, failures)))
    for (const result of results) if (result.status === 'fulfilled') nodes.push(result.value)
    for (const result of results) if (result.status === 'rejected') throw result.reason
    const endpoints = nodes.map(({ clientAddress }) => clientAddress)
    const db = await connect({ endpoints })
    cleanups.push(() => db.close())
    // This read waits until a leader has been elected.
    await db.get('ready', { timeout: READY_MS_MAX })
    return { db, endpoints, stop, [Symbol.asyncDispose]: stop }
  } catch (error) {
    await stop().catch(() => {})
    throw error
  }
}

/**
 * Creates data directories that already list the cluster's initial nodes and ranges. The nodes can then start without
 * `init`, and without waiting for each other.
 */
async function createDataDirectories(path: string, count: number, ports: readonly number[]): Promise<NodeLocation[]> {
  const members = Array.from({ length: count }, (_, index) => ({
    token: newToken(),
    pid: process.pid,
    rangeVersion: RANGE_VERSION,
    clientAddress: `127.0.0.1:${ports[2 * index]}`,
    peerAddress: `127.0.0.1:${ports[2 * index + 1]}`,
  }))
  const { cluster, ...bootstrap } = createBootstrapConfig(newClusterId(), members, {
    replicas: null,
    splitAt: [],
  })
  return Promise.all(
    bootstrap.nodes.map(async ({ node, clientAddress, peerAddress }, index) => {
      const dataDir = join(path, `node-${node}`)
      const { files, release } = await openDataDirectory(dataDir)
      try {
        await writeIdentity(files, { ...newIdentity(members[index]!.token), cluster, node, bootstrap })
      } finally {
        await release()
      }
      return { dataDir, listen: clientAddress, peerListen: peerAddress }
    }),
  )
}

function start(location: NodeLocation, logger: LeveledLogger, failures: string[]): Promise<RunningNode> {
  return startNode({
    cacheBytes: SMALL_CACHE_BYTES,
    ...location,
    logger,
    walSegmentBytes: SEGMENT_BYTES,
    fatal: (reason, cause) => {
      failures.push(`${location.listen}: ${reason}`)
      throw new Error(reason, { cause })
    },
  })
}

/** Runs all cleanups in reverse order, even if some fail. Then throws if a cleanup or a node has failed. */
async function closeAll(cleanups: (() => Promise<unknown>)[], failures: string[]): Promise<void> {
  for (const cleanup of cleanups.splice(0).reverse()) {
    await cleanup().catch((error: unknown) => failures.push(error instanceof Error ? error.message : String(error)))
  }
  if (failures.length > 0) throw new Error(`the local cluster failed: ${failures.join('; ')}`)
}
