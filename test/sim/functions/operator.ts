import type { App, RejectedError, Run, RunDescription } from '../../../src/app/index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from '../workflows/graphs.js'
import type { Code } from './code.js'
import type { Input } from './interpreter.js'
import { SAFE_CHANGE } from './programs.js'
import { type Message, Senders } from './senders.js'

const RUNS = 8

/** What callers have done to a run. */
export interface Requested {
  readonly messages: readonly Message[]
  stop?: 'cancelled' | 'terminated'
}

/** Starts, signals, stops, restarts and repairs the runs of `main`. */
export class Operator {
  readonly requested = new Map<string, Requested>()
  /** The runs that the new code cannot continue. */
  readonly diverged = new Set<string>()
  readonly #world: World
  readonly #code: Code
  readonly #random: SeededRandom
  /** The runs that were retried after all hosts had the new code. */
  readonly #retriedAfterDeploy = new Set<string>()
  #isRolledBack = false

  constructor(world: World, code: Code) {
    this.#world = world
    this.#code = code
    this.#random = world.cluster.random.fork('operator')
  }

  async drive(app: App): Promise<void> {
    await Promise.all(Array.from({ length: RUNS }, (_, at) => this.#driveRun(app, `r${at}`).catch(ignoreExpectedError)))
  }

  onRollback(): void {
    this.#isRolledBack = true
  }

  /** Repairs the runs that are stuck. It sends nothing to the others, which must end by themselves. */
  async unfinishedWork(app: App): Promise<string[]> {
    const open: string[] = []
    for (const workflow of ['main', 'child', 'release']) {
      for await (const { id, status } of app.listRuns({ workflow })) {
        if (status !== 'running' && status !== 'stuck') continue
        if (this.diverged.has(id) && !this.#isRolledBack) continue
        const run = app.getRun(workflow, id)
        const description = await run.describe()
        await this.#repair(run, description)
        open.push(describe(description))
      }
    }
    return open
  }

  /** Without a step, a retry or a restart would replace a failed run before it has been audited. */
  get #runsCanFail(): boolean {
    return this.#code.failsOnUncaught || this.#code.runTimeoutMs !== undefined
  }

  async #driveRun(app: App, id: string): Promise<void> {
    const random = this.#random
    const senders = new Senders(this.#world, random)
    this.requested.set(id, { messages: senders.messages })
    await this.#world.sleep(random.between(0, 0.8 * this.#world.plan.store.healedMs))
    const run = await app.start('main', { name: id, round: 0, carry: 0 } satisfies Input, { id })
    await Promise.all([senders.drive(run), this.#interfere(run).catch(ignoreExpectedError)])
  }

  async #interfere(run: Run): Promise<void> {
    const random = this.#random
    await this.#world.sleep(random.between(0, random.pick([100, 700, 2_000])))
    if (random.chance(0.3)) return this.#stop(run, random.chance(0.15) ? 'terminated' : 'cancelled')
    if (!this.#runsCanFail && random.chance(0.5)) await run.retry()
    while (random.chance(0.5)) await this.#restart(run)
  }

  async #restart(run: Run): Promise<void> {
    const random = this.#random
    const { turns } = await run.journal()
    const steps = turns.flatMap((turn) => turn.steps).filter(({ compensates }) => compensates === undefined)
    const step = random.pick([undefined, ...steps.slice(-4)])
    if (step === undefined && this.#runsCanFail) return
    // The run may have gone on to its next round.
    const ignore = (error: RejectedError) => error.code === 'UNKNOWN_NAME' || ignoreExpectedError(error)
    await run.restart(step?.name, { force: true }).catch(ignore)
    await this.#world.sleep(random.between(0, 500))
  }

  #stop(run: Run, stop: NonNullable<Requested['stop']>): Promise<void> {
    this.requested.get(run.id)!.stop = stop
    return stop === 'cancelled' ? run.cancel() : run.terminate()
  }

  async #repair(run: Run, { status, steps, endingAs }: RunDescription): Promise<void> {
    const own = steps[0]!
    const error = own.status === 'retrying' || own.status === 'stuck' ? own.error! : ''
    if (error.includes('has diverged')) return this.#repairDivergence(run, error)
    if (status !== 'stuck') return
    if (error.includes('already acted on this failure') && endingAs === undefined) {
      this.#world.count('failures beyond repair')
      return this.#stop(run, 'cancelled')
    }
    // A compensation that a late result has overtaken must be named.
    const undecided = steps.find(({ status, compensates }) => status === 'stuck' && compensates !== undefined)
    await run.retry(undecided?.name)
  }

  /** The first divergence may be that of an old host. After the rollback, a retry must be all that a run needs. */
  async #repairDivergence(run: Run, error: string): Promise<void> {
    if (!this.#retriedAfterDeploy.has(run.id) || this.#isRolledBack) {
      await run.retry()
      this.#retriedAfterDeploy.add(run.id)
      return
    }
    const change = run.workflow === 'main' ? this.#code.changeOf(run.id) : undefined
    if (change === undefined || change === SAFE_CHANGE)
      this.#world.report([`after ${change ?? 'no change'}, in ${run.id} ${error}`])
    this.diverged.add(run.id)
  }
}

function describe({ workflow, id, status, steps }: RunDescription): string {
  const open = steps.filter(
    (step) => step.compensates === undefined && !['completed', 'triggered'].includes(step.status),
  )
  const lines = open.map(({ name, status, error }) => `${name} is ${status}${error ? ` (${error})` : ''}`)
  return `${workflow}/${id} is ${status}: ${lines.join(', ')}`
}
