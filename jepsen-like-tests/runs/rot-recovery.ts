import type { Holdfast } from '../../src/client/index.js'
import { STUCK_AFTER_MS, waitUntilHealthy } from '../cluster/health.js'
import { type NodeProcess, type ProcessCluster, waitUntil } from '../cluster/processes.js'
import { diagnoseExit, runRepairCommand } from '../cluster/repair.js'
import { messageOf } from '../runner/command.js'

const ELECTION_TIMEOUT_MS = 60_000
/** A node that exits this many times in a row is in a crash loop. */
const STARTS_MAX = 3

/** How a corrupted node recovered. */
export type RecoveryMethod = 'automatically' | 'by command'

/**
 * Starts corrupted nodes and restarts them if they exit. If a node suggests a repair command, runs it once. Rejects
 * unless the cluster becomes healthy again.
 */
export async function recoverNodes(
  cluster: ProcessCluster,
  db: Holdfast,
  corrupted: readonly NodeProcess[],
): Promise<RecoveryMethod[]> {
  const starts = new Map<NodeProcess, number>()
  const repaired = new Set<NodeProcess>()
  const start = (node: NodeProcess): void => {
    starts.set(node, (starts.get(node) ?? 0) + 1)
    node.start()
  }
  for (const node of corrupted) start(node)
  for (;;) {
    const problem = await waitUntilHealthy(cluster, db, STUCK_AFTER_MS).then(() => null, messageOf)
    if (problem === null) return corrupted.map((node) => (repaired.has(node) ? 'by command' : 'automatically'))
    const exited = corrupted.filter((node) => node.exitStatus !== null)
    if (exited.length === 0) throw new Error(`the cluster did not recover: ${problem}`)
    for (const node of exited) {
      const { message, command, isIncomplete } = await diagnoseExit(node)
      if (command !== null && !repaired.has(node)) {
        await runRepairCommand(command)
        repaired.add(node)
      } else if (node.exitStatus?.signal === null && !isIncomplete && !repaired.has(node)) {
        throw new Error(`the node does not start and suggests no repair command: ${message}`)
      } else if (starts.get(node)! >= STARTS_MAX) throw new Error(`the node exits at every start: ${message}`)
      start(node)
    }
  }
}

/**
 * Makes `node` the leader of every range and then runs `action`. To do so it stops the other two nodes and restarts
 * one, since a node that has just started does not campaign immediately. Resolves to null, or to the reason if `node`
 * did not win all elections.
 */
export async function whileLeading(
  cluster: ProcessCluster,
  db: Holdfast,
  node: NodeProcess,
  action: () => Promise<void>,
): Promise<string | null> {
  const [first, second] = cluster.nodes.filter((other) => other !== node) as [NodeProcess, NodeProcess]
  await first.kill('SIGTERM')
  let isLeader = false
  let leaders = 'unknown'
  const readLeadership = async (): Promise<{ leadsAllRanges: boolean } | null> => {
    // Wait for a quorum: a node without one briefly keeps reporting itself as leader.
    if (!(await second.isReady())) return null
    const { ranges, nodes } = await db.cluster.status({ timeout: 2_000 })
    const id = nodes.find(({ address }) => address === node.clientAddress)?.id
    leaders = ranges.map((range) => `range ${range.id}: ${range.leader ?? 'nobody'}`).join(', ')
    if (ranges.length === 0 || ranges.some(({ leader }) => leader === null)) return null
    return { leadsAllRanges: ranges.every(({ leader }) => leader === id) }
  }
  for (let attempt = 0; attempt < 3 && !isLeader; attempt++) {
    await second.kill('SIGTERM')
    second.start()
    const elected = await waitUntil('a leader for every range', ELECTION_TIMEOUT_MS, readLeadership).catch(() => null)
    isLeader = elected?.leadsAllRanges ?? false
  }
  if (isLeader) await action()
  first.start()
  await waitUntilHealthy(cluster, db, STUCK_AFTER_MS)
  return isLeader ? null : `the node did not become leader of every range; leaders: ${leaders}`
}
