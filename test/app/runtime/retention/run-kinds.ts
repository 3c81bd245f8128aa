/** Every kind of run that has other rows than the rest. The key table in rows.ts lists those rows. */
import {
  type App,
  fn,
  graph,
  limit,
  NonRetryableError,
  type Run,
  task,
  type WorkflowContext,
  type WorkflowOptions,
  workflow,
} from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import type { RunHandle } from '../../../../src/app/runtime/caller/run.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, type Scenario, Wallet } from '../workflows/fixtures.js'

export interface RunKind {
  define(name: string): object
  /** Leaves the ended run `r` of the workflow. The default starts it, and waits for its outcome. */
  drive?(run: Run, scenario: Scenario, name: string): Promise<unknown>
  /** Matches a row that the run has had, which shows that the case is of its kind. */
  readonly row: RegExp
  /** How many scans its deletion takes. Short runs take the default of 1. */
  readonly scans?: number
}

const SETTINGS = { shards: 1, retention: '1h' } as const
const LARGE = 'x'.repeat(1_000_000)

const text = task('text', (_, length: number) => 'x'.repeat(length))
const blocked = task('blocked', { concurrencyPerHost: 1 }, ({ signal }) => {
  return new Promise((resolve) => signal.addEventListener('abort', resolve))
})
const failing = task('failing', () =>
  Promise.reject(Object.assign(new NonRetryableError('no'), { body: 'x'.repeat(3_900) })),
)
const leaf = fn('leaf', SETTINGS, (_, length: number) => 'x'.repeat(length))
const single = limit('single', { concurrency: 1 })
export const HELPERS = [text, blocked, failing, leaf, single, Wallet]

type Body = (ctx: WorkflowContext<unknown>, input: unknown) => Promise<unknown>

function functionOf(body: Body, options: WorkflowOptions = {}): RunKind['define'] {
  return (name) => workflow(name, { ...SETTINGS, ...options }, body)
}

function inlineSteps(count: number, result: unknown = true): RunKind['define'] {
  return functionOf(async (ctx) => {
    for (const step of upTo(count)) await ctx.step(`step ${step}`, () => result)
  })
}

function start(app: App, name: string, input: unknown = null, options = {}): Promise<Run> {
  return app.start(name, input, { id: 'r', ...options })
}

function invoking(input: unknown, options = {}): NonNullable<RunKind['drive']> {
  return (run, { app }, name) => start(app, name, input, options).then(() => errorOf(run.result()))
}

/** Starts the run, and acts once it has the step. */
function atStep(step: string, action: (run: Run) => Promise<unknown>): NonNullable<RunKind['drive']> {
  return async (run, { app, cluster }, name) => {
    await start(app, name)
    await descriptionWhen(cluster, run, hasStep(step))
    await action(run)
    await errorOf(run.result())
  }
}

export const invoke = invoking(null)
const sleeping = functionOf((ctx) => ctx.sleep('nap', '1d'))

export const RUN_KINDS: Record<string, RunKind> = {
  'a function with inline steps': { define: inlineSteps(3), row: /entries\/3$/ },
  'a function with tasks': {
    define: functionOf(async (ctx) => [await ctx.run(text, 1), await ctx.run(text, 2), await ctx.run(text, 3)]),
    row: /entries\/3$/,
  },
  'a function with parallel steps': {
    define: functionOf((ctx) => Promise.all(upTo(40).map((n) => ctx.step('work', () => n)))),
    row: /entries\/1$/,
  },
  'a graph': { define: (name) => graph(name, SETTINGS, (w) => w.run(text, 1)), row: /r\/-2$/ },
  'an fn': { define: (name) => fn(name, SETTINGS, () => 1), row: /r\/-2$/ },
  'a run with snapshots': { define: inlineSteps(25, 'x'.repeat(400)), row: /state$/ },
  'a run with an input of 10 KB': { define: inlineSteps(3), drive: invoking('x'.repeat(10_000)), row: /state$/ },
  'a run with results in rows of their own': { define: inlineSteps(3, 'x'.repeat(2_000)), row: /values\/3$/ },
  'a run whose waiting results were spilled': {
    define: functionOf(async (ctx) => void (await Promise.all([1, 2, 3].map(() => ctx.map(leaf, [30_000, 5_000]))))),
    row: /journal.*values/,
  },
  'a run whose errors do not fit into its state': {
    define: functionOf(async (ctx) => {
      // Each open step takes a share of the room for errors.
      const naps = upTo(60).map(() => ctx.sleep('nap', 500))
      await Promise.allSettled([...naps, ...upTo(9).map(() => ctx.run(failing))])
    }),
    row: /journal.*failures/,
  },
  'a run with the results of a task, a child and a command': {
    define: functionOf(async (ctx) => {
      await ctx.run(text, 2_000)
      await ctx.child(leaf, 2_000)
      await ctx.call(Wallet, 'w').add(1)
    }),
    row: /values\/2$/,
  },
  'a run with a map': { define: functionOf((ctx) => ctx.map(leaf, [1, 2, 3])), row: /entries/ },
  'a run with a transaction': { define: functionOf((ctx) => ctx.transaction('work', () => 1)), row: /entries/ },
  'a run with a limit': { define: functionOf(async () => {}, { limit: single }), row: /entries/ },
  'a run with labels': {
    define: inlineSteps(1),
    drive: invoking(null, { labels: { a: '1', b: '2' } }),
    row: /label\/b/,
  },
  'a run with answered updates': {
    define: functionOf(async (ctx) => {
      ctx.onUpdate('ask', () => 1)
      await ctx.waitForSignal('end')
    }),
    drive: atStep('end', async (run) => [await run.update('ask'), await run.update('ask'), await run.signal('end')]),
    row: /answers/,
  },
  'a run that was started over HTTP with an idempotency key': {
    define: inlineSteps(1),
    drive: (run) => (run as RunHandle).forClient({ key: { text: 'k' } }).start(null, {}),
    row: /idempotency/,
  },
  'a failed run with a compensation': {
    define: functionOf(async (ctx) => {
      await ctx.run(text, 2_000).compensate((undo) => undo.run(text, 1))
      throw new NonRetryableError('no')
    }),
    row: /status\/failed/,
  },
  'a run that was cancelled in its sleep': {
    define: sleeping,
    drive: atStep('nap', (run) => run.cancel()),
    row: /cancelled/,
  },
  'a run that was terminated in its sleep': {
    define: sleeping,
    drive: atStep('nap', (run) => run.terminate()),
    row: /terminated/,
  },
  'a run that was terminated while it had a row in the index of ready tasks': {
    define: functionOf((ctx) => ctx.run(blocked)),
    async drive(run, { app, cluster }, name) {
      // So many entries do not fit into the shard record.
      const runs = [await start(app, name), ...(await Promise.all(upTo(150).map(() => app.start(name))))]
      await cluster.clock.sleep('1s')
      const prefix = keys.index({ app: 'test', type: name, number: 0 }, 'ready')
      if ((await cluster.db.count({ prefix })) === 0) throw new Error('the index has no rows')
      await Promise.all(runs.map((each) => each.terminate()))
      await errorOf(run.result())
    },
    row: /terminated/,
    scans: 151,
  },
  'a quarantined run': {
    define: inlineSteps(1),
    async drive(run, scenario, name) {
      await invoke(run, scenario, name)
      const quarantine = { reason: 'a loop', quarantined: [{ handler: 'the command signal', hash: 'x' }] }
      const key = keys.entity({ shard: { app: 'test', type: name, number: 0 }, id: 'r' })
      await scenario.cluster.db.put(key, quarantine, { codec: 'msgpack' })
    },
    row: /0\/r$/,
  },
  'an id that was never started': { define: sleeping, drive: (run) => errorOf(run.signal('go')), row: /absent/ },

  'a run with output': {
    define: functionOf((ctx) => ctx.step('say', ({ write }) => write('hello'))),
    row: /output/,
    scans: 2,
  },
  'a run with a large input': { define: inlineSteps(1), drive: invoking(LARGE), row: /values\/.*\/r/, scans: 2 },
  'a run with a large result': { define: inlineSteps(1, LARGE), row: /values\/.*\/r/, scans: 2 },
  'a run with several rounds': {
    define: functionOf(async (ctx, round) => {
      await ctx.step('work', () => 'x'.repeat(2_000))
      if (round !== 3) return ctx.continueAsNew(Number(round) + 1)
    }),
    row: /\/3\/entries/,
    scans: 2,
  },
  'a restarted run': {
    define: inlineSteps(2, 'x'.repeat(2_000)),
    async drive(run, scenario, name) {
      await invoke(run, scenario, name)
      await run.restart()
      await run.result()
    },
    row: /values\/4$/,
    scans: 2,
  },
  'a run that has replaced another': {
    define: inlineSteps(1),
    async drive(run, scenario, name) {
      await invoke(run, scenario, name)
      await invoking(null, { reuseId: 'ifEnded' })(run, scenario, name)
    },
    row: /entries/,
    scans: 2,
  },
  'a run of 100 steps': { define: inlineSteps(100), row: /entries\/100$/, scans: 3 },
  'a run whose rows do not fit into a batch': { define: inlineSteps(1_000), row: /entries\/1000$/, scans: 11 },
}
