import { rm } from 'node:fs/promises'
import { waitUntilHealthy } from '../cluster/health.js'
import { type NodeProcess, runCli, waitUntil } from '../cluster/processes.js'
import { diagnoseExit, runRepairCommand } from '../cluster/repair.js'
import { CORRUPTION_MODES, corruptFile, listNodeFiles } from '../faults/bit-rot.js'
import { pick } from '../runner/random.js'
import { expectedErrors } from './expected-errors.js'
import { formatNodes } from './targets.js'
import type { Nemesis, NemesisContext } from './types.js'

/** How long to wait for a healthy cluster. A second node must not lose data before the first has recovered. */
const HEALTHY_TIMEOUT_MS = 15_000
const RECOVERY_TIMEOUT_MS = 120_000

/** Applies `destroy` to a random node. Does nothing and returns null unless all replicas are healthy. */
async function injectDataLoss(
  { cluster, db, random }: NemesisContext,
  pattern: RegExp | null,
  destroy: (node: NodeProcess) => Promise<{ detail: string; recover: () => Promise<void> } | null>,
) {
  const isHealthy = await waitUntilHealthy(cluster, db, HEALTHY_TIMEOUT_MS).then(
    () => true,
    () => false,
  )
  const number = 1 + Math.floor(random() * cluster.nodes.length)
  const node = cluster.nodes[number - 1]!
  if (!isHealthy || !node.isUp) return null
  const fault = await destroy(node)
  if (fault === null) return null
  return {
    description: `${formatNodes([number])}: ${fault.detail}`,
    ...(pattern === null ? {} : { mayExit: { nodes: [node], pattern } }),
    heal: fault.recover,
  }
}

const bitRot: Nemesis = {
  name: 'disk-rot',
  about: 'a bit in a file of one node flips, or the file is truncated to half, while the node is down',
  family: 'processes',
  whyUnsupported: async () => null,
  inject: (context) =>
    injectDataLoss(context, expectedErrors.corruption, async (node) => {
      const { random } = context
      await node.kill(pick(random, ['SIGKILL', 'SIGTERM']))
      const files = (await listNodeFiles(node.directory)).filter(({ bytes }) => bytes > 0)
      const kind = pick(random, [...new Set(files.map((file) => file.kind))])
      const file = pick(
        random,
        files.filter((each) => each.kind === kind),
      )
      const detail = await corruptFile(node.directory, file, pick(random, CORRUPTION_MODES))
      return { detail, recover: () => recover(node) }
    }),
}

const wiped: Nemesis = {
  name: 'disk-wiped',
  about: 'one node loses its whole disk and is restored with `holdfast node rejoin`',
  family: 'processes',
  whyUnsupported: async () => null,
  inject: (context) =>
    injectDataLoss(context, null, async (node) => {
      const { cluster, db } = context
      const status = await db.cluster.status().catch((error: unknown) => {
        context.onCallError(error)
        return null
      })
      const id = status?.nodes.find(({ address }) => address === node.clientAddress)?.id
      if (id === undefined) return null
      await node.kill('SIGKILL')
      await rm(node.directory, { recursive: true })
      const others = cluster.nodes.filter((other) => other !== node)
      return { detail: 'its disk is wiped', recover: () => rejoin(node, { id, others }) }
    }),
}

/** Runs `holdfast node rejoin` and starts the node. Tries each peer in turn, because other faults may affect some. */
async function rejoin(
  node: NodeProcess,
  { id, others }: { id: number; others: readonly NodeProcess[] },
): Promise<void> {
  let attempt = 0
  await waitUntil('node rejoin', RECOVERY_TIMEOUT_MS, () => {
    const { peerAddress } = others[attempt++ % others.length]!
    return runCli(['node', 'rejoin', '--data-dir', node.directory, '--node', String(id), '--join', peerAddress])
  })
  node.start()
}

/** Acts as an operator: restarts the node, and runs any repair command that it suggests, until it is ready. */
async function recover(node: NodeProcess): Promise<void> {
  node.start()
  await waitUntil('recovery of the corrupted node', RECOVERY_TIMEOUT_MS, async () => {
    if (await node.isReady()) return true
    if (node.isUp) return null
    const { command } = await diagnoseExit(node)
    if (command !== null) await runRepairCommand(command)
    node.start()
    return null
  })
}

/** Faults in which one node loses some or all of its data. */
export const dataLossNemeses: readonly Nemesis[] = [bitRot, wiped]
