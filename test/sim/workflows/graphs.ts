import { isDeepStrictEqual as isEqual } from 'node:util'
import {
  type App,
  graph,
  type HistoryEvent,
  NonRetryableError,
  type Ref,
  type RejectedError,
  type Run,
  type RunDescription,
  SkipBranch,
  type TaskContext,
  task,
} from '../../../src/app/index.js'
import { RunOutcomeError } from '../../../src/app/model/workflow/errors/run-outcome-error.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { compute, NODES_MAX, type NodeModel, oracle, randomGraph, SKIPPED } from './oracle.js'

const RUNS = 7
const ACTIONS = 6

/**
 * A workload that starts runs of random graphs, signals and repairs them at random, and checks the outcomes against the
 * oracle.
 */
export class GraphWorkload {
  readonly tasks
  readonly workflow
  readonly #world: World
  readonly #random: SeededRandom
  readonly #calls: { id: string; node: number; key: string; args: unknown[] }[] = []
  /**
   * For each value sent to a run, whether it must (true) or must not (false) appear in the history. Unknown outcomes
   * are omitted.
   */
  readonly #sentValues = new Map<number, boolean>()
  readonly #started = new Map<string, { run: Run; graph: readonly NodeModel[] }>()
  readonly #races: Promise<unknown>[] = []
  #values = 0

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('graphs')
    const options = { timeout: '800ms', maxAttempts: 2, concurrencyPerHost: this.#random.pick([1, 3, 100]) } as const
    // Each position in a graph has tasks of its own, because a handler cannot find out otherwise which node it is.
    const tasksOf = (type: string) =>
      Array.from({ length: NODES_MAX }, (_, node) =>
        task(`${type}${node}`, options, (context, ...args: unknown[]) => this.#work(context, node, args)),
      )
    this.tasks = { near: tasksOf('near'), far: tasksOf('far') }
    this.workflow = graph('graph', { shards: world.plan.shards }, (w, graph: readonly NodeModel[]) => {
      const refs: Ref<unknown>[] = []
      for (const [at, { type, inputs }] of graph.entries()) {
        const args = inputs.map(({ from, isOptional }) => (isOptional ? w.optional(refs[from]!) : refs[from]!))
        if (type === 'signal') refs.push(w.waitForSignal(`e${at}`, { timeout: '2s' }))
        else if (type === 'restart') refs.push(w.restartInput(`e${at}`))
        else refs.push(type === 'timer' ? w.after(...args).sleep('300ms') : w.run(this.tasks[type][at]!, ...args))
      }
      return refs.at(-1)!
    })
  }

  async drive(app: App): Promise<void> {
    const random = this.#random
    const driveRun = async (at: number) => {
      await this.#world.sleep(random.between(0, 0.8 * this.#world.plan.store.healedMs))
      const graph = randomGraph(random)
      const options = { id: random.chance(0.5) ? `r${at}` : undefined, fairnessKey: random.pick(['a', 'b']) }
      const run = await (random.chance(0.8)
        ? app.start(this.workflow, graph, options)
        : app.start('graph', graph, options))
      this.#started.set(run.id, { run, graph })
      for (let left = ACTIONS; left > 0 && !this.#world.isHealed; left--) {
        await this.#world.sleep(random.between(0, random.pick([100, 1_000])))
        await this.#randomAction(run, graph).catch(ignoreExpectedError)
      }
    }
    await Promise.all(Array.from({ length: RUNS }, (_, at) => driveRun(at).catch(ignoreExpectedError)))
  }

  /** Describes the runs that are still open. Stuck tasks are retried; everything else must finish without help. */
  async unfinishedWork(app: App): Promise<string[]> {
    await Promise.all(this.#races)
    const open: string[] = []
    for (const status of ['stuck', 'running'] as const) {
      for await (const { id } of app.listRuns({ workflow: 'graph', status })) {
        const { steps } = await app.getRun('graph', id).describe()
        if (steps.some((step) => step.status === 'stuck'))
          await app.getRun('graph', id).retry().catch(ignoreExpectedError)
        open.push(`${id} is ${status}: ${steps.map((step) => `${step.name} ${step.status}`).join(', ')}`)
      }
    }
    const { running, stuck } = await app.listRuns({ workflow: 'graph' }).counts()
    return running + stuck > 0 ? [...open, 'runs are counted as open'] : open
  }

  async verify(app: App): Promise<void> {
    const world = this.#world
    const found: unknown[] = []
    for await (const { id } of app.listRuns({ workflow: 'graph' })) {
      const run = app.getRun('graph', id)
      const [description, history] = await Promise.all([run.describe(), run.history()])
      const result = await run
        .result({ timeout: '10s' })
        .catch((error) => (error instanceof RunOutcomeError ? SKIPPED : String(error)))
      found.push(id, ...history.map(({ value }) => value))
      for (const { type } of history) world.count(type)
      world.report([...this.#compare(description, history, result)].map((problem) => `in the run ${id}, ${problem}`))
    }
    const ids = [...this.#started.keys(), ...this.#calls.map(({ id }) => id)].map((id) => [id, true] as const)
    for (const [value, isStored] of [...this.#sentValues, ...ids]) {
      const times = found.filter((each) => each === value).length
      if (times !== Number(isStored)) world.report([`${value} is stored ${times} times, not ${Number(isStored)}`])
    }
  }

  *#compare(
    { id, status, input, steps }: RunDescription,
    history: readonly HistoryEvent[],
    result: unknown,
  ): Generator<string> {
    const graph = input as NodeModel[]
    const valuesOf = (...steps: HistoryEvent['type'][]) =>
      history
        .filter(({ type }) => steps.includes(type))
        .map(({ step, value }): [number, unknown] => [Number(step!.slice(1)), value])
    const [signals, restarts] = [valuesOf('signaled', 'overridden'), valuesOf('restarted')]
    const calls = this.#calls.filter((call) => call.id === id)
    const isRight = ({ node, args }: (typeof calls)[number], execution: number) =>
      [...signals.keys(), signals.length].some((count) =>
        isEqual(oracle(graph, new Map(signals.slice(0, count)), restarts.slice(0, execution))[node]!.args, args),
      )
    for (const { node, key, args } of calls) {
      const { name } = steps[node]!
      const attempts = calls.filter((call) => call.key === key)
      const keys = new Set(calls.filter((call) => call.node === node).map((call) => call.key))
      if (attempts.some((call) => call.node !== node)) yield `${name} ran with the idempotency key of another step`
      if (keys.size > restarts.length + 1) yield `${name} got a new idempotency key without a restart`
      const executions = [...restarts.keys(), restarts.length]
      if (!executions.some((execution) => attempts.every((call) => isRight(call, execution))))
        yield `${name} ran with ${JSON.stringify(args)}, which are not the arguments of one execution`
    }
    const completions = history
      .filter(({ type }) => type === 'completed')
      .map(({ step, execution }) => `${step} ${execution}`)
    if (new Set(completions).size < completions.length) yield 'a task was completed twice'
    const ends = oracle(graph, new Map(signals), restarts)
    if (result !== (status === 'terminated' ? SKIPPED : ends.at(-1)!.value)) yield `the result is ${result}`
    for (const [at, step] of steps.entries()) {
      if (step.type !== 'task' || (status === 'terminated' && step.status === 'skipped')) continue
      const found = [step.status === 'completed' ? step.value : step.status, step.execution]
      const expected = [ends[at]!.value, ends[at]!.execution]
      if (!isEqual(found, expected)) yield `${step.name} has the value and execution ${found}, not ${expected}`
    }
  }

  async #randomAction(run: Run, graph: readonly NodeModel[]): Promise<unknown> {
    const random = this.#random
    const events = [...graph.keys()].filter((at) => ['signal', 'restart'].includes(graph[at]!.type))
    if (random.chance(0.02)) return run.terminate()
    if (events.length === 0 || random.chance(0.1)) return run.retry()
    const at = random.pick(events)
    // Override only signals with one dependent. With several, some would keep the old value, which the oracle does not
    // model.
    const hasOneDependent = graph.filter(({ inputs }) => inputs.some(({ from }) => from === at)).length === 1
    const verb =
      graph[at]!.type === 'restart' ? 'restart' : hasOneDependent && random.chance(0.5) ? 'override' : 'signal'
    return this.#sendValue(run, verb, at)
  }

  async #sendValue(run: Run, verb: 'signal' | 'override' | 'restart', at: number): Promise<unknown> {
    const value = --this.#values
    try {
      if (verb === 'restart') await run.restart(`e${at}`, { value })
      else await run[verb](`e${at}`, value)
      return this.#sentValues.set(value, true)
    } catch (error) {
      if (!(error instanceof HoldfastError && error.mayHaveBeenApplied)) this.#sentValues.set(value, false)
      throw error
    }
  }

  /**
   * Restarts a run just before a task returns, so that the result is in flight before the worker learns of the restart.
   */
  async #raceWithRestart(id: string): Promise<void> {
    const { run, graph = [] } = this.#started.get(id) ?? {}
    const at = graph.findIndex(({ type }) => type === 'restart')
    if (run === undefined || at < 0 || this.#world.isHealed) return
    this.#races.push(this.#sendValue(run, 'restart', at).catch(ignoreExpectedError))
    await this.#world.sleep(this.#random.between(0, 5))
  }

  async #work({ runId, idempotencyKey, signal }: TaskContext, node: number, args: unknown[]): Promise<number> {
    const random = this.#random
    this.#calls.push({ id: runId, node, key: idempotencyKey, args })
    if (!this.#world.isHealed) {
      await this.#world.sleep(random.between(0, random.pick([5, 100, 1_000])))
      if (random.chance(0.5)) signal.throwIfAborted()
      if (random.chance(0.1)) throw new (random.pick([Error, Error, NonRetryableError]))(ON_PURPOSE)
      if (random.chance(0.3)) await this.#raceWithRestart(runId)
    }
    const value = compute(node, args)
    if (value === SKIPPED) throw new SkipBranch()
    return value
  }
}

/** Throws unless the error is one that faults or bad timing explain. */
export function ignoreExpectedError(error: unknown): void {
  const codes =
    'OUTCOME_UNKNOWN UNAVAILABLE DEADLINE_EXCEEDED OVERLOADED INVALID_STATE FINISHED EXPIRED ALREADY_SIGNALED TOO_MANY_RESTARTS'
  if (!codes.split(' ').includes((error as RejectedError).code)) throw error
}
