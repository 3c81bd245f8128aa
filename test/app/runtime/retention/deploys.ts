/** The ways in which an option of a type can change, for tables that try each option in each of them. */

import type { Duration } from '../../../../src/app/index.js'
import { pauseApp, resumeApp } from '../../../../src/platform/deploy/pause.js'
import type { SimulatedHost } from '../../../../src/testing/index.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import type { Scenario } from '../workflows/fixtures.js'

export interface Way {
  readonly way: string
  /** The new value has been deployed before the old one. */
  readonly isRollback: boolean
  readonly isPaused: boolean
}

export const WAYS: readonly Way[] = [
  { way: 'a deploy', isRollback: false, isPaused: false },
  { way: 'a rollback', isRollback: true, isPaused: false },
  { way: 'a deploy while the app is paused', isRollback: false, isPaused: true },
  { way: 'a rollback while the app is paused', isRollback: true, isPaused: true },
]

/** Long enough for three passes of the cleanup with the `OPTIONS` of measure.ts. */
const SETTLE_MS = 10_000

/** Runs the releases of an app one after another, each on one host. */
export class Releases {
  readonly #scenario: Scenario
  host: SimulatedHost

  constructor(scenario: Scenario) {
    this.#scenario = scenario
    this.host = scenario.hosts[0]!
  }

  /** Lets a duration pass without a host, and then starts one with these definitions. */
  async deploy(modules: readonly object[], after?: Duration): Promise<void> {
    await this.host.close()
    if (after !== undefined) await this.#scenario.cluster.skip(after)
    this.host = await this.#scenario.addHost(modules)
    await this.settle()
  }

  async setPaused(isPaused: boolean): Promise<void> {
    const context = { db: this.#scenario.cluster.db, clock: (this.host as SimHost).process.clock, app: 'test' }
    await (isPaused ? pauseApp(context) : resumeApp(context))
    await this.settle()
  }

  settle(): Promise<void> {
    return this.#scenario.cluster.clock.sleep(SETTLE_MS)
  }
}
