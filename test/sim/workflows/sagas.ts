import { isDeepStrictEqual as isEqual } from 'node:util'
import {
  type App,
  entity,
  type GraphBuilder,
  graph,
  NonRetryableError,
  type Ref,
  RejectedError,
  type RunDescription,
  type StepError,
  type StepOutcome,
  type TaskContext,
  task,
} from '../../../src/app/index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { APP, ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'
import {
  digest,
  earlyTimeouts,
  type Item,
  MAP_CONCURRENCY,
  orderViolations,
  randomSaga,
  type SagaStep,
  SIGNAL_TIMEOUT_MS,
  sagaOracle,
  stepNodes,
} from './saga-oracle.js'

const RUNS = 10
/** Longer than it takes to enforce a retention of one second, in plans with a short timer index period. */
const OUTAGE_MS = 5_000
const OUTAGE_KEYS = ['outage/child', 'outage/command'] as const
const RETRIES = {
  timeout: '800ms',
  heartbeatTimeout: '500ms',
  maxAttempts: 100,
  backoff: { initial: 100, max: 400 },
} as const

/** The input of a child run: an item to take or to return. */
type Parcel = { readonly item: Item; readonly args: readonly unknown[] }

/**
 * A workload of random sagas, which are cancelled, terminated and timed out at random. Their steps take items from an
 * entity and from a model of an external bank. A completed run must hold each item once, and a stopped one none.
 */
export class SagaWorkload {
  readonly definitions
  readonly #world: World
  readonly #random: SeededRandom
  readonly #mayFail: boolean
  readonly #declined = new Set<string>()
  /** The external bank, by idempotency key: the key of the charged item, or null once the charge has been voided. */
  readonly #charges = new Map<string, string | null>()
  readonly #stops = new Map<string, 'cancelled' | 'terminated'>()
  #onChildStart = () => {}

  readonly #stock = entity(
    'stock',
    {
      shards: 1,
      retention: '1s',
      initialState: () => ({ taken: {} as Record<string, number> }),
      events: {
        added({ taken }, [key, count]: [string, number]) {
          taken[key] = (taken[key] ?? 0) + count
        },
      },
    },
    {
      commands: {
        take: (ctx, item: Item, ...args: unknown[]): number => {
          if (this.#declines(item)) throw new RejectedError('DECLINED')
          ctx.emit('added', [item.key, 1])
          return digest(item.key, args)
        },
        inspect: (_, key: string) => {
          if (this.#declines({ key: `inspect ${key}`, declines: 'once' })) throw new RejectedError('DECLINED')
        },
        give: (ctx, key: string) => {
          // This makes children stuck too. Only sagas are retried, so the repair must come from the top.
          const declines = digest(key, ['give']) % 2 === 0 ? 'once' : 'never'
          if (this.#declines({ key: `give ${key}`, declines })) throw new RejectedError('DECLINED')
          ctx.emit('added', [key, -1])
        },
      },
      views: { taken: ({ taken }) => taken },
    },
  )

  readonly #tasks = {
    charge: task('charge', RETRIES, (ctx, item: Item, ...args: unknown[]) => this.#charge(ctx, item, args)),
    refund: task('refund', RETRIES, ({ compensates }, { status }: StepOutcome<number>) => {
      this.#world.count(`compensated: ${status}`)
      if (status !== 'failed') this.#charges.set(compensates!, null)
    }),
    pack: task('pack', RETRIES, (_, items: readonly Item[], ...args: unknown[]): Parcel[] =>
      items.map((item) => ({ item, args })),
    ),
  }

  readonly #parcel = graph('parcel', { shards: 1, retention: '1s', onFailure: 'fail' }, (w, parcel: Parcel) => {
    this.#onChildStart()
    w.sleep(this.#random.below(300))
    // Some children have no compensation, so their parent must undo them if they are cancelled halfway.
    if (digest(parcel.item.key, []) % 3 === 0)
      return w.call(this.#stock, 'all').take(parcel.item, ...parcel.args) as never
    const taken = this.#take(w, parcel.item, parcel.args)
    if (!parcel.item.key.startsWith('outage/')) w.after(taken).child(this.#inspection, parcel.item.key)
    return taken as never
  })

  /** A grandchild of a saga, which is stuck until the saga is retried or stopped. */
  readonly #inspection = graph('inspection', { shards: 1 }, (w, key: string) => w.call(this.#stock, 'all').inspect(key))

  readonly #unpack = graph('unpack', { shards: 1 }, (w, parcel: Parcel) => {
    w.call(this.#stock, 'all').give(parcel.item.key)
  })

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('sagas')
    this.#mayFail = this.#random.chance(0.5)
    const options = {
      shards: 1,
      onFailure: this.#mayFail ? 'fail' : 'wait',
      runTimeout: this.#random.pick(['1s', '1h', '1h'] as const),
    } as const
    const saga = graph('saga', options, (w, steps: readonly SagaStep[]) => {
      const refs: Ref<unknown>[] = []
      for (const step of steps) {
        refs.push(
          this.#addStep(
            w,
            step,
            step.inputs.map((from) => refs[from]!),
          ),
        )
        if (step.isCaught) w.catch(refs.at(-1)!)
      }
    })
    this.definitions = [saga, this.#parcel, this.#inspection, this.#unpack, this.#stock, this.#tasks]
  }

  async drive(app: App): Promise<void> {
    const random = this.#random
    const driveRun = async (id: string) => {
      await this.#world.sleep(random.between(0, random.pick([0.1, 0.8]) * this.#world.plan.store.healedMs))
      const run = await app.start('saga', randomSaga(random, id, this.#mayFail), { id })
      await this.#world.sleep(random.between(0, random.pick([100, 1_000])))
      const action = random.chance(0.05) ? 'terminate' : random.pick(['cancel', 'retry'] as const)
      if (action !== 'retry') this.#stops.set(id, action === 'cancel' ? 'cancelled' : 'terminated')
      await run[action]()
    }
    await Promise.all(Array.from({ length: RUNS }, (_, at) => driveRun(`s${at}`).catch(ignoreExpectedError)))
  }

  /** Crashes a parent before it has any reply, and keeps it down for longer than its receivers' retention. */
  async verifyOutage(app: App): Promise<void> {
    const world = this.#world
    if (world.plan.limits.timerIndexPeriodMs === undefined || this.#random.chance(0.5)) return
    const absentee = graph('absentee', { shards: 1 }, (w) => {
      w.child(this.#parcel, { item: { key: OUTAGE_KEYS[0], declines: 'never' }, args: [] })
      this.#take(w, { key: OUTAGE_KEYS[1], declines: 'never' }, [])
    })
    const host = await world.hosts.add('host', { name: APP, workflows: [absentee] })
    await new Promise<void>((resolve) => {
      this.#onChildStart = resolve
      world.spawn(host.start(absentee, undefined, { id: 'a' }).catch(ignoreExpectedError))
    })
    host.crash()
    await world.sleep(OUTAGE_MS)
    await host.restart()
    await host.getRun(absentee, 'a').result({ timeout: '40s' })
    const taken = await app.entity(this.#stock, 'all').query('taken')
    world.count('parent outages')
    world.report(OUTAGE_KEYS.filter((key) => taken[key] !== 1).map((key) => `${key} was taken ${taken[key]} times`))
  }

  async unfinishedWork(app: App): Promise<string[]> {
    const open: string[] = []
    for (const name of ['saga', 'parcel', 'inspection', 'unpack']) {
      const runs = app.listRuns({ workflow: name })
      const { running, stuck } = await runs.counts()
      if (stuck > 0 && name === 'saga') await this.#retrySagas(app)
      if (running + stuck > 0) open.push(`${running} runs of ${name} are running, and ${stuck} are stuck`)
    }
    return open
  }

  async verify(app: App): Promise<void> {
    const stock = Object.entries(await app.entity(this.#stock, 'all').query('taken'))
    const held = stock.flatMap(([key, count]) => (count === 0 ? [] : count === 1 ? key : `${key} ${count} times`))
    held.push(...[...this.#charges.values()].filter((key) => key !== null))
    for await (const { id, status } of app.listRuns({ workflow: 'saga' })) {
      const run = app.getRun('saga', id)
      const [description, history] = await Promise.all([run.describe(), run.history()])
      for (const { type } of history) this.#world.count(type)
      this.#world.count(`saga ${status}`)
      const own = held.filter((key) => key.startsWith(`${id}/`)).sort()
      const problems = [
        ...this.#compare(description, own),
        ...orderViolations(description, history),
        ...earlyTimeouts(description, history),
      ]
      this.#world.report(problems.map((problem) => `in the ${status} saga ${id}, ${problem}`))
    }
  }

  /** A retry of a whole run does not repeat a refund that a late charge may have overtaken, so that one is named. */
  async #retrySagas(app: App): Promise<void> {
    await app.listRuns({ workflow: 'saga' }).retry()
    for await (const { id } of app.listRuns({ workflow: 'saga', status: 'stuck' })) {
      const run = app.getRun('saga', id)
      const { steps } = await run.describe()
      const late = steps.filter(({ hasLateResult }) => hasLateResult).map(({ name }) => name)
      const refunds = steps.filter(({ status, compensates }) => status === 'stuck' && late.includes(compensates!))
      for (const { name } of refunds) await run.retry(name).catch(ignoreExpectedError)
    }
  }

  *#compare(
    { id, status, input, steps: nodes, error, deadline, updatedAt }: RunDescription,
    held: string[],
  ): Generator<string> {
    const { values, taken, fails } = sagaOracle(input as SagaStep[])
    const isJustified =
      status === 'completed'
        ? !fails
        : status !== 'failed'
          ? this.#stops.get(id) === status
          : error!.step === ''
            ? updatedAt >= deadline!
            : fails && error!.code === (error!.step.startsWith('approval') ? 'DEADLINE_EXCEEDED' : 'DECLINED')
    if (!isJustified) yield `the status is wrong (${error?.message})`
    if (status !== 'terminated' && !isEqual(held, status === 'completed' ? taken : []))
      yield `the bank does not balance: [${held}]`
    const steps = stepNodes(nodes)
    for (const [at, { name, value }] of steps.entries()) {
      const handler = nodes.find(({ type, inputs }) => type === 'catch' && inputs[0]!.from === name)
      const found = value ?? (handler?.value as StepError | undefined)?.code ?? null
      if ((status === 'completed' || found !== null) && !isEqual(found, values[at]))
        yield `${name} is ${found}, not ${values[at]}`
    }
  }

  #addStep(
    w: GraphBuilder,
    { type, items, onTimeout, inputs: [previous] }: SagaStep,
    inputs: readonly Ref<unknown>[],
  ): Ref<unknown> {
    const item = items[0]!
    if (onTimeout)
      return w.after(...inputs).waitForSignal(`approval-${previous}`, { timeout: SIGNAL_TIMEOUT_MS, onTimeout })
    if (type === 'command') return this.#take(w, item, inputs)
    if (type === 'task') {
      const charged = w.run(this.#tasks.charge, item, ...inputs)
      w.compensate(charged).run(this.#tasks.refund)
      return charged
    }
    if (type === 'child') {
      const child = w.after(...inputs).child(this.#parcel, { item, args: [] })
      w.compensate(child, { onUnknown: 'run' }).child(this.#unpack, { item, args: [] })
      return child
    }
    const map = w.map(this.#parcel, w.run(this.#tasks.pack, items, ...inputs), { concurrency: MAP_CONCURRENCY })
    w.compensate(map, { onUnknown: 'run' }).each(this.#unpack)
    return map
  }

  #take(w: GraphBuilder, item: Item, inputs: readonly unknown[]): Ref<number> {
    const taken = w.call(this.#stock, 'all').take(item, ...inputs)
    w.compensate(taken).call(this.#stock, 'all').give(item.key)
    return taken
  }

  async #charge(ctx: TaskContext, item: Item, args: unknown[]): Promise<number> {
    const random = this.#random
    if (this.#declines(item)) throw new NonRetryableError(ON_PURPOSE, { code: 'DECLINED' })
    if (!this.#charges.has(ctx.idempotencyKey)) this.#charges.set(ctx.idempotencyKey, item.key)
    if (!this.#world.isHealed) {
      ctx.progress(ctx.attempt)
      await this.#world.sleep(random.between(0, random.pick([100, 1_000])))
      if (random.chance(0.5)) ctx.signal.throwIfAborted()
      if (random.chance(0.2)) throw new Error(ON_PURPOSE)
    }
    return digest(item.key, args)
  }

  #declines({ key, declines }: Item): boolean {
    const isFirst = !this.#declined.has(key)
    this.#declined.add(key)
    return declines === 'always' || (declines === 'once' && isFirst)
  }
}
