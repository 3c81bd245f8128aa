import type { Holdfast } from '../../src/client/index.js'
import { messageOf } from '../runner/command.js'
import { type NodeProcess, type ProcessCluster, waitUntil } from './processes.js'

const POLL_INTERVAL_MS = 50
const STATUS_TIMEOUT_MS = 5_000
/**
 * A cluster counts as stuck after this long without progress. On an overloaded machine, a node can take 30 s to start.
 */
export const STUCK_AFTER_MS = 180_000

/**
 * Waits until every node is ready, and every replica has applied what its range had committed at the first poll.
 *
 * Rejects after `timeoutMs` without progress, so that a slow machine is not mistaken for a stuck cluster. Also rejects
 * immediately if a node exits, unless `supervise` restarts it.
 */
export async function waitUntilHealthy(
  cluster: ProcessCluster,
  db: Holdfast,
  timeoutMs: number,
  supervise: () => void = () => {},
): Promise<void> {
  const targetIndexes = new Map<number, number>()
  let lastProblem = ''
  for (let lastProgressAt = performance.now(); performance.now() - lastProgressAt < timeoutMs;) {
    supervise()
    const dead = cluster.nodes.findIndex((node) => node.exitStatus !== null)
    if (dead !== -1) throw new Error(`node ${dead + 1} of the cluster exited`)
    const problem = await whyUnhealthy(cluster, db, targetIndexes).catch((error: unknown) => messageOf(error))
    if (problem === null) return
    if (problem !== lastProblem) lastProgressAt = performance.now()
    lastProblem = problem
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
  }
  const logTails = await Promise.all(
    cluster.nodes.map(async (node, index) => `  node ${index + 1}: ${(await node.lastLines(3)).join('\n    ')}`),
  )
  throw new Error(`${lastProblem}; no progress for ${timeoutMs} ms\n${logTails.join('\n')}`)
}

/** Returns the first reason why the cluster is not healthy yet, or null if it is. */
async function whyUnhealthy(
  cluster: ProcessCluster,
  db: Holdfast,
  targetIndexes: Map<number, number>,
): Promise<string | null> {
  const ready = await Promise.all(cluster.nodes.map((node) => node.isReady()))
  const notReady = ready.indexOf(false)
  const { nodes, ranges } = await db.cluster.status({ timeout: STATUS_TIMEOUT_MS })
  for (const { id, leader, replicas, states } of ranges) {
    if (leader === null) return `range ${id} has no leader`
    const target = targetIndexes.get(id) ?? Math.max(...states.map(({ commit }) => commit))
    targetIndexes.set(id, target)
    const empty = states.find(({ hasState }) => !hasState)
    if (empty !== undefined) return `range ${id} on node ${empty.node} has no state yet`
    const behind = states.find(({ applied }) => applied < target)
    if (behind !== undefined) return `range ${id} on node ${behind.node}: ${behind.applied} of ${target} applied`
    if (states.length < replicas.length) return `range ${id} has ${states.length} of ${replicas.length} replicas`
  }
  if (nodes.length < cluster.nodes.length || nodes.some((node) => !node.up)) return 'some nodes are unreachable'
  return notReady === -1 ? null : `node ${notReady + 1} of the cluster is not ready`
}

/** Describes each pair of replicas that have applied the same index but have different state digests. */
export async function differingDigests(db: Holdfast): Promise<string[]> {
  const { ranges } = await db.cluster.status()
  return ranges.flatMap(({ id, states }) => {
    const seen = new Map<number, { node: number; digest: number }>()
    return states.flatMap(({ node, applied, digest, hasState }) => {
      if (!hasState) return []
      const other = seen.get(applied)
      seen.set(applied, { node, digest })
      if (other === undefined || other.digest === digest) return []
      return [`range ${id} at ${applied}: node ${other.node} has digest ${other.digest}, node ${node} has ${digest}`]
    })
  })
}

/** Waits for a node's /readyz. Throws if the node ends instead. */
export async function waitUntilReady(node: NodeProcess): Promise<void> {
  await waitUntil('/readyz', STUCK_AFTER_MS, async () => !node.isUp || (await node.isReady()) || null)
  if (!node.isUp) throw new Error(`a node ${node.unexpectedExits.at(-1)?.description}`)
}
