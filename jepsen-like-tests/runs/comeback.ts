import type { Holdfast } from '../../src/client/index.js'
import { messageOf } from '../runner/command.js'
import { eventually, type NodeProcess, type ProcessCluster } from '../cluster/processes.js'
import { lastMessage, runRepairCommand } from '../cluster/refusals.js'
import { STUCK_AFTER_MS, wholeAgain } from '../cluster/whole.js'

const LEADS_WITHIN_MS = 60_000
/** A supervisor restarts a node that has ended. If it ends at every start, it does not recover by itself. */
const STARTS_MAX = 3

/** How a damaged node recovered. */
export type Comeback = 'by itself' | 'by command'

/**
 * Starts damaged nodes like a supervisor, and runs the command of a refusal, once. Rejects with the reason if the nodes
 * do not recover with all replicas up to date.
 */
export async function bringBack(
  cluster: ProcessCluster,
  db: Holdfast,
  damaged: readonly NodeProcess[],
): Promise<Comeback[]> {
  const starts = new Map<NodeProcess, number>()
  const commanded = new Set<NodeProcess>()
  const start = (node: NodeProcess): void => {
    starts.set(node, (starts.get(node) ?? 0) + 1)
    node.start()
  }
  for (const node of damaged) start(node)
  for (;;) {
    const missing = await wholeAgain(cluster, db, STUCK_AFTER_MS).then(() => null, messageOf)
    if (missing === null) return damaged.map((node) => (commanded.has(node) ? 'by command' : 'by itself'))
    const ended = damaged.filter((node) => node.ended !== null)
    if (ended.length === 0) throw new Error(`not whole again: ${missing}`)
    for (const node of ended) {
      const { said, command, isIncomplete } = await lastMessage(node)
      if (command !== null && !commanded.has(node)) {
        await runRepairCommand(command)
        commanded.add(node)
      } else if (node.ended?.signal === null && !isIncomplete && !commanded.has(node)) {
        throw new Error(`it refuses and names no command that brings it back: ${said}`)
      } else if (starts.get(node)! >= STARTS_MAX) throw new Error(`it dies at every start: ${said}`)
      start(node)
    }
  }
}

/**
 * Makes `node` lead every range and then runs `action`. For that, the other two nodes are stopped, and one of them is
 * restarted: a node that has just started does not campaign at once. Resolves to the reason if this failed, or to null.
 */
export async function whileLeading(
  cluster: ProcessCluster,
  db: Holdfast,
  node: NodeProcess,
  action: () => Promise<void>,
): Promise<string | null> {
  const [first, second] = cluster.nodes.filter((other) => other !== node) as [NodeProcess, NodeProcess]
  await first.end('SIGTERM')
  let leads = false
  let last = 'nobody was asked'
  const ask = async (): Promise<boolean | null> => {
    // Without the others it believes to be the leader for a little too long.
    if (!(await second.isReady())) return null
    const { ranges, nodes } = await db.cluster.status({ timeout: 2_000 })
    const id = nodes.find(({ address }) => address === node.clientAddress)?.id
    last = ranges.map((range) => `range ${range.id}: ${range.leader ?? 'nobody'}`).join(', ')
    if (ranges.length === 0 || ranges.some(({ leader }) => leader === null)) return null
    return ranges.every(({ leader }) => leader === id)
  }
  for (let turn = 0; turn < 3 && !leads; turn++) {
    await second.end('SIGTERM')
    second.start()
    leads = await eventually('it leads', LEADS_WITHIN_MS, ask).catch(() => false)
  }
  if (leads) await action()
  first.start()
  await wholeAgain(cluster, db, STUCK_AFTER_MS)
  return leads ? null : `it did not lead everything; led by ${last}`
}
