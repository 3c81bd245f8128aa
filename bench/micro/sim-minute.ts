import { tuneForBatchRun } from '../../src/testing/simulator/batch-run.js'
import { randomFaultPlan } from '../../src/testing/simulator/plans/random-plan.js'
import type { FaultPlan } from '../../src/testing/simulator/plans/fault-plan.js'
import { type SimulationResult, simulateSeed } from '../../src/testing/simulator/simulation.js'
import { SeededRandom } from '../../src/testing/simulator/world/random.js'

/** Target: one core simulates a minute of three nodes and three data ranges within this time. */
const SECONDS_MAX = 2
/** Seeds with three nodes. */
const SEEDS = [101, 102, 104, 105]
const MINUTE_MS = 60_000
/** A simulated minute with fewer acknowledged calls does not count. */
const ACKNOWLEDGED_MIN = 1_000
/** Four clients pause up to this long between two calls, which gives 1,100 to 1,700 calls per minute. */
const THINK_MS_MAX = 160

interface Measured {
  readonly seed: number
  readonly virtualMs: number
  readonly tookMs: number
  readonly acknowledged: number
}

/** Only random faults: with those that are meant for a phase there would be three times as many. */
function planOf(seed: number): FaultPlan {
  const bounds = { nodes: 3, clients: 4, thinkMsMax: THINK_MS_MAX, fromMs: 2_000, untilMs: 50_000 }
  return randomFaultPlan(new SeededRandom(seed).fork('plan'), bounds)
}

async function measure(seed: number): Promise<Measured> {
  const began = performance.now()
  const result: SimulationResult = await simulateSeed({ seed, plan: planOf(seed) })
  const tookMs = performance.now() - began
  if (result.violations.length > 0) throw new Error(`seed ${seed}: ${result.violations[0]}`)
  if (result.acknowledged < ACKNOWLEDGED_MIN)
    throw new Error(`seed ${seed}: only ${result.acknowledged} calls acknowledged`)
  return { seed, virtualMs: result.virtualMs, tookMs, acknowledged: result.acknowledged }
}

tuneForBatchRun()
console.log('a simulated minute of 3 nodes and 3 data ranges, faults and checkers included')
const show = (name: string, { virtualMs, tookMs, acknowledged }: Measured): number => {
  const seconds = (tookMs / 1000) * (MINUTE_MS / virtualMs)
  const simulated = `${(virtualMs / 1000).toFixed(1)} s simulated`
  console.log(`${name}: ${seconds.toFixed(2)} s per minute (${simulated}, ${acknowledged} acknowledged calls)`)
  return seconds
}
// The first runs of a process spend as much time on compiling as on simulating; they count too. To compare the result
// with the target, pin the process to one core: taskset -c 0 node dist/bench/micro/sim-minute.js
const perMinute: number[] = []
for (const seed of SEEDS) perMinute.push(show(`seed ${seed}`, await measure(seed)))
const worst = Math.max(...perMinute)
console.log(`${worst <= SECONDS_MAX ? 'OK' : 'TOO SLOW'}: worst ${worst.toFixed(2)} s, bar ${SECONDS_MAX} s`)
process.exitCode = worst <= SECONDS_MAX ? 0 : 1
