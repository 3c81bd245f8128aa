import { REGISTERS, registerAt } from '../workload/registers.js'
import type { LinkQuality } from '../world/network.js'
import type { SeededRandom } from '../world/random.js'
import type { FaultAction, PartitionShape, FaultTarget } from './fault-plan.js'

/** The inputs for generating a fault's parameters. */
export interface ActionDraw {
  readonly random: SeededRandom
  readonly nodes: number
}

/** A set of faults that a run enables or disables together. */
export interface FaultGroup {
  /** Probability that a run has this group. */
  readonly chance: number
  /** A generator for each fault, keyed by its `faultName`. */
  readonly faults: Readonly<Record<string, (draw: ActionDraw) => FaultAction>>
  /** The fault has no duration. Default false. */
  readonly isMomentary?: boolean
}

const COMMON = 0.75
const RARE = 0.4
/** A lease tolerates that two clocks differ in speed by a fifth, so each may be off by less than a tenth. */
const RATE_MAX = 0.09

/** All faults that a random plan can contain, except placement actions. */
export const groups: readonly FaultGroup[] = [
  {
    // Every run has crashes: a run without any proves little.
    chance: 1,
    faults: { crash: (draw) => ({ kind: 'crash', targets: [drawTarget(draw)] }) },
  },
  { chance: RARE, faults: { 'crash of many': (draw) => ({ kind: 'crash', targets: drawMany(draw) }) } },
  {
    chance: RARE,
    faults: {
      kill: (draw) => ({ kind: 'kill', targets: draw.random.chance(0.7) ? [drawTarget(draw)] : drawMany(draw) }),
      off: (draw) => ({ kind: 'off', target: drawTarget(draw) }),
    },
  },
  {
    chance: COMMON,
    faults: {
      'crash after': (draw) => ({
        kind: 'crash after',
        target: drawTarget(draw),
        operations: 1 + draw.random.below(30),
      }),
      'torn tail': (draw) => ({ kind: 'torn tail', target: drawTarget(draw) }),
    },
  },
  {
    chance: COMMON,
    faults: {
      pause: (draw) => ({ kind: 'pause', targets: [drawTarget(draw)], suspended: false }),
      suspend: (draw) => ({ kind: 'pause', targets: [drawTarget(draw)], suspended: true }),
    },
  },
  {
    chance: COMMON,
    faults: {
      'partition isolate': (draw) => ({ kind: 'partition', shape: 'isolate', targets: [drawTarget(draw)] }),
      'partition peers': (draw) => ({ kind: 'partition', shape: 'peers', targets: [drawTarget(draw)] }),
      'partition deaf': (draw) => ({ kind: 'partition', shape: 'deaf', targets: [drawTarget(draw)] }),
      'partition mute': (draw) => ({ kind: 'partition', shape: 'mute', targets: [drawTarget(draw)] }),
      'partition clients': (draw) => ({ kind: 'partition', shape: 'clients', targets: [drawTarget(draw)] }),
      'partition halves': (draw) => ({ kind: 'partition', shape: 'halves', targets: drawMinority(draw) }),
      'partition partial': (draw) => ({ kind: 'partition', shape: drawPartial(draw), targets: [drawTarget(draw)] }),
      'partition flapping': drawFlapping,
      'partition pair': (draw) => ({ kind: 'partition', shape: 'pair', targets: [drawTarget(draw)] }),
    },
  },
  {
    chance: COMMON,
    faults: {
      links: ({ random }) => ({ kind: 'links', quality: drawQuality(random, 1) }),
      link: (draw) => ({
        kind: 'link',
        target: drawTarget(draw),
        way: drawWay(draw),
        quality: drawQuality(draw.random, 2),
      }),
      clog: (draw) => ({ kind: 'clog', target: drawTarget(draw), way: drawWay(draw) }),
    },
  },
  {
    chance: RARE,
    faults: {
      'slow reader': (draw) => ({
        kind: 'slow reader',
        target: draw.random.chance(0.3) ? 'clients' : drawTarget(draw),
        everyMs: draw.random.pick([1, 5, 20]),
      }),
    },
  },
  {
    chance: RARE,
    faults: {
      'connections reset': (draw) => ({ kind: 'connections', how: 'reset', target: drawTarget(draw) }),
      'connections half open': (draw) => ({ kind: 'connections', how: 'half open', target: drawTarget(draw) }),
    },
    isMomentary: true,
  },
  {
    chance: RARE,
    faults: {
      wiped: (draw) => ({ kind: 'disk fault', mode: 'wiped', target: drawTarget(draw) }),
      'state lost': (draw) => ({ kind: 'disk fault', mode: 'state lost', target: drawTarget(draw) }),
      'entry corrupt': (draw) => ({ kind: 'disk fault', mode: 'entry corrupt', target: drawTarget(draw) }),
      'log corrupt': (draw) => ({ kind: 'disk fault', mode: 'log corrupt', target: drawTarget(draw) }),
      'record corrupt': (draw) => ({ kind: 'disk fault', mode: 'record corrupt', target: drawTarget(draw) }),
      'record hidden': (draw) => ({
        kind: 'disk fault',
        mode: 'record hidden',
        target: drawTarget(draw),
        ...(draw.random.fork('everywhere').chance(1 / 2) ? { isEverywhere: true } : {}),
      }),
      'snapshot corrupt': (draw) => ({ kind: 'disk fault', mode: 'snapshot corrupt', target: drawNode(draw) }),
      'rolled back': (draw) => ({ kind: 'disk fault', mode: 'rolled back', target: drawTarget(draw) }),
    },
  },
  {
    chance: RARE,
    faults: {
      full: (draw) => ({ kind: 'full', target: drawTarget(draw) }),
      hang: (draw) => ({
        kind: 'hang',
        target: drawTarget(draw),
        part: draw.random.fork('part').pick(['all', 'state']),
      }),
      fsync: (draw) => ({ kind: 'fsync', target: drawTarget(draw) }),
    },
  },
  { chance: RARE, faults: { 'logs swapped': (draw) => ({ kind: 'logs swapped', target: drawTarget(draw) }) } },
  {
    chance: RARE,
    faults: {
      slow: (draw) => ({ kind: 'slow', target: drawTarget(draw), factor: draw.random.pick([5, 50, 300]) }),
    },
  },
  { chance: RARE, faults: { transfer: () => ({ kind: 'transfer', target: 'leader' }) }, isMomentary: true },
  { chance: RARE, faults: { drain: (draw) => ({ kind: 'drain', target: drawTarget(draw) }) } },
  {
    chance: RARE,
    faults: {
      clock: (draw) => ({ kind: 'clock', target: drawTarget(draw), byMs: drawJump(draw.random) }),
      drift: (draw) => ({ kind: 'drift', target: drawTarget(draw), rate: draw.random.between(-RATE_MAX, RATE_MAX) }),
    },
  },
  { chance: RARE, faults: { split: drawSplit }, isMomentary: true },
]

/** The names of all faults. */
export const FAULT_NAMES: readonly string[] = groups.flatMap(({ faults }) => Object.keys(faults))

/** Creates a fault with random parameters by its name. */
export function drawAction(
  name: string,
  draw: ActionDraw,
): { readonly action: FaultAction; readonly isMomentary: boolean } {
  for (const { faults, isMomentary = false } of groups) {
    const make = faults[name]
    if (make !== undefined) return { action: make(draw), isMomentary }
  }
  throw new RangeError(`there is no fault '${name}'; there are ${FAULT_NAMES.join(', ')}`)
}

/** Generates a split at a random register, which never separates the two keys of a pair. */
export function drawSplit({ random }: Pick<ActionDraw, 'random'>): FaultAction {
  return { kind: 'split', key: registerAt(1 + random.below(REGISTERS - 1)) }
}

/** Generates a random link quality. A `severity` of 0 is a healthy link, and 1 is a bad one. */
export function drawQuality(random: SeededRandom, badness: number): LinkQuality {
  return {
    delayMs: random.between(0.05, 0.5 + 10 * badness),
    jitterMs: random.between(0, 1 + 20 * badness),
    loss: random.chance(0.5) ? random.between(0, 0.15 * badness) : 0,
    duplicate: random.chance(0.5) ? random.between(0, 0.1 * badness) : 0,
    straggle: random.chance(0.5) ? random.between(0, 0.1 * badness) : 0,
    straggleMs: random.between(10, 400),
  }
}

function drawTarget(draw: ActionDraw): FaultTarget {
  return draw.random.chance(0.6) ? 'leader' : drawNode(draw)
}

function drawNode({ random, nodes }: ActionDraw): number {
  return 1 + random.below(nodes)
}

/** Picks the largest minority of the nodes. */
function drawMinority(draw: ActionDraw): FaultTarget[] {
  const first = drawNode(draw)
  return Array.from({ length: (draw.nodes - 1) >> 1 }, (_, at) => 1 + ((first - 1 + at) % draw.nodes))
}

/** Picks the shape of a partial partition. A ring needs at least four nodes, or it would block nothing. */
function drawPartial({ random, nodes }: ActionDraw): PartitionShape {
  return nodes > 3 && random.chance(0.5) ? 'ring' : 'bridge'
}

function drawFlapping(draw: ActionDraw): FaultAction {
  const { random } = draw
  const shape = random.pick(['isolate', 'peers', 'deaf', 'mute', 'pair'] as const)
  return { kind: 'partition', shape, targets: [drawTarget(draw)], flapMs: Math.round(random.between(20, 700)) }
}

function drawWay({ random }: ActionDraw): 'in' | 'out' {
  return random.chance(0.5) ? 'in' : 'out'
}

/** Picks a majority of the nodes, or all of them. */
function drawMany({ random, nodes }: ActionDraw): FaultTarget[] {
  const count = random.chance(0.5) ? nodes : (nodes >> 1) + 1
  const first = random.below(nodes)
  return Array.from({ length: count }, (_, at) => 1 + ((first + at) % nodes))
}

/** Picks a clock jump of up to 300 ms, 5 s or an hour, in either direction. */
function drawJump(random: SeededRandom): number {
  const size = random.pick([300, 5_000, 3_600_000])
  return Math.round(random.between(0.5, 1) * size) * (random.chance(0.5) ? 1 : -1)
}
