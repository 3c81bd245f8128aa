import type { SimCluster } from '../cluster.js'
import type { FaultPlan, Target } from '../plans/fault-plan.js'
import type { SeededRandom } from '../world/random.js'

/** A function that ends a fault; null: the fault had no effect. */
export type Undo = (() => void) | null

/** Shared by the classes that carry out faults. */
export interface FaultTools {
  readonly cluster: SimCluster
  readonly plan: FaultPlan
  readonly random: SeededRandom
  /** The ids of the nodes meant, without duplicates. */
  resolve(targets: readonly Target[]): number[]
  /** Starts a node that is down. */
  restart(id: number): void
}
