import { slowNode as throttleCpu, whyNoSlowNodes } from '../faults/slow-node.js'
import { pick } from '../runner/random.js'
import { ActiveFaults } from './active-faults.js'
import { chooseNodes, formatNodes, processesOf } from './targets.js'
import type { Nemesis } from './types.js'

const activeFaults = new ActiveFaults()

export const slowNode: Nemesis = {
  name: 'slow-node',
  about: 'one node, or the busiest leader, is limited to between 5 and 20 % of a core',
  family: 'processes',
  whyUnsupported: () => whyNoSlowNodes(),
  prepare: async (plan) => activeFaults.prepare(plan, 'slow-node'),
  inject: async (context) => {
    const numbers = await chooseNodes(context, pick(context.random, ['one', 'leader']))
    if (numbers === null) return null
    const [node] = processesOf(context, numbers)
    if (node === undefined || !node.isUp) return null
    const percent = pick(context.random, [5, 10, 20])
    const heal = activeFaults.add(await throttleCpu({ pid: node.pid, percent }))
    return { description: `${formatNodes(numbers)} slowed down to ${percent} % of a core`, heal }
  },
}
