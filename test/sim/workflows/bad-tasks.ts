import { type App, graph, task } from '../../../src/app/index.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import { APP } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'

const BEHAVIORS = ['sleep', 'sleep', 'block', 'crash', 'sleep', 'restart'] as const
type Behavior = (typeof BEHAVIORS)[number]

/**
 * A workload whose tasks crash, block and restart their worker, while the owners of their runs suffer the usual faults.
 * The task that always crashes must be stuck, and no other.
 */
export class BadTaskWorkload {
  readonly #task = task('rogue', { maxAttempts: 1 }, (_, behavior: Behavior) => this.#work(behavior))
  readonly workflow = graph('rogues', { shards: 1 }, (w) => {
    for (const behavior of BEHAVIORS) w.run(this.#task, behavior)
  })
  readonly #world: World
  /** Blocking and restarting happen only once. */
  readonly #remaining = new Set<Behavior>(['block', 'restart'])
  #worker!: SimHost

  constructor(world: World) {
    this.#world = world
  }

  async drive(app: App): Promise<void> {
    if (!this.#world.cluster.random.fork('bad tasks').chance(0.4)) return
    this.#worker = await this.#world.hosts.add('host', { name: APP, tasks: [this.#task], shutdownGracePeriod: 0 })
    await app.start(this.workflow).catch(ignoreExpectedError)
  }

  async unfinishedWork(app: App): Promise<string[]> {
    const problems = []
    for await (const { id } of app.listRuns({ workflow: this.workflow })) {
      const { steps } = await app.getRun(this.workflow, id).describe()
      for (const [at, { status }] of steps.entries()) {
        const expected = BEHAVIORS[at] === 'crash' ? 'stuck' : 'completed'
        if (status !== expected) problems.push(`the task '${BEHAVIORS[at]}' is ${status} instead of ${expected}`)
      }
    }
    return problems
  }

  async #work(behavior: Behavior): Promise<void> {
    const [world, worker] = [this.#world, this.#worker]
    const { process } = worker
    await new Promise<void>((resolve) => process.clock.setTimer(behavior === 'crash' ? 100 : 300, resolve))
    // After a pause, the timers fire together. A task whose worker another has just crashed must not stop the next one.
    if (!process.isAlive) return new Promise(() => {})
    if (behavior !== 'crash' && !this.#remaining.delete(behavior)) return
    world.count(`task: ${behavior}`)
    if (behavior === 'block') {
      worker.pause()
      await world.sleep(1_500)
      return worker.resume()
    }
    if (behavior === 'restart') await worker.close()
    if (worker.process === process) world.spawn(worker.restart())
    await new Promise(() => {})
  }
}
