import { type Fault, type FaultPlan, faultName } from '../../../src/testing/simulator/plans/fault-plan.js'
import { randomWatchLimits } from '../../../src/testing/simulator/plans/random-limits.js'
import { type RandomPlanOptions, randomFaultPlan } from '../../../src/testing/simulator/plans/random-plan.js'
import { registerAt } from '../../../src/testing/simulator/workload/registers.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { withMerges } from './merges.js'
import { withPlacementFaults } from './random-placement.js'

/**
 * The kinds of simulation runs. The seed selects the kind.
 *
 * - 'minute': about a minute of dense faults, some timed to hit elections, splits and the like. Most seeds get this.
 * - 'hour': an hour with production retention times, and faults that last for minutes.
 * - 'many ranges': a hundred ranges.
 * - 'large state': so much data that snapshots exceed their time limit and must resume.
 * - 'one node': each range has one voter, so there is no other replica to recover from.
 * - 'slow': links and disks are slow all the time.
 */
export const RUN_KINDS = ['minute', 'hour', 'many ranges', 'large state', 'one node', 'slow'] as const

export type RunKind = (typeof RUN_KINDS)[number]

/** One in this many seeds is of the kind; all others are 'minute'. */
const ONE_IN: Readonly<Record<Exclude<RunKind, 'minute'>, number>> = {
  hour: 60,
  'many ranges': 60,
  'large state': 40,
  'one node': 60,
  slow: 80,
}

const HOUR_MS = 3_600_000
/**
 * The number of read-only clients in 'large state' runs, so that replicas are read even while they install a snapshot.
 */
const READERS = 3
/** The fraction of runs that have watchers. */
const WATCHERS_CHANCE = 0.25
const WATCHERS = 2
/** The fraction of runs that take backups. */
const BACKUPS_CHANCE = 0.12
/** The fraction of runs in which ranges split by size. */
const SPLIT_BY_SIZE_CHANCE = 0.2
/** The fraction of 'minute' runs in which ranges merge all the time. */
const MERGES_CHANCE = 0.3
/** The fraction of runs in which nodes join and leave. */
const PLACEMENT_FAULTS_CHANCE = 0.2
const SPLIT_EVERY_MS = 80
/** There are no faults before this time. */
const FROM_MS = 2_000

export function runKindOf(seed: number): RunKind {
  const random = new SeededRandom(seed).fork('kind')
  const others = RUN_KINDS.filter((kind) => kind !== 'minute')
  return others.find((kind) => random.chance(1 / ONE_IN[kind])) ?? 'minute'
}

/** Creates the plan for a seed of this kind. `options` apply only to the kind 'minute'. */
export function randomPlanOfKind(kind: RunKind, seed: number, options: Partial<RandomPlanOptions> = {}): FaultPlan {
  const base = maybeAddPlacementFaults(kind, randomBasePlan(kind, seed, options), new SeededRandom(seed).fork('moves'))
  const merging = new SeededRandom(seed).fork('merges')
  const merged = kind === 'minute' && merging.chance(MERGES_CHANCE) ? withMerges(base, merging) : base
  const sized = maybeSplitBySize(kind, merged, new SeededRandom(seed).fork('sizes'))
  const isBackedUp =
    !['hour', 'many ranges', 'slow'].includes(kind) && new SeededRandom(seed).fork('backups').chance(BACKUPS_CHANCE)
  const plan = isBackedUp ? { ...sized, backups: true } : sized
  const random = new SeededRandom(seed).fork('watchers')
  // An hour of waiting for changes would take long and show little.
  if (kind === 'hour' || !random.chance(WATCHERS_CHANCE)) return plan
  // With small limits, catching up with many ranges or over slow links takes longer than a run waits.
  const limits = kind === 'many ranges' || kind === 'slow' ? {} : randomWatchLimits(random)
  return { ...plan, watchers: WATCHERS, limits: { ...plan.limits, ...limits } }
}

function maybeAddPlacementFaults(kind: RunKind, plan: FaultPlan, random: SeededRandom): FaultPlan {
  const isMoving = kind !== 'hour' && kind !== 'many ranges' && random.chance(PLACEMENT_FAULTS_CHANCE)
  if (!isMoving) return plan
  // A single node's clock defines the cluster's time. If it jumped ahead, nodes that join later would reject its
  // versions.
  const faults = plan.faults.filter(({ kind }) => plan.nodes > 1 || kind !== 'clock')
  return withPlacementFaults({ ...plan, faults }, random)
}

function maybeSplitBySize(kind: RunKind, plan: FaultPlan, random: SeededRandom): FaultPlan {
  if (kind === 'hour' || !random.chance(SPLIT_BY_SIZE_CHANCE)) return plan
  return { ...plan, limits: { ...plan.limits, splitBytes: random.pick([4, 16, 64]) * 1024 } }
}

function randomBasePlan(kind: RunKind, seed: number, options: Partial<RandomPlanOptions>): FaultPlan {
  const random = new SeededRandom(seed).fork('plan')
  const generate = (overrides: Partial<RandomPlanOptions>): FaultPlan =>
    randomFaultPlan(random, { fromMs: FROM_MS, untilMs: 50_000, allowSmallSizeLimits: true, ...overrides })
  switch (kind) {
    case 'minute':
      return { ...generate({ rotation: seed, ...options }), outages: 1 }
    case 'hour':
      return hourPlan(generate({ nodes: 3, clients: 3, thinkMsMax: 4_000, untilMs: HOUR_MS, timeScale: 40 }))
    case 'many ranges':
      return manyRangesPlan(generate({ nodes: 3, ranges: 1, untilMs: 25_000 }))
    case 'large state':
      return largeStatePlan(generate({ nodes: 3, ranges: 1 }), random.fork('large'))
    case 'one node':
      return singleReplicaPlan(generate({ nodes: 1 }), random.fork('others'))
    case 'slow':
      return { ...generate({ nodes: 3, untilMs: 240_000, timeScale: 4 }), ...slowHardware(random.fork('slow')) }
  }
}

/** Adapts a plan to a one-hour run: retention is as in production, and ticks are longer to save CPU time. */
function hourPlan(plan: FaultPlan): FaultPlan {
  const { historyRetentionMs: _, sessionRetentionMs: __, digestIntervalMs: ___, ...limits } = plan.limits ?? {}
  return { ...plan, limits: { ...limits, tickMs: 100 } }
}

/** Adds 100 splits in ascending key order, as sequential writes would cause. */
function manyRangesPlan(plan: FaultPlan): FaultPlan {
  const registers = 128
  const splits = Array.from({ length: 100 }, (_, index): Fault => {
    return { kind: 'split', key: registerAt(index + 1, registers), atMs: SPLIT_EVERY_MS * index, forMs: 0 }
  })
  return { ...plan, registers, faults: [...splits, ...plan.faults] }
}

function largeStatePlan(plan: FaultPlan, random: SeededRandom): FaultPlan {
  const limits = {
    ...plan.limits,
    snapshotBytesPerSecondMax: random.pick([32, 64]) * 1024,
    logRetainedForFollowersBytes: random.pick([0, 16, 64]) * 1024,
    snapshotChunkBytes: random.pick([4, 16]) * 1024,
    snapshotMsMax: random.fork('long').pick([500, 1_000]),
    historyRetentionMs: 10_000,
  }
  // Losing the state forces at least one full snapshot.
  const target = random.fork('lost').pick([1, 2, 3])
  const lost: Fault = { atMs: 15_000, forMs: 100, waitMs: 20_000, kind: 'disk fault', mode: 'state lost', target }
  const paddingBytesMax = Math.min(4_000, limits.valueBytesMax ?? 4_000)
  const large = { ...plan, registers: 64, paddingBytesMax, readers: READERS }
  if (random.fork('whole').chance(0.5)) return { ...large, faults: [...plan.faults, lost], limits }
  // In the other runs, force frequent and fast full snapshots. Otherwise a state would rarely be replaced while a
  // client reads it.
  const fastSnapshots = {
    snapshotBytesPerSecondMax: 256 * 1024,
    // The cluster's rate is the lower one, so that the throttle delays chunks too.
    snapshotBytesPerSecond: 192 * 1024,
    snapshotMsMax: 4_000,
  }
  return { ...large, limits: { ...limits, ...fastSnapshots }, rare: { ...plan.rare, 'whole snapshot': 0.5 } }
}

/**
 * Adapts a plan to a replication factor of one. It removes the faults that lose data, since there is no other copy, and
 * the faults between nodes. Half of these plans have three nodes, but still one voter per range.
 */
function singleReplicaPlan(plan: FaultPlan, random: SeededRandom): FaultPlan {
  const isSurvivable = (fault: Fault): boolean => {
    if (fault.kind === 'partition') return fault.shape === 'clients' && fault.flapMs === undefined
    return (
      !['disk fault', 'logs swapped', 'transfer', 'link'].includes(fault.kind) && faultName(fault) !== 'crash of many'
    )
  }
  const others = random.chance(0.5) ? { nodes: 3, replicas: 1 } : {}
  return { ...plan, ...others, faults: plan.faults.filter(isSurvivable) }
}

function slowHardware(random: SeededRandom): Pick<FaultPlan, 'syncMsMax' | 'quality'> {
  return {
    syncMsMax: random.pick([50, 150]),
    quality: {
      delayMs: random.between(10, 60),
      jitterMs: random.between(10, 80),
      loss: random.between(0, 0.03),
      duplicate: random.between(0, 0.03),
      straggle: random.between(0, 0.03),
      straggleMs: 400,
    },
  }
}
