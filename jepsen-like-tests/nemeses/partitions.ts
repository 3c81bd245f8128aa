import { type Block, type Host, type Network, noFaults } from '../network/types.js'
import { pick, shuffled } from '../runner/random.js'
import { choose, leaderOf, named } from './targets.js'
import type { Nemesis, NemesisContext, Strike } from './types.js'

const FLAP_MS = { on: 400, off: 300 }

/** Which hosts are cut off from each other, and a description. null: not possible now. */
interface Cut {
  readonly what: string
  readonly blocks: readonly Block[]
}

function both(left: readonly Host[], right: readonly Host[]): Block[] {
  return left.flatMap((a) =>
    right.flatMap((b) => [
      { from: a, to: b },
      { from: b, to: a },
    ]),
  )
}

function numbersOf({ cluster }: NemesisContext): number[] {
  return cluster.nodes.map((_, at) => at + 1)
}

function others(all: readonly number[], without: readonly number[]): number[] {
  return all.filter((number) => !without.includes(number))
}

function partition(options: {
  shape: string
  about: string
  nodesMin?: number
  cut: (context: NemesisContext) => Promise<Cut | null>
}): Nemesis {
  const { shape, about, nodesMin, cut } = options
  return {
    name: `partition-${shape}`,
    about,
    family: 'network',
    ...(nodesMin === undefined ? {} : { nodesMin }),
    whyNot: async ({ noBlocks }) => noBlocks,
    strike: async (context): Promise<Strike | null> => {
      const found = await cut(context)
      if (found === null) return null
      await imposeBlocks(context.network, found.blocks)
      return { what: `partition: ${found.what}`, heal: () => context.network.impose(noFaults) }
    },
  }
}

function imposeBlocks(network: Network, blocks: readonly Block[]): Promise<void> {
  return network.impose({ ...noFaults, blocks })
}

/** Splits the nodes into a majority and a minority; clients can reach both. */
const halves = partition({
  shape: 'halves',
  about: 'two halves, one of them a majority; clients reach both',
  cut: async (context) => {
    const order = shuffled(context.random, numbersOf(context))
    const right = order.splice(0, Math.floor(order.length / 2))
    return { what: `${named(order)} | ${named(right)}`, blocks: both(order, right) }
  },
})

const isolate = partition({
  shape: 'isolate',
  about: 'one node alone, without clients',
  cut: async (context) => {
    const [alone] = (await choose(context, 'one'))!
    const rest = others(numbersOf(context), [alone!])
    return { what: `node ${alone} alone`, blocks: both([alone!], [...rest, 'clients']) }
  },
})

const leader = partition({
  shape: 'leader',
  about: 'the busiest leader is cut off from the other nodes; clients still reach it',
  cut: async (context) => {
    const alone = await leaderOf(context)
    if (alone === null) return null
    return { what: `leader ${alone} | the others`, blocks: both([alone], others(numbersOf(context), [alone])) }
  },
})

const oneWay = partition({
  shape: 'one-way',
  about: 'the busiest leader can only receive from the other nodes, or only send to them',
  cut: async (context) => {
    const node = await leaderOf(context)
    if (node === null) return null
    const rest = others(numbersOf(context), [node])
    if (context.random() < 0.5) {
      return { what: `leader ${node} can't send to the others`, blocks: rest.map((to) => ({ from: node, to })) }
    }
    return { what: `leader ${node} can't receive from the others`, blocks: rest.map((from) => ({ from, to: node })) }
  },
})

const pair = partition({
  shape: 'pair',
  about: 'two nodes do not reach each other, all others reach both',
  cut: async (context) => {
    const [a, b] = shuffled(context.random, numbersOf(context)) as [number, number]
    return { what: `node ${a} and node ${b} from each other`, blocks: both([a], [b]) }
  },
})

/** Each node can reach a majority, but no two the same one. */
const ring = partition({
  shape: 'ring',
  about: 'each node reaches its two neighbours in a ring only (5 nodes)',
  nodesMin: 5,
  cut: async (context) => {
    const order = shuffled(context.random, numbersOf(context))
    const apart = order.flatMap((a, at) =>
      order.flatMap((b, bt) => {
        const distance = Math.min((bt - at + order.length) % order.length, (at - bt + order.length) % order.length)
        return distance > 1 ? [{ from: a, to: b }] : []
      }),
    )
    return { what: `ring ${order.join('-')}`, blocks: apart }
  },
})

const bridge = partition({
  shape: 'bridge',
  about: 'two halves that only one node connects (5 nodes)',
  nodesMin: 5,
  cut: async (context) => {
    const [middle, ...rest] = shuffled(context.random, numbersOf(context)) as [number, ...number[]]
    const right = rest.splice(0, Math.floor(rest.length / 2))
    return { what: `${named(rest)} | bridge ${middle} | ${named(right)}`, blocks: both(rest, right) }
  },
})

const peers = partition({
  shape: 'peers',
  about: 'no node reaches any other, clients reach all',
  cut: async (context) => {
    const all = numbersOf(context)
    return {
      what: 'no node reaches another',
      blocks: all.flatMap((from) => others(all, [from]).map((to) => ({ from, to }))),
    }
  },
})

const clients = partition({
  shape: 'clients',
  about: 'clients do not reach the busiest leader, the other nodes do; sometimes they reach no node',
  cut: async (context) => {
    const cutOff = context.random() < 0.3 ? numbersOf(context) : await choose(context, 'leader')
    if (cutOff === null) return null
    return { what: `clients | ${named(cutOff)}`, blocks: both(['clients'], cutOff) }
  },
})

/** Long enough for an election to begin, and short enough to disturb it. */
const flapping: Nemesis = {
  name: 'partition-flapping',
  about: `one node is cut off for ${FLAP_MS.on} ms, connected for ${FLAP_MS.off} ms, repeatedly; often it is the leader`,
  family: 'network',
  whyNot: async ({ noBlocks }) => noBlocks,
  strike: async (context) => {
    const alone = (await choose(context, pick(context.random, ['one', 'leader', 'leader'])))?.[0]
    if (alone === undefined) return null
    const rest = others(numbersOf(context), [alone])
    let isHealed = false
    const flap = async (): Promise<void> => {
      while (!isHealed) {
        await imposeBlocks(context.network, both([alone], rest))
        await pauseFor(FLAP_MS.on)
        await context.network.impose(noFaults)
        if (!isHealed) await pauseFor(FLAP_MS.off)
      }
    }
    const flapped = flap()
    flapped.catch(() => {})
    return {
      what: `flapping: node ${alone} | the others`,
      heal: async () => {
        isHealed = true
        await flapped
      },
    }
  },
}

function pauseFor(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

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
]
