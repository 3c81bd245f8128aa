import type { Fault, FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import type { PlacementAction } from '../../../src/testing/simulator/plans/placement-actions.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

const ACTIONS: readonly PlacementAction[] = [
  'random operations',
  'random operations',
  'drain',
  'decommission',
  'decommission cancelled',
  'more replicas',
]
/** How long a node stays off so that it is declared dead. This exceeds the timeout that 'short dead timeout' sets. */
const DEAD_MS = 9_000

/** Adds placement faults to a plan: nodes that join, leave or are declared dead, and random placement operations. */
export function withPlacementFaults(plan: FaultPlan, random: SeededRandom): FaultPlan {
  const { nodes, replicas = nodes, healedMs } = plan
  const target = () => 1 + random.below(nodes)
  // `from` and `to` bound the start time, as fractions of the period with faults.
  const generate = (action: PlacementAction, from: number, to: number): Fault => {
    const [atMs, forMs] = [random.between(from, to), random.between(0.02, 0.25)].map((part) =>
      Math.round(part * healedMs),
    )
    return { kind: 'placement', action, target: target(), atMs: atMs!, forMs: forMs! }
  }
  // Replicas can move only if there is a spare node, so add one early if there is none.
  const joins =
    nodes > replicas ? [] : [generate('join', 0, 0.03), ...(random.chance(0.4) ? [generate('join', 0.1, 0.5)] : [])]
  const actions = Array.from({ length: 3 + random.below(4) }, () => generate(random.pick(ACTIONS), 0.1, 0.75))
  const mayDie = replicas >= 3 && healedMs > 2 * DEAD_MS && random.chance(0.4)
  const atMs = Math.round(random.between(0.1, 0.5) * healedMs)
  const death: Fault[] = mayDie
    ? [generate('short dead timeout', 0, 0.03), { kind: 'off', target: target(), atMs, forMs: DEAD_MS }]
    : []
  const preferences = Array.from({ length: random.pick([0, 0, 1, 2]) }, () => generate('prefer leaders', 0, 0.6))
  return {
    ...plan,
    faults: [...plan.faults, ...joins, ...actions, ...death, ...preferences].sort((a, b) => a.atMs - b.atMs),
  }
}
