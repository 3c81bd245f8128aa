import { type App, type GraphBuilder, graph, task } from '../../../src/app/index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'

const RUNS = 4
const KINDS = ['map', 'child'] as const
type Kind = (typeof KINDS)[number]

/** A count in the format of one version of the task. The other version cannot read it. */
interface Count {
  readonly format: number
  readonly n: number
}

/**
 * A workload of runs that start children long after their own start, while a deploy changes the format of their task.
 * A careful deploy raises the version of the child workflow too, and its runs must finish without help. After a careless
 * one, they must wait for an operator. No task may ever get a count in another format than its own.
 */
export class DeployWorkload {
  static readonly expectedLine = /^warn: tally\/.* is stuck, because a child cannot start/
  readonly #world: World
  readonly #random: SeededRandom
  readonly #isCareful: boolean
  readonly #old
  readonly #new

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('deploys')
    this.#isCareful = this.#random.chance(0.5)
    this.#old = this.#release(1, 1)
    this.#new = this.#release(2, this.#isCareful ? 2 : 1)
  }

  definitions(version: 1 | 2): readonly object[] {
    if (version === 1) return [this.#old]
    return [this.#new, this.#old.count, ...(this.#isCareful ? [this.#old.round] : [])]
  }

  async drive(app: App): Promise<void> {
    const random = this.#random
    const startRun = async () => {
      await this.#world.sleep(random.between(0, random.pick([0.1, 0.8]) * this.#world.plan.store.healedMs))
      await app.start('tally', random.pick(KINDS))
    }
    await Promise.all(Array.from({ length: RUNS }, () => startRun().catch(ignoreExpectedError)))
  }

  async unfinishedWork(app: App): Promise<string[]> {
    const open: string[] = []
    for await (const { id, status } of app.listRuns({ workflow: 'tally' })) {
      if (status !== 'running' && status !== 'stuck') continue
      const run = app.getRun('tally', id)
      const { steps } = await run.describe()
      const refusal = steps.find(({ error }) => error?.includes('cannot start with the code'))
      if (refusal && !this.#isCareful) await run.cancel().catch(ignoreExpectedError)
      open.push(`tally/${id} is ${status}: ${steps.map((step) => step.error ?? step.status).join(', ')}`)
    }
    return open
  }

  async verify(app: App): Promise<void> {
    for await (const { id, status } of app.listRuns({ workflow: 'tally' })) {
      const history = await app.getRun('tally', id).history()
      const refusals = history.filter(({ type }) => type === 'childRefused').length
      this.#world.count('childRefused', refusals)
      if (status !== 'completed' && refusals === 0) this.#world.report([`tally/${id} is ${status}`])
    }
  }

  #release(format: number, version: number) {
    const count = task('count', { version: format }, (ctx, before: Count) => {
      if (before.format !== format) this.#world.report([`count@${format} of ${ctx.runId} got format ${before.format}`])
      if (format === 1 && this.#world.counts.deploys) this.#world.count('old children after a deploy')
      return before.n + 1
    })
    const round = graph('round', { shards: 1, version }, (w, before: Count) => w.run(count, before))
    const delay = Math.ceil(this.#world.plan.store.healedMs / 3)
    const first = { format, n: 1 }
    const steps: Record<Kind, (w: GraphBuilder) => unknown> = {
      map: (w) => w.after(w.sleep(delay)).map(round, [first, first], { concurrency: 1 }),
      child: (w) => w.after(w.sleep(2 * delay)).child(round, first),
    }
    const tally = graph('tally', { shards: 1 }, (w, kind: Kind) => steps[kind](w))
    return { count, round, tally }
  }
}
