import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SimHosts } from '../../../src/testing/simulator/hosts/hosts.js'
import { describeBug } from '../../../src/testing/simulator/world/process.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { ACCOUNTS } from './model.js'
import type { EntityPlan } from './plan.js'

/** The state shared by all components of one simulation. */
export class World {
  readonly plan: EntityPlan
  readonly cluster: SimCluster
  readonly hosts: SimHosts
  /** Event counters, by name. */
  readonly counts: Record<string, number> = {}
  isHealed = false

  constructor(plan: EntityPlan, hosts: SimHosts) {
    this.plan = plan
    this.hosts = hosts
    this.cluster = hosts.cluster
  }

  count(what: string, times = 1): void {
    this.counts[what] = (this.counts[what] ?? 0) + times
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.cluster.scheduler.schedule(ms, resolve, true))
  }

  /** Runs a task in the background, and reports its failure as a violation. */
  spawn(task: Promise<unknown>): void {
    task.catch((error) => this.cluster.report(`unexpected: ${describeBug(error)}`))
  }

  report(problems: Iterable<string>): void {
    for (const problem of problems) this.cluster.report(problem)
  }
}

/** Picks a random account. A few accounts are hot, and the others are evicted between their calls. */
export function randomAccount(random: SeededRandom): { type: string; id: string } {
  return { type: random.pick(ACCOUNTS), id: String(random.chance(0.6) ? 0 : random.below(5)) }
}
