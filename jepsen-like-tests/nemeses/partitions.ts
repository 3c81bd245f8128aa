import type { NodeProcess } from '../cluster/processes.js'
import { type BlockedLink, type Network, type NetworkHost, noFaults } from '../network/types.js'
import { pick, shuffled } from '../runner/random.js'
import { chooseNodes, findBusiestLeader, formatNodes, processesOf } from './targets.js'
import type { ActiveFault, Nemesis, NemesisContext } from './types.js'

const FLAP_MS = { on: 400, off: 300 }
/**
 * `settle` lets term checks be late or answered. `pause` is long enough for elections, and too short for the other nodes
 * to close their connections.
 */
const DEPOSE_MS = { settle: 80, pause: 1_300 }

/** The blocked links of a partition (a "grudge" in Jepsen). */
interface Partition {
  readonly description: string
  readonly blocks: readonly BlockedLink[]
}

function blockBothWays(left: readonly NetworkHost[], right: readonly NetworkHost[]): BlockedLink[] {
  return left.flatMap((a) =>
    right.flatMap((b) => [
      { from: a, to: b },
      { from: b, to: a },
    ]),
  )
}

function nodeNumbers({ cluster }: NemesisContext): number[] {
  return cluster.nodes.map((_, index) => index + 1)
}

function except(all: readonly number[], without: readonly number[]): number[] {
  return all.filter((number) => !without.includes(number))
}

function partition(options: {
  shape: string
  about: string
  nodesMin?: number
  plan: (context: NemesisContext) => Promise<Partition | null>
}): Nemesis {
  const { shape, about, nodesMin, plan } = options
  return {
    name: `partition-${shape}`,
    about,
    family: 'network',
    ...(nodesMin === undefined ? {} : { nodesMin }),
    whyUnsupported: async ({ whyNoPartitions }) => whyNoPartitions,
    inject: async (context): Promise<ActiveFault | null> => {
      const found = await plan(context)
      if (found === null) return null
      await imposeBlocks(context.network, found.blocks)
      return { description: `partition: ${found.description}`, heal: () => context.network.setFaults(noFaults) }
    },
  }
}

function imposeBlocks(network: Network, blocks: readonly BlockedLink[]): Promise<void> {
  return network.setFaults({ ...noFaults, blocks })
}

/** Splits the nodes into a majority and a minority; clients can reach both. */
const halves = partition({
  shape: 'halves',
  about: 'two halves, one of them a majority; clients reach both',
  plan: async (context) => {
    const order = shuffled(context.random, nodeNumbers(context))
    const right = order.splice(0, Math.floor(order.length / 2))
    return { description: `${formatNodes(order)} | ${formatNodes(right)}`, blocks: blockBothWays(order, right) }
  },
})

const isolate = partition({
  shape: 'isolate',
  about: 'one node is isolated from all other nodes and from clients',
  plan: async (context) => {
    const [isolated] = (await chooseNodes(context, 'one'))!
    const rest = except(nodeNumbers(context), [isolated!])
    return { description: `node ${isolated} isolated`, blocks: blockBothWays([isolated!], [...rest, 'clients']) }
  },
})

const leader = partition({
  shape: 'leader',
  about: 'the busiest leader is cut off from the other nodes; clients still reach it',
  plan: async (context) => {
    const isolated = await findBusiestLeader(context)
    if (isolated === null) return null
    return {
      description: `leader ${isolated} | the others`,
      blocks: blockBothWays([isolated], except(nodeNumbers(context), [isolated])),
    }
  },
})

const oneWay = partition({
  shape: 'one-way',
  about: 'the busiest leader can only receive from the other nodes, or only send to them',
  plan: async (context) => {
    const node = await findBusiestLeader(context)
    if (node === null) return null
    const rest = except(nodeNumbers(context), [node])
    if (context.random() < 0.5) {
      return { description: `leader ${node} can't send to the others`, blocks: rest.map((to) => ({ from: node, to })) }
    }
    return {
      description: `leader ${node} can't receive from the others`,
      blocks: rest.map((from) => ({ from, to: node })),
    }
  },
})

const pair = partition({
  shape: 'pair',
  about: 'two nodes do not reach each other, all others reach both',
  plan: async (context) => {
    const [a, b] = shuffled(context.random, nodeNumbers(context)) as [number, number]
    return { description: `node ${a} | node ${b}`, blocks: blockBothWays([a], [b]) }
  },
})

/** Jepsen's "majorities ring": each node reaches a majority, but no two nodes reach the same one. */
const ring = partition({
  shape: 'ring',
  about: 'each node reaches its two neighbours in a ring only (5 nodes)',
  nodesMin: 5,
  plan: async (context) => {
    const order = shuffled(context.random, nodeNumbers(context))
    const apart = order.flatMap((a, index) =>
      order.flatMap((b, otherIndex) => {
        const distance = Math.min(
          (otherIndex - index + order.length) % order.length,
          (index - otherIndex + order.length) % order.length,
        )
        return distance > 1 ? [{ from: a, to: b }] : []
      }),
    )
    return { description: `ring ${order.join('-')}`, blocks: apart }
  },
})

const bridge = partition({
  shape: 'bridge',
  about: 'two halves that only one node connects (5 nodes)',
  nodesMin: 5,
  plan: async (context) => {
    const [middle, ...rest] = shuffled(context.random, nodeNumbers(context)) as [number, ...number[]]
    const right = rest.splice(0, Math.floor(rest.length / 2))
    return {
      description: `${formatNodes(rest)} | bridge ${middle} | ${formatNodes(right)}`,
      blocks: blockBothWays(rest, right),
    }
  },
})

const peers = partition({
  shape: 'peers',
  about: 'no node reaches any other, clients reach all',
  plan: async (context) => {
    const all = nodeNumbers(context)
    return {
      description: 'no node reaches another',
      blocks: all.flatMap((from) => except(all, [from]).map((to) => ({ from, to }))),
    }
  },
})

const clients = partition({
  shape: 'clients',
  about: 'clients do not reach the busiest leader, the other nodes do; sometimes they reach no node',
  plan: async (context) => {
    const cutOff = context.random() < 0.3 ? nodeNumbers(context) : await chooseNodes(context, 'leader')
    if (cutOff === null) return null
    return { description: `clients | ${formatNodes(cutOff)}`, blocks: blockBothWays(['clients'], cutOff) }
  },
})

/** Each disconnection is long enough for an election to begin, and short enough to disturb it. */
const flapping: Nemesis = {
  name: 'partition-flapping',
  about: `one node is cut off for ${FLAP_MS.on} ms, connected for ${FLAP_MS.off} ms, repeatedly; often it is the leader`,
  family: 'network',
  whyUnsupported: async ({ whyNoPartitions }) => whyNoPartitions,
  inject: async (context) => {
    const isolated = (await chooseNodes(context, pick(context.random, ['one', 'leader', 'leader'])))?.[0]
    if (isolated === undefined) return null
    const rest = except(nodeNumbers(context), [isolated])
    let isHealed = false
    const flap = async (): Promise<void> => {
      while (!isHealed) {
        await imposeBlocks(context.network, blockBothWays([isolated], rest))
        await pauseFor(FLAP_MS.on)
        await context.network.setFaults(noFaults)
        if (!isHealed) await pauseFor(FLAP_MS.off)
      }
    }
    const flapLoop = flap()
    flapLoop.catch(() => {})
    return {
      description: `flapping: node ${isolated} | the others`,
      heal: async () => {
        isHealed = true
        await flapLoop
      },
    }
  },
}

/**
 * A leader that was merely paused finds its successor's messages when it resumes, and steps down before it reads a
 * request. This one hears only from a follower, so nothing but that follower's answer to a term check keeps it from
 * serving stale reads.
 */
const deposed: Nemesis = {
  name: 'partition-deposed',
  about: 'the busiest leader hears only one other node, and is paused until its ranges have new leaders',
  family: 'network',
  whyUnsupported: async ({ whyNoPartitions }) => whyNoPartitions,
  inject: async (context) => {
    const number = await findBusiestLeader(context)
    if (number === null) return null
    const [node] = processesOf(context, [number]) as [NodeProcess]
    const [heard, ...unheard] = shuffled(context.random, except(nodeNumbers(context), [number]))
    const refusedBefore = await refusedReadsOf(node)
    if (refusedBefore === null) return null
    await imposeBlocks(
      context.network,
      unheard.map((from) => ({ from, to: number })),
    )
    await pauseFor(DEPOSE_MS.settle)
    if (node.isUp) node.signal('SIGSTOP')
    await pauseFor(DEPOSE_MS.pause)
    if (node.isUp) node.signal('SIGCONT')
    await pauseFor(DEPOSE_MS.settle)
    const refused = Math.max(0, ((await refusedReadsOf(node)) ?? 0) - refusedBefore)
    return {
      description: `partition: leader ${number} was paused, and hears only node ${heard}, which refused ${refused} reads`,
      heal: () => context.network.setFaults(noFaults),
    }
  },
}

/** How many of the node's reads were refused by term checks. Null if another fault keeps the node from answering. */
async function refusedReadsOf({ httpAddress }: NodeProcess): Promise<number | null> {
  try {
    const response = await fetch(`http://${httpAddress}/metrics`, { signal: AbortSignal.timeout(500) })
    const sample = /^holdfast_term_check_reads_total\{outcome="refused"\} (\d+)/m.exec(await response.text())
    return Number(sample?.[1] ?? 0)
  } catch {
    return null
  }
}

function pauseFor(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** Network partitions of various shapes. */
export const partitionNemeses: readonly Nemesis[] = [
  halves,
  isolate,
  leader,
  oneWay,
  pair,
  ring,
  bridge,
  peers,
  clients,
  flapping,
  deposed,
]
