import { rm } from 'node:fs/promises'
import { filesOf, PLACES, rot } from '../faults/bit-rot.js'
import { eventually, type NodeProcess, runCli } from '../cluster/processes.js'
import { pick } from '../runner/random.js'
import { lastMessage, runRepairCommand } from '../cluster/refusals.js'
import { wholeAgain } from '../cluster/whole.js'
import { lastErrors } from './last-errors.js'
import { named } from './targets.js'
import type { Nemesis, NemesisContext } from './types.js'

/** Time until the cluster must have recovered, as no second node may lose data before. */
const WHOLE_WITHIN_MS = 15_000
const BACK_WITHIN_MS = 120_000

/** Kills a node and damages its data, if all replicas on other nodes are complete. null: they are not. */
async function strikeOne(
  { cluster, db, random }: NemesisContext,
  saying: RegExp | null,
  harm: (node: NodeProcess) => Promise<{ how: string; revive: () => Promise<void> } | null>,
) {
  const whole = await wholeAgain(cluster, db, WHOLE_WITHIN_MS).then(
    () => true,
    () => false,
  )
  const number = 1 + Math.floor(random() * cluster.nodes.length)
  const node = cluster.nodes[number - 1]!
  if (!whole || !node.isUp) return null
  const harmed = await harm(node)
  if (harmed === null) return null
  return {
    what: `${named([number])}: ${harmed.how}`,
    ...(saying === null ? {} : { mayEnd: { nodes: [node], saying } }),
    heal: harmed.revive,
  }
}

const bitRot: Nemesis = {
  name: 'disk-rot',
  about: 'a bit in a file of one node flips, or the file is truncated to half, while the node is down',
  family: 'processes',
  whyNot: async () => null,
  strike: (context) =>
    strikeOne(context, lastErrors.rot, async (node) => {
      const { random } = context
      await node.end(pick(random, ['SIGKILL', 'SIGTERM']))
      const files = (await filesOf(node.directory)).filter(({ bytes }) => bytes > 0)
      const kind = pick(random, [...new Set(files.map((file) => file.kind))])
      const file = pick(
        random,
        files.filter((each) => each.kind === kind),
      )
      const how = await rot(node.directory, file, pick(random, PLACES))
      return { how, revive: () => revive(node) }
    }),
}

const wiped: Nemesis = {
  name: 'disk-wiped',
  about: 'one node loses its whole disk and comes back by `holdfast node rejoin`',
  family: 'processes',
  whyNot: async () => null,
  strike: (context) =>
    strikeOne(context, null, async (node) => {
      const { cluster, db } = context
      const status = await db.cluster.status().catch((error: unknown) => {
        context.failed(error)
        return null
      })
      const id = status?.nodes.find(({ address }) => address === node.clientAddress)?.id
      if (id === undefined) return null
      await node.end('SIGKILL')
      await rm(node.directory, { recursive: true })
      const others = cluster.nodes.filter((other) => other !== node)
      return { how: 'its disk is wiped', revive: () => rejoin(node, { id, others }) }
    }),
}

/** Tries one node after another, as other faults may keep some from answering. */
async function rejoin(
  node: NodeProcess,
  { id, others }: { id: number; others: readonly NodeProcess[] },
): Promise<void> {
  let turn = 0
  await eventually('node rejoin', BACK_WITHIN_MS, () => {
    const { peerAddress } = others[turn++ % others.length]!
    return runCli(['node', 'rejoin', '--data-dir', node.directory, '--node', String(id), '--join', peerAddress])
  })
  node.start()
}

/** Starts the node and runs the command that it prints, like an operator, until it is ready. */
async function revive(node: NodeProcess): Promise<void> {
  node.start()
  await eventually('the damaged node is back', BACK_WITHIN_MS, async () => {
    if (await node.isReady()) return true
    if (node.isUp) return null
    const { command } = await lastMessage(node)
    if (command !== null) await runRepairCommand(command)
    node.start()
    return null
  })
}

/** Faults in which one node loses some or all of its data. */
export const lossNemeses: readonly Nemesis[] = [bitRot, wiped]
