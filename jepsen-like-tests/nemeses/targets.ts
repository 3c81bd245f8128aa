import type { NodeProcess } from '../cluster/processes.js'
import { pick, shuffled } from '../runner/random.js'
import type { NemesisContext } from './types.js'

export const targets = ['one', 'leader', 'minority', 'majority', 'all'] as const
export type NemesisTarget = (typeof targets)[number]

/** Chooses the nodes to affect, numbered from 1. Returns null if the target is the leader and none is known. */
export async function chooseNodes(context: NemesisContext, target: NemesisTarget): Promise<number[] | null> {
  const { cluster, random } = context
  const numbers = cluster.nodes.map((_, index) => index + 1)
  switch (target) {
    case 'one':
      return [pick(random, numbers)]
    case 'leader': {
      const leader = await findBusiestLeader(context)
      return leader === null ? null : [leader]
    }
    case 'minority':
      return sample(random, numbers, Math.floor((numbers.length - 1) / 2))
    case 'majority':
      return sample(random, numbers, Math.floor(numbers.length / 2) + 1)
    case 'all':
      return numbers
  }
}

/** The node that leads the most ranges. */
export async function findBusiestLeader({ cluster, db, onCallError }: NemesisContext): Promise<number | null> {
  try {
    const node = await cluster.busiestLeader(db)
    const index = cluster.nodes.indexOf(node)
    return index === -1 ? null : index + 1
  } catch (error) {
    onCallError(error)
    return null
  }
}

function sample(random: () => number, numbers: readonly number[], count: number): number[] {
  return shuffled(random, numbers)
    .slice(0, count)
    .sort((a, b) => a - b)
}

export function processesOf({ cluster }: NemesisContext, numbers: readonly number[]): NodeProcess[] {
  return numbers.map((number) => cluster.nodes[number - 1]!)
}

export function formatNodes(numbers: readonly number[]): string {
  return `node${numbers.length === 1 ? '' : 's'} ${numbers.join(', ')}`
}
