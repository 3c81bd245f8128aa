import { type LeveledLogger, toLeveledLogger } from '../common/base/logger.js'
import { join } from 'node:path'
import { expectOptions } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'
import { silentLogger } from '../common/base/ports.js'
import { connect } from '../client/connect.js'
import type { Holdfast } from '../client/types.js'
import { openDataDirectory } from '../store/storage/data-directory.js'
import { newIdentity, writeIdentity } from '../store/storage/identity.js'
import { makeTemporaryDirectory } from '../store/storage/temporary-directory.js'
import { drawBirth } from './birth.js'
import { takeFreePorts } from './free-ports.js'
import { newClusterId, newToken } from './real-ports.js'
import { type NodeOptions, type RunningNode, startNode } from './start.js'

export interface LocalClusterOptions {
  /** Number of nodes, 1 to 7. Default 3. */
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
  /** Connected to all nodes; closed by `stop`. */
  readonly db: Holdfast
  /** Client addresses of the nodes, for further clients. */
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
/** Small, because test clusters have little data, and log files are filled with zeros before use. */
const SEGMENT_BYTES = 4 * 1024 * 1024
/** A free port may be taken by another process before the node listens on it. */
const ATTEMPTS_MAX = 5

type Place = Pick<NodeOptions, 'dataDirectory' | 'listen' | 'peerListen'>

/**
 * Starts a real cluster in this process, on free ports of the loopback interface, with data in a temporary directory,
 * and resolves once it serves. Disks, sockets and elections are real. `stop` removes everything: files, ports and
 * timers.
 */
export async function startLocalCluster(options: LocalClusterOptions = {}): Promise<LocalCluster> {
  expectOptions(options, { nodes: 'a number or undefined', logger: 'an object with debug, info, warn and error methods or undefined' })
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
  const ends: (() => Promise<unknown>)[] = [() => directory.remove()]
  const failures: string[] = []
  let stopped: Promise<void> | null = null
  const stop = (): Promise<void> => {
    stopped ??= closeAll(ends, failures)
    return stopped
  }
  try {
    const { ports, release } = await takeFreePorts(2 * count)
    ends.push(release)
    const places = await giveBirth(directory.path, count, ports)
    const nodes: RunningNode[] = []
    ends.push(() => Promise.all(nodes.map((node) => node.stop({ handOver: false }))))
    const results = await Promise.allSettled(places.map((place) => start(place, logger, failures)))
    for (const result of results) if (result.status === 'fulfilled') nodes.push(result.value)
    for (const result of results) if (result.status === 'rejected') throw result.reason
    const endpoints = nodes.map(({ clientAddress }) => clientAddress)
    const db = await connect({ endpoints })
    ends.push(() => db.close())
    // Succeeds once a leader serves.
    await db.get('ready', { timeout: READY_MS_MAX })
    return { db, endpoints, stop, [Symbol.asyncDispose]: stop }
  } catch (error) {
    await stop().catch(() => {})
    throw error
  }
}

/**
 * Writes the cluster's initial configuration into every data directory, so that the nodes can start without `init` and
 * without waiting for each other.
 */
async function giveBirth(path: string, count: number, ports: readonly number[]): Promise<Place[]> {
  const members = Array.from({ length: count }, (_, at) => ({
    token: newToken(),
    pid: process.pid,
    clientAddress: `127.0.0.1:${ports[2 * at]}`,
    peerAddress: `127.0.0.1:${ports[2 * at + 1]}`,
  }))
  const { cluster, nodes, ranges, tokens } = drawBirth(newClusterId(), members, { replicas: null, splitAt: [] })
  const bootstrap = { nodes: [...nodes], ranges: [...ranges], tokens: [...tokens] }
  return Promise.all(
    nodes.map(async ({ node, clientAddress, peerAddress }, at) => {
      const dataDirectory = join(path, `node-${node}`)
      const { files, release } = await openDataDirectory(dataDirectory)
      try {
        await writeIdentity(files, { ...newIdentity(members[at]!.token), cluster, node, bootstrap })
      } finally {
        await release()
      }
      return { dataDirectory, listen: clientAddress, peerListen: peerAddress }
    }),
  )
}

function start(place: Place, logger: LeveledLogger, failures: string[]): Promise<RunningNode> {
  return startNode({
    ...place,
    join: [],
    logger,
    walSegmentBytes: SEGMENT_BYTES,
    fatal: (reason, cause) => {
      failures.push(`${place.listen}: ${reason}`)
      throw new Error(reason, { cause })
    },
  })
}

/** Closes everything in reverse order, even if some of it fails. */
async function closeAll(ends: (() => Promise<unknown>)[], failures: string[]): Promise<void> {
  for (const end of ends.splice(0).reverse()) {
    await end().catch((error: unknown) => failures.push(error instanceof Error ? error.message : String(error)))
  }
  if (failures.length > 0) throw new Error(`the local cluster failed: ${failures.join('; ')}`)
}
