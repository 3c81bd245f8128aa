/**
 * `holdfast-server/testing`: test your service on a simulated cluster (a whole cluster in one process, on virtual time,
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
 *
 * @module holdfast-server/testing
 */

import '../common/process/server-package.js'

export { checkReplay } from './check-replay.js'
export type { InjectedFault, ScheduledFault } from './faults.js'
export { type LocalCluster, type LocalClusterOptions, startLocalCluster } from './local-cluster.js'
export {
  type SimulatedCluster,
  type SimulatedRunOptions,
  type SimulateOptions,
  simulate,
} from './simulate.js'
export type { PartitionedFrom, SimulatedAppOptions, SimulatedHost } from './simulator/hosts/types.js'
export type { FaultTarget, PartitionShape } from './simulator/plans/fault-plan.js'
export { SeededRandom } from './simulator/world/random.js'
export { RealTimeError } from './simulator/world/timer-guard.js'
export type { VirtualClock } from './simulator/world/virtual-clock.js'
export { type TestCommands, type TestEntity, type TestEntityOptions, testEntity } from './test-entity.js'
export type { TestLive } from './test-live.js'
