/**
 * Deploys apps to simulated runners, and lets them sleep. Each scenario says what must hold in it. In all of them,
 * every plan must respect `maxHosts` and never revive a host.
 */
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { flood } from '../entities/overload.js'
import { FIXED_SEEDS } from '../entities/plan.js'
import type { EntityJob, EntityOutcome } from '../entities/simulation.js'
import { deployUnderLoad, killedDeploys, racingDeploys } from './deploying.js'
import { badRelease, unreachableRunner } from './failing.js'
import { Model } from './model.js'
import { APP, Platform } from './platform.js'
import { scheduledRuns } from './scheduling.js'
import { networkFault } from './serving.js'
import { callDuringShutdown, lateCommit, PENDING_WORK_APPS, pendingWork } from './waking.js'

/** Seeds take these in turn. Every other one checks the main promise: that no pending work is forgotten. */
const SCENARIOS = [
  deployUnderLoad,
  callDuringShutdown,
  lateCommit,
  killedDeploys,
  racingDeploys,
  scheduledRuns,
  badRelease,
  unreachableRunner,
  networkFault,
].flatMap((other) => [pendingWork, other])

function floodHosts(platform: Platform): void {
  for (const { host } of platform.children()) if (host?.state === 'up') flood(platform, host, 'call')
}

/** Runs one scenario with up to three runners, and then checks that all apps go to sleep with consistent rows. */
export async function simulateServerless({ seed, keepEvents = 0 }: EntityJob): Promise<EntityOutcome> {
  const scenario = SCENARIOS[(seed - 1) % SCENARIOS.length]!
  const nodes = scenario === networkFault ? 3 : new SeededRandom(seed).fork('nodes').pick([1, 1, 3])
  const platform = new Platform({ seed, keepEvents, nodes })
  const { cluster, random, counts } = platform
  // Runners with `--apps` use other rows of the registry.
  platform.runnerApps = new SeededRandom(seed).fork('apps').pick([null, [APP, ...PENDING_WORK_APPS]])
  const run = async () => {
    platform.count(scenario.name)
    await Promise.all(Array.from({ length: 1 + random.below(3) }, () => platform.addMachine()))
    if (scenario === deployUnderLoad && seed > FIXED_SEEDS)
      cluster.scheduler.schedule(random.between(2_000, 6_000), () => floodHosts(platform))
    await scenario(platform, new Model(cluster))
    await platform.untilAsleep(150_000)
    await platform.hosts.check(platform.db)
  }
  await platform.run(run).catch((error) => cluster.report(error.stack))
  const { trace, violations, nowMs } = cluster
  const stats = { virtualMs: nowMs, counts, limitsHit: {} }
  return { seed, hash: trace.hash, violation: violations[0] ?? null, ...stats, lastEvents: trace.last }
}
