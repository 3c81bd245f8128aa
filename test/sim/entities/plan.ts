import type { AppLimitName } from '../../../src/app/entity/limits.js'
import { HOST_FAULTS, type HostFault } from '../../../src/testing/simulator/hosts/host-faults.js'
import { randomFaultPlan } from '../../../src/testing/simulator/plans/draw-plan.js'
import type { FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { withMoves } from '../../../src/testing/simulator/plans/moving.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'

/** What a seed decides before its run. Times are in milliseconds. */
export interface EntityPlan {
  /** Nodes and their faults. Its `healedMs` also ends the faults of hosts. */
  readonly store: FaultPlan
  readonly hosts: number
  readonly hostFaults: readonly HostFault[]
  readonly faultGapMs: number
  /** One host is paused for more than a minute. */
  readonly isLong: boolean
  readonly deploys: boolean
  /** The run goes on until memory and wake rows must be empty. */
  readonly drains: boolean
  readonly groups: number
  readonly historyMs: number
  /** Mean time between two actions of callers. */
  readonly thinkMs: number
  readonly limits: Partial<Record<AppLimitName, number>>
}

/** These are met by the simulation of workflows and consumers. */
export type WorkLimitName = 'bufferedIndexEntriesMax' | 'pendingTasksMax' | 'reportsMax' | 'noWorkerMs' | 'deadLetterEntitiesMax'

export const smallLimits: Readonly<Record<Exclude<AppLimitName, WorkLimitName>, readonly number[]>> = {
  rowBytesMax: [1_500],
  snapshotAfterBytes: [1, 600],
  commitBytesMax: [300, 1_000],
  commitRowsMax: [1, 4],
  shardCallsMax: [2, 8],
  hostBytesMax: [2_000],
  callerCallsMax: [12],
  callerBytesMax: [3_000],
  requestCallsMax: [1, 3],
  messageBytesTarget: [100, 600],
  activationsMax: [1, 4],
  activationBytesMax: [500],
  idleMs: [100, 1_000],
  recentCallsMs: [150, 500],
  logReadsMax: [1],
  feedStepsMax: [1, 3],
  feedBytesMax: [200],
  watchersMax: [1, 2],
  failuresMax: [1, 2],
  callTimeAheadMsMax: [100],
  timerIndexPeriodMs: [700, 2_000],
  keySearchCommitsMax: [2],
  entityFeedsMax: [1],
  unpackedBytesMax: [1, 300],
}

/** With the values of production, little of what depends on these would happen in a run of seconds. */
const MOSTLY_SMALL: readonly string[] = ['snapshotAfterBytes', 'idleMs', 'timerIndexPeriodMs']
const LONG_EVERY = 40
/** Part of the runs in which nodes join and leave. */
const MOVING = 0.15
const ACTIONS = 90
/** The store has seeds of its own; with room in its caches a run is faster. */
const ROOMY = {
  latestCacheBytes: 256 * 1024,
  writeBufferBytesMax: 256 * 1024,
  tailBytesMax: 256 * 1024,
  coldReadsInFlightMax: 64,
}

export function drawEntityPlan(seed: number): EntityPlan {
  const random = new SeededRandom(seed).fork('entity plan')
  const isLong = seed % LONG_EVERY === 0
  const faultDurationMs = isLong ? 70_000 : random.pick([6_000, 9_000])
  const limits = Object.fromEntries(
    Object.entries(smallLimits)
      .filter(([name]) => random.chance(MOSTLY_SMALL.includes(name) ? 0.75 : 0.25))
      .map(([name, values]) => [name, random.pick(values)]),
  )
  const hosts = random.pick(isLong ? [2] : [1, 2, 2, 3, 3])
  // A single host keeps its groups while it repeats their commits; several fight for them if they disagree.
  const favored = hosts === 1 ? 'deaf to nodes' : random.pick(['partitioned from hosts', 'zombie'] as const)
  return {
    store: drawStore(random.fork('store'), faultDurationMs),
    hosts,
    hostFaults: [favored, favored, ...HOST_FAULTS.filter(() => random.chance(0.4))],
    faultGapMs: faultDurationMs / random.pick([4, 8, 16]),
    isLong,
    deploys: random.chance(0.3),
    drains: 'idleMs' in limits && 'timerIndexPeriodMs' in limits && random.chance(0.2),
    groups: random.pick([1, 2, 3]),
    historyMs: random.pick([1_000, 3_000, 3_600_000]),
    thinkMs: faultDurationMs / ACTIONS / (isLong ? 2 : 1),
    limits,
  }
}

function drawStore(random: SeededRandom, untilMs: number): FaultPlan {
  const nodes = random.chance(0.2) ? 3 : 1
  const drawn = randomFaultPlan(random, { nodes, ranges: 1, fromMs: 0, untilMs, tempo: 0.7 })
  const moves = random.fork('moves')
  const plan = moves.chance(MOVING) ? withMoves(drawn, moves) : drawn
  // The clock of a single node is the cluster's time, which timers have to follow wherever it goes.
  const faults = plan.faults.filter(({ kind }) => kind !== 'split' && (nodes > 1 || kind !== 'clock'))
  const quality = random.chance(0.3) ? plan.quality : { ...healthyLink, jitterMs: random.pick([0.2, 5, 15]) }
  // The checks at the end scan all rows, for longer than a second.
  const { historyPinMsMax: _, ...limits } = plan.limits ?? {}
  return { ...plan, faults, quality, limits, ...(random.chance(0.8) ? { limits: ROOMY, rare: {} } : {}) }
}
