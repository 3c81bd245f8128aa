import { PHASES, type Phase } from '../faults/phases.js'
import { healthyLink } from '../world/network.js'
import { SeededRandom } from '../world/random.js'
import { FAULT_NAMES, randomFaultAction, randomSplit } from './fault-groups.js'
import type { DiskFaultMode, Fault, FaultAction, FaultPlan } from './fault-plan.js'

/**
 * A fault, and the phase (an activity of the cluster, such as an election or a split) during which it should take
 * effect.
 *
 * Randomly timed faults rarely hit a phase that lasts milliseconds. So this file generates directed faults, each aimed
 * at one cell of the table of faults and phases. For 'crash' during 'split', for example, it plans a split as the
 * trigger, and a crash that waits for the split to begin.
 */
export interface CoverageCell {
  readonly name: string
  readonly phase: Phase
}

/** Every fault in every phase. */
export const COVERAGE_CELLS: readonly CoverageCell[] = FAULT_NAMES.flatMap((name) =>
  PHASES.map((phase) => ({ name, phase })),
)

/**
 * How often the cells of each phase are chosen. Elections, snapshots, membership changes and recoveries are often
 * caused by other faults, so many faults hit them by chance. Splits, transfers and restarts last only milliseconds.
 */
const WEIGHTS: Readonly<Record<Phase, number>> = {
  idle: 5,
  election: 1,
  snapshot: 3,
  split: 5,
  transfer: 5,
  membership: 1,
  restart: 4,
  recovery: 1,
}
/**
 * The weight of data loss faults that occur only when aimed for, and that must wait for recovery from earlier data
 * loss.
 */
const RARE_WEIGHT = 5
/**
 * The weight of corrupting a snapshot while another node restarts. Two of three attempts miss, because the snapshot is
 * already installed or none of it has arrived.
 */
const RAREST_WEIGHT = 24
/** Weight of a partial partition, which needs a middle node and both sides to be running. */
const PARTIAL_WEIGHT = 8
const RARE_FAULTS: ReadonlySet<string> = new Set<DiskFaultMode>([
  'entry corrupt',
  'log corrupt',
  'record corrupt',
  'record hidden',
  'snapshot corrupt',
  'rolled back',
])
const WEIGHTED_CELLS = COVERAGE_CELLS.flatMap((cell) => Array.from({ length: weightOf(cell) }, () => cell))

/**
 * The step through `WEIGHTED_CELLS`. It is large, so that consecutive cells differ in fault and phase, and coprime to
 * the length, so that every cell is reached.
 */
const STRIDE = coprimeTo(WEIGHTED_CELLS.length, Math.round(WEIGHTED_CELLS.length * 0.618))
/** Number of cells per plan, distributed evenly over its time. */
const CELLS_PER_PLAN = 26
/** A phase usually begins within this time after the fault that is meant to cause it. */
const WAIT_MS = 3_500
/**
 * How long a fault waits for its phase in total. If the intended trigger fails, another fault may still cause the
 * phase.
 */
const PHASE_WAIT_MS = 20_000
/** How long a triggering fault may itself wait, for data loss to be allowed or for a phase of its own. */
const TRIGGER_WAIT_MS = 1_500
/** A node that was down for this long needs a snapshot afterwards. */
const SNAPSHOT_AFTER_MS = 2_000
const SCENARIO_FROM_MS = 1_000

interface DirectedFaultOptions {
  readonly nodes: number
  readonly fromMs: number
  readonly untilMs: number
  /** The plan's position in the rotation through all cells. Plans with consecutive values together cover every cell. */
  readonly rotation: number
}

function weightOf({ name, phase }: CoverageCell): number {
  // Only a snapshot in transit can be corrupted, and then the cluster is not idle.
  if (name === 'snapshot corrupt' && phase === 'idle') return 0
  if (name === 'snapshot corrupt' && phase === 'restart') return RAREST_WEIGHT
  if (name === 'partition partial' && phase === 'idle') return PARTIAL_WEIGHT
  return RARE_FAULTS.has(name) ? RARE_WEIGHT : WEIGHTS[phase]
}

/**
 * Generates the faults for this plan's share of the coverage cells, each with a second fault that should trigger its
 * phase.
 */
export function randomDirectedFaults(
  random: SeededRandom,
  { nodes, fromMs, untilMs, rotation }: DirectedFaultOptions,
): Fault[] {
  const slotMs = (untilMs - fromMs - WAIT_MS) / CELLS_PER_PLAN
  return Array.from({ length: CELLS_PER_PLAN }, (_, index) => {
    const cell = WEIGHTED_CELLS[((rotation * CELLS_PER_PLAN + index) * STRIDE) % WEIGHTED_CELLS.length]!
    const atMs = Math.round(fromMs + (index + random.between(0, 0.3)) * slotMs)
    return faultsFor(cell, random, { atMs, nodes })
  }).flat()
}

/** Returns a short plan for an otherwise healthy cluster that aims at one coverage cell. */
export function scenarioPlan(cell: CoverageCell, seed: number): FaultPlan {
  const random = new SeededRandom(seed).fork(streamLabel(cell))
  const nodes = 3
  return {
    nodes,
    ranges: 3,
    clients: 4,
    thinkMsMax: 40,
    faults: faultsFor(cell, random, { atMs: SCENARIO_FROM_MS, nodes }),
    healedMs: SCENARIO_FROM_MS + 2 * WAIT_MS,
    clockOffsetsMs: [0, 0, 0],
    syncMsMax: 2,
    quality: healthyLink,
    limits: { logRetainedForFollowersBytes: 0, stateSyncEveryBytes: 16 * 1024 },
  }
}

function faultsFor(
  { name, phase }: CoverageCell,
  random: SeededRandom,
  { atMs, nodes }: { atMs: number; nodes: number },
): Fault[] {
  const generated = randomFaultAction(name, { random, nodes })
  const node = 1 + random.below(nodes)
  const action = hastenCrash(generated.action, phase, node)
  const forMs = generated.isMomentary ? 0 : Math.round(random.between(100, 1_000))
  // These faults need running nodes, so they get triggers that avoid crashes where possible. That includes a partial
  // partition, which involves all three nodes.
  const forDataLoss = action.kind === 'disk fault' || name === 'partition partial'
  const triggers =
    name === 'snapshot corrupt'
      ? duringSnapshot(phase, random, { atMs, node, other: 1 + (node % nodes) })
      : triggersOf(phase, random, { atMs, node, forDataLoss })
  return [...triggers, { atMs: atMs + 1, forMs, during: phase, waitMs: PHASE_WAIT_MS, ...action }]
}

/** Faults that make a node receive a snapshot while the phase occurs. */
function duringSnapshot(
  phase: Phase,
  random: SeededRandom,
  { atMs, node, other }: { atMs: number; node: number; other: number },
): Fault[] {
  // A new replica receives a snapshot too.
  const snapshot = triggersOf(phase === 'membership' ? phase : 'snapshot', random, { atMs, node, forDataLoss: false })
  if (phase === 'snapshot' || phase === 'membership' || phase === 'recovery') return snapshot
  const meanwhile = triggersOf(phase, random, { atMs: atMs + 1, node: other, forDataLoss: false })
  // The other node must be up again before the snapshot is installed.
  const briefly = phase === 'restart' ? { forMs: 2 } : {}
  const waits = { during: 'snapshot', waitMs: TRIGGER_WAIT_MS + WAIT_MS } as const
  return [...snapshot, ...meanwhile.map((fault): Fault => ({ ...fault, ...briefly, ...waits }))]
}

/**
 * Shortens the countdown of a 'crash after' fault so that it fires before the phase ends. In the 'restart' phase it
 * targets the restarting node, which performs enough disk operations.
 */
function hastenCrash(action: FaultAction, phase: Phase, node: number): FaultAction {
  if (action.kind !== 'crash after') return action
  return { ...action, operations: 1 + (action.operations % 4), ...(phase === 'restart' ? { target: node } : {}) }
}

/** Faults that usually cause the phase. */
function triggersOf(
  phase: Phase,
  random: SeededRandom,
  { atMs, node, forDataLoss }: { atMs: number; node: number; forDataLoss: boolean },
): Fault[] {
  switch (phase) {
    case 'idle':
      return []
    case 'election':
      // No node may lose data while another one is down.
      if (forDataLoss) return [{ atMs, forMs: 1_500, kind: 'partition', shape: 'peers', targets: ['leader'] }]
      return [{ atMs, forMs: 1_500, kind: 'crash', targets: ['leader'] }]
    case 'snapshot':
      // Deleting a node's state forces a snapshot. But no other node may then lose data, and this node has little left
      // to corrupt. So for data loss faults, sometimes force the snapshot with a long outage instead.
      if (forDataLoss && random.chance(0.5)) return [{ atMs, forMs: SNAPSHOT_AFTER_MS, kind: 'crash', targets: [node] }]
      return [{ atMs, forMs: 50, waitMs: TRIGGER_WAIT_MS, kind: 'disk fault', mode: 'state lost', target: node }]
    case 'split':
      return [{ atMs, forMs: 0, ...randomSplit({ random }) }]
    case 'transfer':
      return [{ atMs, forMs: 0, kind: 'transfer', target: 'leader' }]
    case 'membership':
      return [{ atMs, forMs: 50, waitMs: TRIGGER_WAIT_MS, kind: 'disk fault', mode: 'wiped', target: node }]
    case 'restart':
      return [{ atMs, forMs: 100, kind: 'crash', targets: [node] }]
    case 'recovery':
      return [{ atMs, forMs: 800, kind: 'crash', targets: [node] }]
  }
}

function coprimeTo(count: number, from: number): number {
  const gcd = (a: number, b: number): number => (b === 0 ? a : gcd(b, a % b))
  let number = from
  while (gcd(number, count) !== 1) number++
  return number
}

/** Labels a scenario's random stream. Corruption faults keep a fixed label so that known seeds reproduce their runs. */
function streamLabel({ name, phase }: CoverageCell): string {
  return `${name.replace('corrupt', 'rotten')} in ${phase}`
}
