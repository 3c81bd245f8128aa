import type { NodeProcess } from '../cluster/processes.js'
import type { LoopDisk } from '../faults/loop-disk.js'
import { cutPowerWithTornWrites } from '../faults/torn-writes.js'
import { nodeDisks } from './node-disks.js'
import { chooseNodes, formatNodes, type NemesisTarget, processesOf } from './targets.js'
import type { Nemesis, NemesisContext } from './types.js'

interface Victim {
  readonly node: NodeProcess
  readonly disk: LoopDisk
}

/** Cuts the power of a killed node's disk, and describes what was lost. */
type PowerCut = (victim: Victim, random: () => number) => Promise<string>

const dropUnsynced: PowerCut = async ({ disk }) =>
  (await disk.cutPower()) ? 'unsynced data lost' : 'nothing was unsynced'

const tearUnsynced: PowerCut = async ({ node, disk }, random) => {
  const { kept, lost } = await cutPowerWithTornWrites(disk, node.directory, random)
  return `${kept} of ${kept + lost} unsynced sectors kept`
}

function powerNemesis(name: string, about: string, target: NemesisTarget, cut: PowerCut): Nemesis {
  return {
    name,
    about,
    // No other fault may start these nodes meanwhile.
    family: 'processes',
    disk: 'power',
    whyUnsupported: () => nodeDisks.whyUnsupported(),
    prepare: (plan) => nodeDisks.prepare(plan),
    inject: async (context) => {
      const numbers = await chooseNodes(context, target)
      if (numbers === null) return null
      const victims = await prepareVictims(context, numbers)
      if (victims === null) return null
      await Promise.all(victims.map(({ node }) => node.kill('SIGKILL')))
      const outcomes: string[] = []
      for (const victim of victims) outcomes.push(await cut(victim, context.random))
      return {
        description: `power of ${formatNodes(numbers)} cut: ${outcomes.join('; ')}`,
        heal: async () => {
          for (const { node } of victims) node.start()
        },
      }
    },
  }
}

/** Writes the canary files on these nodes' disks. Returns null if a node is down or its disk is full. */
async function prepareVictims(context: NemesisContext, numbers: readonly number[]): Promise<Victim[] | null> {
  const victims = processesOf(context, numbers).map((node) => ({ node, disk: nodeDisks.of(node) }))
  if (victims.some(({ node }) => !node.isUp)) return null
  try {
    for (const { disk } of victims) await disk.writeCanaries()
    return victims
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOSPC') return null
    throw error
  }
}

/** The process is killed, and unsynced writes are lost, completely or in part. */
export const powerNemeses: readonly Nemesis[] = [
  powerNemesis('powercut-one', 'kill -9 of one node, which loses all unsynced data', 'one', dropUnsynced),
  powerNemesis('powercut-majority', 'kill -9 of a majority, which loses all unsynced data', 'majority', dropUnsynced),
  powerNemesis('powercut-all', 'kill -9 of all nodes, which lose all unsynced data', 'all', dropUnsynced),
  powerNemesis('torn-one', 'kill -9 of one node, which loses random unsynced sectors', 'one', tearUnsynced),
  powerNemesis('torn-all', 'kill -9 of all nodes, each of which loses random unsynced sectors', 'all', tearUnsynced),
]
