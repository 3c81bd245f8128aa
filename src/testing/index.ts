/**
 * `holdfast/testing`: test your service on a simulated cluster (a whole cluster in one process, on virtual time,
 * reproducible from a seed), or on a real local cluster.
 *
 * ```ts
 * const cluster = simulate({ seed: 1, nodes: 3 })
 * await cluster.run(async () => {
 *   await cluster.db.put('greeting', 'hello')
 *   cluster.crash('leader')
 *   expect(await cluster.db.get('greeting')).toBe('hello')
 * })
 * await cluster.verify()
 * ```
 *
 * A simulated cluster runs the same code as a real one; only clock, random numbers, network and disk are simulated. Its
 * time passes only while `run` is executing, and nothing really waits.
 */

export { SimCluster, type SimClusterOptions } from './simulator/cluster.js'
export {
  checkHistory,
  type HistoryDemands,
  type HistoryLack,
  type HistoryVerdict,
  lackOfHistory,
} from './simulator/histories/check-history.js'
export { formatOperation, HistoryFileError, parseHistory, parseOperation } from './simulator/histories/history-file.js'
export {
  type CasOperation,
  type CheckOptions,
  checkLinearizability,
  type DeleteOperation,
  describeOperations,
  type GetOperation,
  type Operation,
  type PutOperation,
  type Verdict,
} from './simulator/histories/linearizability.js'
export type { PartitionedFrom, SimulatedAppOptions, SimulatedHost } from './simulator/hosts/types.js'
export { drawFaultPlan, type PlanBounds } from './simulator/plans/draw-plan.js'
export { describePlan, type Fault, type FaultPlan, type Harm, type Target } from './simulator/plans/fault-plan.js'
export {
  describeFailure,
  type SimulationOptions,
  type SimulationResult,
  simulateSeed,
} from './simulator/simulation.js'
export { calmLink, type LinkQuality } from './simulator/world/network.js'
export { SeededRandom } from './simulator/world/random.js'
export { RealTimeError } from './simulator/world/timer-guard.js'
export type { VirtualClock } from './simulator/world/virtual-clock.js'
export { type LocalCluster, type LocalClusterOptions, startLocalCluster } from './local-cluster.js'
export {
  type Injected,
  type SimulatedCluster,
  type SimulateOptions,
  simulate,
} from './simulate.js'
export { type TestCalls, type TestEntity, testEntity } from './test-entity.js'
