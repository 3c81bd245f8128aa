import type { SeededRandom } from '../world/random.js'
import type { Fault, FaultPlan } from './fault-plan.js'
import type { PlacementAct } from './placement-acts.js'

const ACTS: readonly PlacementAct[] = [
  'orders',
  'orders',
  'drain',
  'decommission',
  'decommission cancelled',
  'more copies',
]
/** How long a node stays off so that it is declared dead. This exceeds the timeout that 'short dead timeout' sets. */
const DEAD_MS = 9_000

/** Adds placement faults to a plan: nodes that join, leave or are declared dead, and random placement operations. */
export function withMoves(plan: FaultPlan, random: SeededRandom): FaultPlan {
  const { nodes, replicas = nodes, healedMs } = plan
  const target = () => 1 + random.below(nodes)
  const draw = (act: PlacementAct, from: number, to: number): Fault => {
    const [atMs, forMs] = [random.between(from, to), random.between(0.02, 0.25)].map((part) =>
      Math.round(part * healedMs),
    )
    return { kind: 'placement', act, target: target(), atMs: atMs!, forMs: forMs! }
  }
  const joins = nodes > replicas ? [] : [draw('join', 0, 0.03), ...(random.chance(0.4) ? [draw('join', 0.1, 0.5)] : [])]
  const acts = Array.from({ length: 3 + random.below(4) }, () => draw(random.pick(ACTS), 0.1, 0.75))
  const mayDie = replicas >= 3 && healedMs > 2 * DEAD_MS && random.chance(0.4)
  const atMs = Math.round(random.between(0.1, 0.5) * healedMs)
  const death: Fault[] = mayDie
    ? [draw('early death', 0, 0.03), { kind: 'off', target: target(), atMs, forMs: DEAD_MS }]
    : []
  return { ...plan, faults: [...plan.faults, ...joins, ...acts, ...death].sort((a, b) => a.atMs - b.atMs) }
}
