import type { AppLimitName } from '../../../src/app/model/entity/limits.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { type EntityPlan, randomEntityPlan, randomStorePlan } from '../entities/plan.js'

/** The small limits of the entity simulation that may apply here. The others would refuse watches for good. */
const SMALL_LIMITS: readonly string[] = [
  'snapshotAfterBytes',
  'commitRowsMax',
  'requestCallsMax',
  'messageBytesTarget',
  'activationsMax',
  'idleMs',
  'feedStepsMax',
  'unpackedBytesMax',
] satisfies AppLimitName[]

/**
 * Odd seeds inject one fault at a time, of the kinds that no player may notice. Even seeds inject any faults at once, and
 * so can check only what holds regardless.
 */
export const isGentle = (seed: number): boolean => seed % 2 === 1

export function randomRealtimePlan(seed: number): EntityPlan {
  const random = new SeededRandom(seed).fork('realtime plan')
  const base = randomEntityPlan(seed)
  const limits = Object.fromEntries(Object.entries(base.limits).filter(([name]) => SMALL_LIMITS.includes(name)))
  if (random.fork('lists').chance(0.3)) limits.listRowsMax = 7
  const store = randomStorePlan(random.fork('store'), isGentle(seed) ? 18_000 : 10_000)
  const plan = { ...base, store, limits, hosts: random.pick([1, 2, 2]), shards: random.pick([1, 2]), isLong: false }
  if (!isGentle(seed)) return { ...plan, faultGapMs: random.pick([1_500, 4_000]) }
  const healthyStore = { ...store, nodes: 1, faults: [], quality: healthyLink }
  return { ...plan, store: healthyStore, faultGapMs: Number.MAX_SAFE_INTEGER }
}
