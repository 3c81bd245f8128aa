/** The app of one cluster. Its workflows look up their programs by the id of the run. */
import {
  entity,
  graph,
  type Limit,
  limit,
  type Ref,
  SkipBranch,
  type StepOutcome,
  task,
  type WorkflowContext,
  workflow,
} from '../../../src/app/index.js'
import type { World } from '../entities/world.js'
import { compute, type NodeModel, SKIPPED } from '../workflows/oracle.js'
import { type Job, LimitChecker, type LimitName, Outside, POOL_CONCURRENCY, RATE } from './outside.js'
import { type Cue, DEADLINE_MS } from './script.js'

/** The three timeouts are shorter than a disturbance. A flaky step needs both of its attempts. */
export const STEP_OPTIONS = { timeout: '12s', maxAttempts: 2, backoff: { initial: 300 } } as const
const CLEANUP_TIMEOUT_MS = 10_000
const RUN_TIMEOUT_MS = 15_000

/** The input of a child run, or of a graph with one task. */
interface Order {
  readonly id: string
  readonly job: Job
}

/** What the body of a function can use of the simulation. */
export interface Setting {
  readonly code: Code
  readonly outside: Outside
}

/** What the app needs of a scenario. A graph has no body. */
interface Program {
  readonly script: readonly Cue[]
  body?(ctx: WorkflowContext<unknown>, input: unknown, setting: Setting): PromiseLike<unknown>
}

export class Code {
  /** How many jobs of each task or function a host runs at once. */
  readonly slots: number
  readonly limits: Readonly<Record<LimitName, Limit>> = {
    pool: limit('pool', { concurrency: POOL_CONCURRENCY }),
    pace: limit('pace', { rate: RATE }),
  }

  readonly work
  readonly undo
  /** The step of an ending, which takes long enough for a disturbance to begin meanwhile. */
  readonly last
  readonly functions
  readonly child
  readonly graph
  readonly #node
  /** No host has this task. */
  readonly absent = task('absent', () => {})
  readonly dead = graph('dead', { shards: 1 }, (w) => w.run(this.absent.withLimit(this.limits.pool)))
  readonly single = graph('single', { shards: 1 }, (w, { id, job }: Order) => w.run(this.taskFor(job), id, job))
  readonly ledger = entity(
    'ledger',
    { shards: 1, initialState: () => ({ count: 0 }), events: { added: (state) => state.count++ } },
    {
      commands: {
        add: (ctx, site: string) => {
          this.#outsideOf(ctx.id).apply(site)
          ctx.emit('added')
        },
      },
    },
  )

  readonly #world: World
  readonly #checker: LimitChecker
  readonly #runs = new Map<string, { readonly program: Program; readonly outside: Outside }>()

  constructor(world: World, { slots }: { slots: number }) {
    this.#world = world
    this.#checker = new LimitChecker(world)
    this.slots = slots
    const taskOptions = { ...STEP_OPTIONS, concurrencyPerHost: slots }
    this.work = task('work', taskOptions, (step, id: string, job: Job) => this.#outsideOf(id).work(step, job))
    this.undo = task('undo', taskOptions, (_, id: string, site: string, { status }: StepOutcome<unknown>) => {
      this.#outsideOf(id).compensations.push(`${site} ${status}`)
    })
    this.last = task('last', STEP_OPTIONS, (step, id: string) =>
      this.#outsideOf(id).work(step, { site: 'last', durationMs: 3_000 }),
    )
    this.#node = task('node', taskOptions, (step, node: number, ...args: unknown[]) => {
      this.#outsideOf(step.runId).effects.push(`${node} ${JSON.stringify(args)}`)
      const value = compute(node, args)
      if (value === SKIPPED) throw new SkipBranch()
      return value
    })
    this.functions = {
      repairable: this.#defineFunction('repairable', { onFailure: 'wait' }),
      failing: this.#defineFunction('failing', { onFailure: 'fail' }),
      timed: this.#defineFunction('timed', { onFailure: 'fail', runTimeout: RUN_TIMEOUT_MS }),
      exclusive: this.#defineFunction('exclusive', { onFailure: 'fail', limit: limit('solo', { concurrency: 1 }) }),
    }
    this.child = workflow('child', this.#functionOptions(), (ctx, { id, job }: Order) => ctx.run(this.work, id, job))
    this.graph = this.#defineGraph()
  }

  /** The definitions that one host may own, and another execute. */
  get splittable(): object[] {
    return [...Object.values(this.functions), this.child]
  }

  get forOwners(): object[] {
    return [this.graph, this.single, this.dead, this.ledger, ...Object.values(this.limits)]
  }

  get tasks(): object[] {
    return [this.work, this.undo, this.last, this.#node]
  }

  /** Must be called before a run with this id starts. */
  register(id: string, program: Program): Outside {
    const outside = new Outside(this.#world, this.#checker, program.script)
    this.#runs.set(id, { program, outside })
    return outside
  }

  /** Returns the task that does a job, with the job's limits. */
  taskFor({ limits }: Job): Code['work'] {
    return limits === undefined ? this.work : this.work.withLimit(limits.map((name) => this.limits[name]))
  }

  #functionOptions() {
    return { shards: this.#world.plan.shards, concurrencyPerHost: this.slots, cleanupTimeout: CLEANUP_TIMEOUT_MS }
  }

  #defineFunction(name: string, options: { onFailure: 'wait' | 'fail'; runTimeout?: number; limit?: Limit }) {
    return workflow(name, { ...this.#functionOptions(), ...options }, (ctx: WorkflowContext<unknown>, input) => {
      const { program, outside } = this.#runs.get(ctx.runId)!
      if (program.body === undefined) throw new Error(`${ctx.runId} is the id of a graph`)
      return program.body(ctx, input, { code: this, outside })
    })
  }

  #defineGraph() {
    return graph('graph', { shards: this.#world.plan.shards }, (w, nodes: readonly NodeModel[]) => {
      const refs: Ref<unknown>[] = []
      for (const [at, { type, inputs }] of nodes.entries()) {
        const args = inputs.map(({ from, isOptional }) => (isOptional ? w.optional(refs[from]!) : refs[from]!))
        if (type === 'signal') refs.push(w.waitForSignal(`e${at}`, { timeout: DEADLINE_MS }))
        else if (type === 'restart') refs.push(w.restartInput(`e${at}`))
        else refs.push(type === 'timer' ? w.after(...args).sleep('300ms') : w.run(this.#node, at, ...args))
      }
      return refs.at(-1)!
    })
  }

  #outsideOf(id: string): Outside {
    return this.#runs.get(id)!.outside
  }
}
