import type { LoopDisk } from '../faults/loop-disk.js'
import { cutPowerTearing } from '../faults/torn-writes.js'
import type { NodeProcess } from '../cluster/processes.js'
import { nodeDisks } from './node-disks.js'
import { choose, named, processesOf, type Target } from './targets.js'
import type { Nemesis, NemesisContext } from './types.js'

interface Victim {
  readonly node: NodeProcess
  readonly disk: LoopDisk
}

/** Returns a description of the result. */
type Cut = (victim: Victim, random: () => number) => Promise<string>

const clean: Cut = async ({ disk }) => ((await disk.cutPower()) ? 'unsynced data lost' : 'nothing was unsynced')

const tearing: Cut = async ({ node, disk }, random) => {
  const { kept, lost } = await cutPowerTearing(disk, node.directory, random)
  return `${kept} of ${kept + lost} unsynced sectors kept`
}

function onTarget(name: string, about: string, target: Target, cut: Cut): Nemesis {
  return {
    name,
    about,
    // No other fault may start these nodes meanwhile.
    family: 'processes',
    disk: 'power',
    whyNot: () => nodeDisks.whyNot(),
    prepare: (plan) => nodeDisks.prepare(plan),
    strike: async (context) => {
      const numbers = await choose(context, target)
      if (numbers === null) return null
      const victims = await armed(context, numbers)
      if (victims === null) return null
      await Promise.all(victims.map(({ node }) => node.end('SIGKILL')))
      const came: string[] = []
      for (const victim of victims) came.push(await cut(victim, context.random))
      return {
        what: `power of ${named(numbers)} cut: ${came.join('; ')}`,
        heal: async () => {
          for (const { node } of victims) node.start()
        },
      }
    },
  }
}

/** null: one of the nodes is not running, or has no space for the canary files. */
async function armed(context: NemesisContext, numbers: readonly number[]): Promise<Victim[] | null> {
  const victims = processesOf(context, numbers).map((node) => ({ node, disk: nodeDisks.of(node) }))
  if (victims.some(({ node }) => !node.isUp)) return null
  try {
    for (const { disk } of victims) await disk.arm()
    return victims
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOSPC') return null
    throw error
  }
}

/** The process is killed, and unsynced writes are lost, completely or in part. */
export const powerNemeses: readonly Nemesis[] = [
  onTarget('powercut-one', 'kill -9 of one node, which loses all unsynced data', 'one', clean),
  onTarget('powercut-majority', 'kill -9 of a majority, which loses all unsynced data', 'majority', clean),
  onTarget('powercut-all', 'kill -9 of all nodes, which lose all unsynced data', 'all', clean),
  onTarget('torn-one', 'kill -9 of one node, which loses random unsynced sectors', 'one', tearing),
  onTarget('torn-all', 'kill -9 of all nodes, each of which loses random unsynced sectors', 'all', tearing),
]
