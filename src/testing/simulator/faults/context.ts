import type { SimCluster } from '../cluster.js'
import type { FaultPlan, FaultTarget } from '../plans/fault-plan.js'
import type { SeededRandom } from '../world/random.js'

/** A function that ends a fault, or null if the fault had no effect. */
export type EndFault = (() => void) | null

/** What `FaultInjector` shares with the classes that inject each category of fault. */
export interface FaultContext {
  readonly cluster: SimCluster
  readonly plan: FaultPlan
  readonly random: SeededRandom
  /** Resolves targets to distinct node ids. */
  resolve(targets: readonly FaultTarget[]): number[]
  /** Starts a node that is down. */
  restart(id: number): void
}
