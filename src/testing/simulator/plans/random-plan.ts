import type { LimitValues } from '../../../common/base/limits.js'
import type { SeededRandom } from '../world/random.js'
import { randomDirectedFaults } from './directed.js'
import { FAULT_GROUPS, type FaultGroup, randomFaultAction, randomLinkQuality } from './fault-groups.js'
import type { Fault, FaultPlan } from './fault-plan.js'
import { randomLimits, randomSizeLimits } from './random-limits.js'
import { randomRareChances } from './rare-paths.js'

const KiB = 1024
const DAY_MS = 86_400_000
/** Probability of five nodes in a run, which takes twice the time. */
const FIVE_NODES_CHANCE = 0.1
/** Probability that these five nodes hold only three replicas of each range, as in production. */
const SPARE_NODES_CHANCE = 0.5
/** Usual duration of an election that a crash has caused. */
const ELECTION_MS = 1_500

export interface RandomPlanOptions {
  /** The number of nodes. Default: usually 3, sometimes 5. */
  readonly nodes?: number
  /** Number of data ranges at the start. Default 3. */
  readonly ranges?: number
  /** The number of concurrent callers across all clients. Default 5. */
  readonly clients?: number
  /** Maximum pause of a client between two calls, in milliseconds. Default: random, from 30 to 90. */
  readonly thinkMsMax?: number
  /** Faults begin at `fromMs` or later, and the last one ends by `untilMs`. */
  readonly fromMs: number
  readonly untilMs: number
  /**
   * Selects the pairs of a fault and a phase, such as a crash during a split, that the plan aims at (see directed.ts).
   * Consecutive values together cover all pairs. Default: no fault waits for a phase.
   */
  readonly rotation?: number
  /** Factor by which faults come later and last longer. Default 1. */
  readonly timeScale?: number
  /**
   * Whether the plan may set small limits on request and queue sizes. The workload must be prepared for them. Default
   * false.
   */
  readonly allowSmallSizeLimits?: boolean
}

interface FaultWindow {
  readonly nodes: number
  readonly fromMs: number
  readonly untilMs: number
  readonly timeScale: number
}

/**
 * Generates a random fault plan, which combines two kinds of faults. Swarm faults are random, and so is the choice of
 * which fault groups a run uses and how often (swarm testing, Groce et al. 2012). Directed faults aim at a particular
 * phase that a second fault triggers, so that every fault is tested in every phase.
 */
export function randomFaultPlan(random: SeededRandom, options: RandomPlanOptions): FaultPlan {
  const { ranges = 3, fromMs, untilMs, rotation, timeScale = 1 } = options
  const nodes = options.nodes ?? (random.fork('nodes').chance(FIVE_NODES_CHANCE) ? 5 : 3)
  const window = { nodes, fromMs, untilMs, timeScale }
  const directed = rotation === undefined ? [] : randomDirectedFaults(random.fork('directed'), { ...window, rotation })
  const faults = [...randomSwarmFaults(random.fork('swarm'), window), ...directed]
  return {
    nodes,
    ...(nodes > 3 && random.fork('replicas').chance(SPARE_NODES_CHANCE) ? { replicas: 3 } : {}),
    ranges,
    ...randomClients(random.fork('clients'), options),
    thinkMsMax: options.thinkMsMax ?? random.fork('think').between(30, 90),
    faults: faults.sort((a, b) => a.atMs - b.atMs),
    healedMs: untilMs,
    clockOffsetsMs: randomClockOffsets(random, { nodes, faults }),
    syncMsMax: random.pick([0.5, 1, 5, 20]),
    quality: randomLinkQuality(random, 0.3),
    ...randomTuning(random.fork('tuning'), {
      nodes,
      ranges,
      allowSmallSizeLimits: options.allowSmallSizeLimits ?? false,
    }),
  }
}

/**
 * Offsets of the wall clocks. In some runs one clock is off by a day, as on a node that had no time source when it
 * started. That is not combined with faults that change other clocks: with two wrong clocks of three the right time
 * can't be known.
 */
function randomClockOffsets(
  random: SeededRandom,
  { nodes, faults }: { readonly nodes: number; readonly faults: readonly Fault[] },
): readonly number[] {
  const offsetsMs = Array.from({ length: nodes }, () => Math.floor(random.between(-400, 401)))
  const wrong = random.fork('wrong clock')
  const mayHaveWrongClock = nodes > 1 && faults.every(({ kind }) => kind !== 'clock')
  if (mayHaveWrongClock && wrong.chance(0.5)) offsetsMs[wrong.below(nodes)]! += wrong.pick([-DAY_MS, -DAY_MS, DAY_MS])
  return offsetsMs
}

/**
 * Distributes the concurrent callers over clients. Sometimes several callers share one client and therefore one
 * session.
 */
function randomClients(
  random: SeededRandom,
  { clients = 5 }: RandomPlanOptions,
): Pick<FaultPlan, 'clients' | 'callers'> {
  const callers = random.pick([1, 1, 2, 4])
  return callers === 1 ? { clients } : { clients: Math.max(1, Math.round(clients / callers)), callers }
}

/**
 * Picks the run's limits. Retention is always random. In half of all runs, the other limits and the rare code paths are
 * random too.
 */
function randomTuning(
  random: SeededRandom,
  { allowSmallSizeLimits, ...cluster }: { nodes: number; ranges: number; allowSmallSizeLimits: boolean },
): Partial<FaultPlan> {
  const retention = randomRetention(random.fork('kept'))
  if (random.chance(0.5)) return { limits: retention }
  const limits = { ...randomLimits(random.fork('limits')), ...retention }
  const rare = randomRareChances(random.fork('rare'))
  if (!allowSmallSizeLimits || random.chance(0.5)) return { limits, rare }
  const items = randomSizeLimits(random.fork('items'), cluster)
  // Some values exceed the limit on purpose.
  const paddingBytesMax = Math.round(1.02 * items.valueBytesMax!)
  // Enough simultaneous calls to fill the small queues.
  return { limits: { ...limits, ...items }, rare, paddingBytesMax, clients: 4, callers: 4 }
}

function randomRetention(random: SeededRandom): Partial<LimitValues> {
  return {
    logRetainedForFollowersBytes: random.pick([0, 16, 64, 512]) * KiB,
    stateSyncEveryBytes: random.pick([64, 256, 1024]) * KiB,
    historyRetentionMs: random.pick([2_000, 10_000, 600_000]),
    sessionRetentionMs: random.pick([3_000, 8_000, 20_000, 600_000]),
    historyPinMsMax: random.pick([1_000, 60_000]),
    scanPauseMsMax: random.pick([500, 60_000]),
    replayCommandsTarget: random.pick([20, 200, 1_000]),
  }
}

function randomSwarmFaults(random: SeededRandom, window: FaultWindow): Fault[] {
  const enabled = FAULT_GROUPS.filter(({ chance }) => random.chance(chance))
  const gapMs = random.between(800, 6_000) * window.timeScale
  const faults: Fault[] = []
  let atMs = window.fromMs
  for (;;) {
    atMs += random.between(0.2, 1.8) * gapMs
    const forMs = Math.round(random.between(100, 4_000) * window.timeScale)
    if (atMs + forMs >= window.untilMs) return faults
    const fault = randomFault(random, random.pick(enabled), { atMs: Math.round(atMs), forMs, nodes: window.nodes })
    faults.push(fault)
    if (fault.kind === 'crash' && atMs + ELECTION_MS < window.untilMs) {
      faults.push(...randomElectionCrashes(random, fault, window.nodes))
    }
    // Some faults overlap with the next one.
    if (random.chance(0.7)) atMs += fault.forMs
  }
}

function randomFault(
  random: SeededRandom,
  group: FaultGroup,
  { atMs, forMs, nodes }: { atMs: number; forMs: number; nodes: number },
): Fault {
  const { action, isMomentary } = randomFaultAction(random.pick(Object.keys(group.faults)), { random, nodes })
  return { atMs, forMs: isMomentary ? 0 : forMs, ...action }
}

/** Adds short crashes while the others elect a leader, as terms and votes must survive them. */
function randomElectionCrashes(random: SeededRandom, { atMs }: Fault, nodes: number): Fault[] {
  const count = random.chance(0.5) ? 0 : 1 + random.below(3)
  return Array.from({ length: count }, () => ({
    atMs: Math.round(atMs + random.between(0, ELECTION_MS - 200)),
    forMs: 1 + random.below(150),
    kind: 'crash',
    targets: [1 + random.below(nodes)],
  }))
}
