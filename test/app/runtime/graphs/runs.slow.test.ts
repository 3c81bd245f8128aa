import { afterAll, beforeAll, describe, expect, expectTypeOf, it } from 'vitest'
import {
  type App,
  entity,
  type GraphBuilder,
  graph,
  NonRetryableError,
  type Ref,
  type Run,
  SkipBranch,
  task,
} from '../../../../src/app/index.js'
import { toMermaid } from '../../../../src/app/model/workflow/graphs/diagram.js'
import { checkGraph, type StepSpec } from '../../../../src/app/model/workflow/graphs/graph.js'
import { toSvg } from '../../../../src/platform/console/drawing.js'
import { type SimulatedCluster, simulate } from '../../../../src/testing/index.js'
import { errorOf, scenario, take, upTo } from '../entities/fixtures.js'

const double = task('double', (_, n: number) => 2 * n)
const text = task('text', async (_, length: number) => 'x'.repeat(length))
const positive = task('positive', (_, n: number) => {
  if (n === 0) throw new SkipBranch()
  if (n < 0) throw new NonRetryableError(`${n} is negative`)
  return n
})
const chain = graph('chain', { shards: 2 }, (w, n: number) => w.run(double, w.run(positive, w.run(double, n))))
const waits = graph('waits', { shards: 2 }, (w) => w.run(positive, w.waitForSignal<number>('n', { timeout: '20s' })))
const texts = graph('texts', { shards: 1 }, (w, lengths: number[]) => void lengths.map((n) => w.run(text, n)))
const runs = [double, text, positive, chain, waits, texts]

const all = <T>(items: AsyncIterable<T>) => take(Number.POSITIVE_INFINITY, items)
const statuses = async (run: Run) =>
  (await run.describe()).steps.map(({ name, status }) => `${name} ${status}`).join(', ')

describe('a run', () => {
  it('accepts durations in milliseconds or as strings, and never takes its input for options', () => {
    const echo = task('echo', { timeout: 1_000 }, (_, input: { id: string }) => input)
    const flow = graph('flow', { retention: 60_000 }, (w, input: { id: string }) =>
      w.after(w.sleep(500), w.optional(w.waitForSignal('never', { timeout: 200 }))).run(echo, input),
    )
    return scenario({ modules: [flow, echo] }, async ({ app }) => {
      const run = await app.start(flow, { id: 'input' })
      expect(run.id).not.toBe('input')
      expect(await errorOf(run.result({ timeout: 300 }))).toMatch(/^DEADLINE/)
      expect(await run.result({ timeout: '1s' })).toEqual({ id: 'input' })
    })
  })

  it('starts once per id, and retains its result, graph and history', () =>
    scenario({ modules: runs }, async ({ app, hosts }) => {
      const [run] = await Promise.all([app.start(chain, 3, { id: 'a' }), app.start('chain', 3, { id: 'a' })])
      expectTypeOf(run).toEqualTypeOf<Run<number>>()
      expect(await run.result()).toBe(12)
      await hosts[0]!.restart()
      expect(await app.getRun(chain, 'a').result()).toBe(12)
      expect(await errorOf(app.start(chain, 4, { id: 'a' }))).toMatch(/^ALREADY_STARTED.* with an input other than 4/)
      await hosts[0]!.close()
      expect(await run.history()).toMatchObject([
        { type: 'started', value: 3, changes: { double: 'running' } },
        { type: 'completed', step: 'double', attempt: 1, value: 6, changes: { positive: 'running' } },
        { type: 'completed', step: 'positive' },
        { type: 'completed', step: 'double#2' },
        { type: 'rejected', error: expect.stringContaining('ALREADY_STARTED') },
      ])
      expect(toMermaid(await run.describe())).toContain('n2["double#35;2<br>completed"]:::completed\n  n0 --> n1')
    }))

  it('type-checks the values passed between tasks', () => {
    const typed = graph('typed', (w, n: number) => {
      // @ts-expect-error a string is not a number
      w.run(double, w.run(text, n))
      // @ts-expect-error it may be undefined
      w.run(double, w.optional(w.run(double, n)))
      // @ts-expect-error so may a restart input
      w.run(double, w.restartInput<number>('again'))
      // @ts-expect-error an input is missing
      w.run(double)
      expectTypeOf(w.run(text, w.waitForSignal<number>('n'))).toEqualTypeOf<Ref<string>>()
    })
    expect(typed.type).toBe('typed')
  })

  it('retries a task after 1, 2 and 4 s with one idempotency key, gives up, and continues after retry()', () => {
    const keys: string[] = []
    const flaky = task('flaky', { maxAttempts: 4 }, ({ idempotencyKey, attempt }) => {
      if (keys.push(idempotencyKey) < 5) throw new Error(`down at attempt ${attempt}`, { cause: { status: 503 } })
    })
    const flow = graph('flow', (w) => w.run(flaky))
    return scenario({ modules: [flaky, flow] }, async ({ app }) => {
      const run = await app.start(flow)
      expect(await errorOf(run.result())).toMatch(/^STUCK.*flaky .* down at attempt 4 \({"status":503}\)/)
      const times = (await run.history()).filter(({ type }) => type === 'failed').map(({ timestamp }) => timestamp)
      // Jitter shortens each delay by up to 20%.
      expect(times.slice(1).map((ms, at) => Math.round(Math.log2((ms - times[at]!) / 1_000) + 1))).toEqual([1, 2, 3])
      expect(await run.retry()).toBe(1)
      await run.result()
      expect(keys).toEqual(Array(5).fill(keys[0]))
    })
  })

  it('accepts the same signal twice, and keeps it across a restart', () =>
    scenario({ modules: runs }, async ({ app, hosts }) => {
      const run = await app.start(waits)
      await Promise.all([run.signal('n', 1), run.signal('n', 1)])
      await hosts[0]!.restart()
      expect(await run.result()).toBe(1)
    }))

  it('lets only override change a scheduled signal, which is delivered at its time even after a restart', () =>
    scenario({ modules: runs }, async ({ app, hosts }) => {
      const run = await app.start(waits)
      const at = app.nowMs() + 5_000
      await run.signal('n', 2, { at: new Date(at) })
      expect(await errorOf(run.signal('n', 3))).toMatch(/^ALREADY_SIGNALED.*override/)
      await run.override('n', 3)
      await hosts[0]!.restart()
      expect(await run.result()).toBe(3)
      expect((await run.describe()).updatedAt).toBeGreaterThanOrEqual(at)
    }))

  it('rejects a signal that is scheduled for after its timeout', () =>
    scenario({ modules: runs }, async ({ app }) => {
      const run = await app.start(waits)
      expect(await errorOf(run.signal('n', 3, { at: app.nowMs() + 65_000 }))).toMatch(/^EXPIRED/)
    }))

  it('rejects an unknown signal, and names those that it has', () =>
    scenario({ modules: runs }, async ({ app }) => {
      const run = await app.start(waits)
      expect(await errorOf(run.signal('m', 3))).toMatch(/^UNKNOWN_NAME.*no signal "m"; it has n/)
    }))

  it('says how to inspect it when waiting for its result times out', () =>
    scenario({ modules: runs }, async ({ app }) => {
      const run = await app.start(waits)
      expect(await errorOf(run.result({ timeout: 100 }))).toMatch(
        /^DEADLINE_EXCEEDED.*holdfast workflow describe waits\//,
      )
    }))

  it('skips a signal at its timeout, even after a restart, and rejects it afterwards', () =>
    scenario({ modules: runs }, async ({ app, hosts }) => {
      const run = await app.start(waits)
      await hosts[0]!.restart()
      expect(await errorOf(run.result({ timeout: Number.POSITIVE_INFINITY }))).toMatch(/^SKIPPED/)
      expect(await errorOf(run.signal('n', 4))).toMatch(/^FINISHED.*n = 4 is too late/)
    }))

  it('starts a timer when its dependencies have finished', () => {
    const flow = graph('flow', (w) => w.after(w.after(w.waitForSignal('go')).sleep('3s')).run(double, 1))
    return scenario({ modules: [flow, double] }, async ({ app, cluster }) => {
      const run = await app.start(flow)
      await cluster.clock.sleep(4_000)
      await run.signal('go')
      expect(await run.result()).toBe(2)
      const [go, sleep] = (await run.describe()).steps
      expect(Math.floor((sleep!.updatedAt - go!.updatedAt) / 100)).toBe(30)
    })
  })

  it('can be started by a message from an entity, but cannot be called as an entity', () => {
    const Starter = entity(
      'starter',
      { initialState: () => ({}), events: {} },
      { commands: { go: (ctx) => ctx.send(chain, 'sent').start(1) } },
    )
    return scenario({ modules: [...runs, Starter] }, async ({ app, cluster }) => {
      expect(await errorOf(app.getRun(chain, 'sent').result())).toMatch(/^NOT_FOUND.*never started/)
      expect(await errorOf(app.entity('chain', 'sent').as('ann').start!(2))).toMatch(/^NOT_AN_ENTITY/)
      expect(await errorOf(app.getRun('starter', 'a').terminate())).toMatch(/^NOT_FOUND.*chain, texts, waits/)
      await app.entity(Starter, 'a').go()
      await cluster.clock.sleep(500)
      expect(await app.getRun(chain, 'sent').result()).toBe(4)
    })
  })

  it('is deleted after its retention even if it is evicted immediately', () => {
    const flow = graph('flow', { retention: '1s', shards: 1 }, (w) => w.run(text, 5_000))
    return scenario(
      { modules: [flow, text], limits: { timerIndexPeriodMs: 1_000, recentCallsMs: 0.2 } },
      async ({ app, cluster }) => {
        await app.start(flow)
        await cluster.clock.sleep(2_500)
        expect(await all(app.listRuns({ workflow: flow }))).toEqual([])
      },
    )
  })

  it('is deleted after its retention however long its history, which frees its id', () => {
    const flow = graph('flow', { retention: '5s', shards: 1 }, (w, n: number) => w.run(double, n))
    return scenario({ modules: [flow, double], limits: { timerIndexPeriodMs: 1_000 } }, async ({ app, cluster }) => {
      const [short, long] = [await app.start(flow, 1, { id: 'short' }), await app.start(flow, 1, { id: 'long' })]
      await Promise.all([...upTo(1_000).map(() => long.retry()), errorOf(app.getRun(flow, 'absent').retry())])
      await cluster.clock.sleep(3_000)
      expect(await short.result()).toBe(2)
      await cluster.clock.sleep(6_000)
      expect(await all(cluster.db.scan({ prefix: [['$app', 'test', 'flow', 0]] }))).toMatchObject([
        { value: expect.not.objectContaining({ bufferedEntries: expect.anything() }) },
      ])
      expect(await (await app.start(flow, 2, { id: 'long' })).result()).toBe(4)
    })
  })
})

describe('many runs', () => {
  // The tests share their runs, and each continues where the one before it ended.
  describe('of which 40 have completed and 300 later ones are stuck', () => {
    const NO_RUNS = {
      running: 0,
      stuck: 0,
      completed: 0,
      failed: 0,
      cancelled: 0,
      terminated: 0,
      requiredTasks: {},
      diverged: 0,
      unchecked: 0,
      notHosted: 0,
      onOldVersion: 0,
      onOldPatch: 0,
      byOldPatch: {},
      patches: [],
    }
    let cluster: SimulatedCluster
    let app: App
    /** The time between the completed runs and the stuck ones. */
    let since: number

    beforeAll(async () => {
      cluster = simulate({ seed: 1, nodes: 1 })
      await cluster.run(async () => {
        await cluster.host({ name: 'test', modules: runs })
        app = await cluster.app({ name: 'test' })
        const start = (n: number) => app.start(chain, n, { id: `${n}` }).then((run) => errorOf(run.result()))
        await Promise.all(upTo(40).map(start))
        since = (await take(1, app.listRuns({ workflow: chain })))[0]!.updatedAt + 1
        await Promise.all(upTo(300).map((n) => start(-n)))
      })
    })
    afterAll(() => cluster.verify())

    it('are counted by status and by the tasks that they need', () =>
      cluster.run(async () => {
        const requiredTasks = { 'double@1': 300, 'positive@1': 300 }
        expect(await app.listRuns({ workflow: chain }).counts()).toEqual({
          ...NO_RUNS,
          stuck: 300,
          completed: 40,
          requiredTasks,
        })
      }))

    it('are listed newest first', () =>
      cluster.run(async () => {
        const found = await all(app.listRuns({ workflow: chain }))
        expect(found.map(({ status }) => status)).toEqual([...Array(300).fill('stuck'), ...Array(40).fill('completed')])
      }))

    it('are listed after a given run, or until a given time', () =>
      cluster.run(async () => {
        const found = await all(app.listRuns({ workflow: chain }))
        expect(await all(app.listRuns({ workflow: chain, after: found[99], limit: 50 }))).toEqual(found.slice(100, 150))
        expect(await all(app.listRuns({ workflow: chain, until: since }))).toEqual(found.slice(300))
      }))

    it('are retried in bulk', () =>
      cluster.run(async () => {
        expect(await app.listRuns({ workflow: chain, status: 'stuck', since }).retry()).toBe(300)
        await Promise.all(upTo(300).map((n) => errorOf(app.getRun(chain, `${-n}`).result())))
      }))

    it('are terminated in bulk, except for those that have finished', () =>
      cluster.run(async () => {
        await app.getRun(chain, '-1').override('double', 5)
        expect(await app.getRun(chain, '-1').result()).toBe(10)
        expect(await app.listRuns({ workflow: chain }).terminate()).toBe(299)
        expect(await app.listRuns({ workflow: chain }).counts()).toEqual({ ...NO_RUNS, completed: 41, terminated: 299 })
      }))
  })

  it('write one row per commit and only one index row if they finish quickly', () =>
    scenario({ modules: runs }, async ({ app, cluster }) => {
      const changes = cluster.db
        .watch({ start: [['$app', 'test', 'chain', 0]], end: [['$app', 'test', 'chain', 2]] })
        [Symbol.asyncIterator]()
      await changes.next()
      await (await app.start(chain, 1)).result()
      const written: { key: unknown[] }[] = (await changes.next()).value.changes
      expect(written.filter(({ key }) => key.length > 1)).toHaveLength(5)
      await changes.return!()
    }))
})

describe('bad input', () => {
  it('names an unknown option and lists the valid ones', () => {
    expect(() => task('t', { retries: 1 } as never, () => {})).toThrow(
      /"retries".*timeout, maxAttempts, concurrencyPerHost/,
    )
    expect(() => graph('w', { ttl: '1d' } as never, () => {})).toThrow(/"ttl".*retention/)
  })

  it('rejects an invalid graph with a specific message, and stores nothing', () =>
    scenario({ modules: runs }, async ({ app }) => {
      const any = task('any', (_, ..._args: unknown[]) => {})
      let foreign: unknown
      const cases: [(w: GraphBuilder) => unknown, RegExp][] = [
        [
          (w) => {
            foreign = w.restartInput('fix')
          },
          /restart input fix belongs to no task/,
        ],
        [(w) => w.run(any, foreign), /the input fix is a Ref of another run/],
        [(w) => [w.waitForSignal('e'), w.waitForSignal('e')].length, /name e is used twice/],
        [(w) => w.run(any, { nested: w.waitForSignal('e') }), /Ref.* a separate argument/],
        [(w) => `${w.waitForSignal('e')}`, /a Ref has no value/],
        [(w) => Reflect.get(w.waitForSignal('e'), 'field'), /a Ref has no value/],
        [(w) => w.run(any, { ...w.waitForSignal('e') }), /a Ref has no value/],
        [(w) => Promise.resolve(w.run(any)), /returned a promise/],
        [(w) => upTo(1_001).map(() => w.run(any)), /more than 1000 steps/],
        [(w) => w.sleep('soon' as never), /w.sleep is "soon"/],
      ]
      for (const [build, message] of cases) expect(await errorOf(app.start(graph('chain', build)))).toMatch(message)
      expect(await all(app.listRuns({ workflow: chain }))).toEqual([])
    }))

  it('rejects a hand-made graph with a cycle or a dangling input', () => {
    const needing = (source: string, node: number): StepSpec => ({
      type: 'task',
      target: `${source}@1`,
      inputs: [{ node }],
    })
    const check =
      (...nodes: StepSpec[]) =>
      () =>
        checkGraph({ version: 1, nodes, result: { value: 0 } })
    expect(check(needing('a', 1), needing('b', 0))).toThrow(/a needs b, .* cycle/)
    expect(check(needing('a', 7))).toThrow(/a has an input that is not in the graph/)
  })

  it('gives up a task whose result exceeds the size limit, and lets it be completed manually', () =>
    scenario({ modules: runs }, async ({ app, cluster }) => {
      const run = await app.start(texts, [34_000_000, 150_000])
      await cluster.clock.sleep(2_000)
      expect(await errorOf(run.result())).toMatch(/^STUCK.*TOO_LARGE: the result takes 340000\d\d bytes/)
      expect(await statuses(run)).toBe('text stuck, text#2 completed')
      expect(await errorOf(run.complete('text', 'x'.repeat(400_000)))).toMatch(/^TOO_LARGE/)
      await run.complete('text', '')
      expect(await run.result()).toBeUndefined()
    }))
})

it('draws small and large graphs, and escapes their names', async () => {
  for (const count of [0, 3, 1_000]) {
    const inputs = (n: number) => (n === 1 ? [] : [{ from: '<1>', isOptional: false }])
    const nodes = upTo(count).map((n) => ({
      name: `<${n}>`,
      type: 'task',
      status: 'running',
      execution: 0,
      inputs: inputs(n),
    }))
    const svg = await toSvg({ steps: nodes } as never)
    expect(new Set(svg.match(/translate\(\d+ \d+\)/g)).size).toBe(count)
    expect(svg).not.toMatch(/<\d|NaN|Infinity/)
  }
})
