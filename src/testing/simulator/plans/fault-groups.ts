import { REGISTERS, registerAt } from '../workload/registers.js'
import type { LinkQuality } from '../world/network.js'
import type { SeededRandom } from '../world/random.js'
import type { FaultAction, FaultTarget, PartitionShape } from './fault-plan.js'

/** The inputs for generating a fault's parameters. */
export interface GeneratorInput {
  readonly random: SeededRandom
  readonly nodes: number
}

/** A set of faults that a run enables or disables together. */
export interface FaultGroup {
  /** Probability that a run has this group. */
  readonly chance: number
  /** A generator for each fault, keyed by its `faultName`. */
  readonly faults: Readonly<Record<string, (input: GeneratorInput) => FaultAction>>
  /** The fault has no duration. Default false. */
  readonly isMomentary?: boolean
}

const COMMON = 0.75
const RARE = 0.4
/**
 * The largest clock drift. Leader leases are safe while clock speeds differ by at most 20%, so each clock must be off
 * by less than 10%.
 */
const RATE_MAX = 0.09

/** All faults that a random plan can contain, except placement actions. */
export const FAULT_GROUPS: readonly FaultGroup[] = [
  {
    // Every run has crashes: a run without any proves little.
    chance: 1,
    faults: { crash: (input) => ({ kind: 'crash', targets: [randomTarget(input)] }) },
  },
  { chance: RARE, faults: { 'crash of many': (input) => ({ kind: 'crash', targets: randomMajority(input) }) } },
  {
    chance: RARE,
    faults: {
      kill: (input) => ({
        kind: 'kill',
        targets: input.random.chance(0.7) ? [randomTarget(input)] : randomMajority(input),
      }),
      off: (input) => ({ kind: 'off', target: randomTarget(input) }),
    },
  },
  {
    chance: COMMON,
    faults: {
      'crash after': (input) => ({
        kind: 'crash after',
        target: randomTarget(input),
        operations: 1 + input.random.below(30),
      }),
      'torn tail': (input) => ({ kind: 'torn tail', target: randomTarget(input) }),
    },
  },
  {
    chance: COMMON,
    faults: {
      pause: (input) => ({ kind: 'pause', targets: [randomTarget(input)], suspended: false }),
      suspend: (input) => ({ kind: 'pause', targets: [randomTarget(input)], suspended: true }),
    },
  },
  {
    chance: COMMON,
    faults: {
      'partition isolate': (input) => ({ kind: 'partition', shape: 'isolate', targets: [randomTarget(input)] }),
      'partition peers': (input) => ({ kind: 'partition', shape: 'peers', targets: [randomTarget(input)] }),
      'partition deaf': (input) => ({ kind: 'partition', shape: 'deaf', targets: [randomTarget(input)] }),
      'partition mute': (input) => ({ kind: 'partition', shape: 'mute', targets: [randomTarget(input)] }),
      'partition clients': (input) => ({ kind: 'partition', shape: 'clients', targets: [randomTarget(input)] }),
      'partition halves': (input) => ({ kind: 'partition', shape: 'halves', targets: randomMinority(input) }),
      'partition partial': (input) => ({
        kind: 'partition',
        shape: randomPartialShape(input),
        targets: [randomTarget(input)],
      }),
      'partition flapping': randomFlappingPartition,
      'partition pair': (input) => ({ kind: 'partition', shape: 'pair', targets: [randomTarget(input)] }),
    },
  },
  {
    chance: COMMON,
    faults: {
      links: ({ random }) => ({ kind: 'links', quality: randomLinkQuality(random, 1) }),
      link: (input) => ({
        kind: 'link',
        target: randomTarget(input),
        direction: randomDirection(input),
        quality: randomLinkQuality(input.random, 2),
      }),
      clog: (input) => ({ kind: 'clog', target: randomTarget(input), direction: randomDirection(input) }),
    },
  },
  {
    chance: RARE,
    faults: {
      'slow reader': (input) => ({
        kind: 'slow reader',
        target: input.random.chance(0.3) ? 'clients' : randomTarget(input),
        everyMs: input.random.pick([1, 5, 20]),
      }),
    },
  },
  {
    chance: RARE,
    faults: {
      'connections reset': (input) => ({ kind: 'connections', how: 'reset', target: randomTarget(input) }),
      'connections half open': (input) => ({ kind: 'connections', how: 'half open', target: randomTarget(input) }),
    },
    isMomentary: true,
  },
  {
    chance: RARE,
    faults: {
      wiped: (input) => ({ kind: 'disk fault', mode: 'wiped', target: randomTarget(input) }),
      'state lost': (input) => ({ kind: 'disk fault', mode: 'state lost', target: randomTarget(input) }),
      'entry corrupt': (input) => ({ kind: 'disk fault', mode: 'entry corrupt', target: randomTarget(input) }),
      'log corrupt': (input) => ({ kind: 'disk fault', mode: 'log corrupt', target: randomTarget(input) }),
      'record corrupt': (input) => ({ kind: 'disk fault', mode: 'record corrupt', target: randomTarget(input) }),
      'record hidden': (input) => ({
        kind: 'disk fault',
        mode: 'record hidden',
        target: randomTarget(input),
        ...(input.random.fork('everywhere').chance(1 / 2) ? { isEverywhere: true } : {}),
      }),
      'snapshot corrupt': (input) => ({ kind: 'disk fault', mode: 'snapshot corrupt', target: randomNode(input) }),
      'rolled back': (input) => ({ kind: 'disk fault', mode: 'rolled back', target: randomTarget(input) }),
    },
  },
  {
    chance: RARE,
    faults: {
      full: (input) => ({
        kind: 'full',
        target: randomTarget(input),
        ...input.random.fork('reserve').pick([{}, {}, { reserveLeft: 0.9 }, { reserveLeft: 0.25 }]),
      }),
      hang: (input) => ({
        kind: 'hang',
        target: randomTarget(input),
        part: input.random.fork('part').pick(['all', 'state']),
      }),
      fsync: (input) => ({ kind: 'fsync', target: randomTarget(input) }),
    },
  },
  { chance: RARE, faults: { 'logs swapped': (input) => ({ kind: 'logs swapped', target: randomTarget(input) }) } },
  {
    chance: RARE,
    faults: {
      slow: (input) => ({ kind: 'slow', target: randomTarget(input), factor: input.random.pick([5, 50, 300]) }),
    },
  },
  { chance: RARE, faults: { transfer: () => ({ kind: 'transfer', target: 'leader' }) }, isMomentary: true },
  { chance: RARE, faults: { drain: (input) => ({ kind: 'drain', target: randomTarget(input) }) } },
  {
    chance: RARE,
    faults: {
      clock: (input) => ({ kind: 'clock', target: randomTarget(input), byMs: randomClockJump(input.random) }),
      drift: (input) => ({
        kind: 'drift',
        target: randomTarget(input),
        rate: input.random.between(-RATE_MAX, RATE_MAX),
      }),
    },
  },
  { chance: RARE, faults: { split: randomSplit }, isMomentary: true },
]

/** The names of all faults. */
export const FAULT_NAMES: readonly string[] = FAULT_GROUPS.flatMap(({ faults }) => Object.keys(faults))

/** Creates a fault with random parameters by its name. */
export function randomFaultAction(
  name: string,
  input: GeneratorInput,
): { readonly action: FaultAction; readonly isMomentary: boolean } {
  for (const { faults, isMomentary = false } of FAULT_GROUPS) {
    const make = faults[name]
    if (make !== undefined) return { action: make(input), isMomentary }
  }
  throw new RangeError(`there is no fault '${name}'; there are ${FAULT_NAMES.join(', ')}`)
}

/**
 * Generates a split at a random register (a key of the workload). It never separates two keys that the workload writes
 * as a pair.
 */
export function randomSplit({ random }: Pick<GeneratorInput, 'random'>): FaultAction {
  return { kind: 'split', key: registerAt(1 + random.below(REGISTERS - 1)) }
}

/** Generates a random link quality. A `severity` of 0 is a healthy link, and 1 is a bad one. */
export function randomLinkQuality(random: SeededRandom, severity: number): LinkQuality {
  return {
    delayMs: random.between(0.05, 0.5 + 10 * severity),
    jitterMs: random.between(0, 1 + 20 * severity),
    loss: random.chance(0.5) ? random.between(0, 0.15 * severity) : 0,
    duplicate: random.chance(0.5) ? random.between(0, 0.1 * severity) : 0,
    straggle: random.chance(0.5) ? random.between(0, 0.1 * severity) : 0,
    straggleMs: random.between(10, 400),
  }
}

function randomTarget(input: GeneratorInput): FaultTarget {
  return input.random.chance(0.6) ? 'leader' : randomNode(input)
}

function randomNode({ random, nodes }: GeneratorInput): number {
  return 1 + random.below(nodes)
}

/** Picks the largest minority of the nodes. */
function randomMinority(input: GeneratorInput): FaultTarget[] {
  const first = randomNode(input)
  return Array.from({ length: (input.nodes - 1) >> 1 }, (_, index) => 1 + ((first - 1 + index) % input.nodes))
}

/** Picks the shape of a partial partition. A ring needs at least four nodes, or it would block nothing. */
function randomPartialShape({ random, nodes }: GeneratorInput): PartitionShape {
  return nodes > 3 && random.chance(0.5) ? 'ring' : 'bridge'
}

function randomFlappingPartition(input: GeneratorInput): FaultAction {
  const { random } = input
  const shape = random.pick(['isolate', 'peers', 'deaf', 'mute', 'pair'] as const)
  return { kind: 'partition', shape, targets: [randomTarget(input)], flapMs: Math.round(random.between(20, 700)) }
}

function randomDirection({ random }: GeneratorInput): 'in' | 'out' {
  return random.chance(0.5) ? 'in' : 'out'
}

/** Picks a majority of the nodes, or all of them. */
function randomMajority({ random, nodes }: GeneratorInput): FaultTarget[] {
  const count = random.chance(0.5) ? nodes : (nodes >> 1) + 1
  const first = random.below(nodes)
  return Array.from({ length: count }, (_, index) => 1 + ((first + index) % nodes))
}

/** Picks a clock jump of up to 300 ms, 5 s or an hour, in either direction. */
function randomClockJump(random: SeededRandom): number {
  const size = random.pick([300, 5_000, 3_600_000])
  return Math.round(random.between(0.5, 1) * size) * (random.chance(0.5) ? 1 : -1)
}
