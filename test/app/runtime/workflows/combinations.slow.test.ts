/** Scenarios in which several features of workflow functions meet. */
import { describe, expect, it } from 'vitest'
import {
  limit,
  NonRetryableError,
  type StepFailedError,
  type StepOutcome,
  type TaskContext,
  task,
  type WorkflowContext,
  workflow,
} from '../../../../src/app/index.js'
import { errorOf, take, upTo } from '../entities/fixtures.js'
import { KiB, textOf, valueRows } from '../graphs/large-fixtures.js'
import { descriptionWhen, hasStep, PRODUCTION, Wallet, withHost } from './fixtures.js'
import { intentRows, transfer, transferred } from './transaction-fixtures.js'

const ONE_SHARD = { shards: 1 }
type Sleep = (ms: number) => Promise<void>

describe.each([
  ['replays eagerly', {}],
  ['caches executions', PRODUCTION],
])('on a host that %s, a forced restart', (_, options) => {
  it.each(['inline steps', 'tasks'])('interrupts a loop of %s, frees its permit and resets its output', (kind) => {
    let sleep: Sleep
    let rounds = 1_000
    let aborted = 0
    const limited = { limit: limit('one', { concurrency: 1 }) }
    const body = async ({ write, signal }: TaskContext) => {
      write(rounds)
      await sleep(3_000)
      if (signal.aborted) aborted++
    }
    const work = task('work', limited, body)
    const busy = workflow('busy', ONE_SHARD, async (ctx) => {
      const total = await ctx.step('plan', () => rounds)
      for (const _ of upTo(total)) await (kind === 'tasks' ? ctx.run(work) : ctx.step('work', limited, body))
      return total
    })
    return withHost(
      [busy, work],
      async ({ app, cluster }) => {
        sleep = (ms) => cluster.clock.sleep(ms)
        const run = await app.start(busy)
        await take(2, run.output())
        rounds = 1
        expect(await errorOf(run.restart('plan'))).toMatch(/^INVALID_STATE.* is running.*--force/)
        await run.restart('plan', { force: true })
        expect([await run.result(), aborted]).toEqual([1, 1])
        const events = await take(Number.POSITIVE_INFINITY, run.output())
        expect(events.map((event) => ('chunk' in event ? event.chunk : event.type))).toEqual([
          1_000,
          1_000,
          'reset',
          'reset',
          1,
        ])
      },
      options,
    )
  })

  it.each(['before', 'after'])('lets a running transaction %s its step write only once', (place) => {
    let sleep: Sleep
    const job = workflow('job', ONE_SHARD, async (ctx) => {
      const pay = () => ctx.transaction('pay', (tx) => sleep(5_000).then(() => transfer(tx)))
      const earlier = place === 'before' ? pay() : undefined
      await ctx.sleep('pause', 10)
      await ctx.step('from', () => {})
      return earlier ?? pay()
    })
    return withHost(
      [job],
      async ({ app, cluster }) => {
        sleep = (ms) => cluster.clock.sleep(ms)
        const run = await app.start(job)
        await sleep(2_000)
        await run.restart('from', { force: true })
        expect([await run.result(), await transferred(cluster), await intentRows(cluster)]).toEqual([1, 1, []])
      },
      options,
    )
  })
})

describe('runs that nest two limits', () => {
  const [a, b] = [limit('a', { concurrency: 1 }), limit('b', { concurrency: 1 })]
  const needing = (name: string, needed: typeof a) => workflow(name, { shards: 1, limit: needed }, async () => {})
  const [needsA, needsB] = [needing('needsA', a), needing('needsB', b)]
  type Inner = (ctx: WorkflowContext<void>, needed: typeof a) => Promise<unknown>
  const inStep: Inner = (ctx, needed) => ctx.step('inner', { limit: needed }, () => {})
  const inChild: Inner = (ctx, needed) => ctx.child(needed === a ? needsA : needsB, undefined)
  const nesting = (name: string, outer: typeof a, inner: (ctx: WorkflowContext<void>) => Promise<unknown>) =>
    workflow(name, { shards: 1, limit: outer }, async (ctx: WorkflowContext<void>) => {
      await ctx.sleep('both start', '1s')
      return inner(ctx).then(
        () => 'done',
        (error: StepFailedError) => error.code,
      )
    })

  it.each([
    ['steps', inStep, 'LIMIT_DEADLOCK'],
    ['children', inChild, 'CANCELLED'],
  ])('in opposite orders through %s lose one wait', (_, inner, code) => {
    const first = nesting('first', a, (ctx) => inner(ctx, b))
    const second = nesting('second', b, (ctx) => inner(ctx, a))
    return withHost([first, second, needsA, needsB], async ({ app }) => {
      const runs = [await app.start(first), await app.start(second)]
      const results = await Promise.all(runs.map((run) => run.result({ timeout: '20s' })))
      expect(results.sort()).toEqual([code, 'done'])
    })
  })

  it('in the same order wait for as long as it takes', () => {
    const first = nesting('first', a, (ctx) => inStep(ctx, b))
    const second = nesting('second', b, (ctx) => ctx.sleep('long', '1m'))
    return withHost([first, second], async ({ app }) => {
      const runs = [await app.start(first), await app.start(second)]
      expect(await Promise.all(runs.map((run) => run.result({ timeout: '2m' })))).toEqual(['done', 'done'])
    })
  })
})

describe('large values', () => {
  it.each([300 * KiB, 2_000 * KiB])('of %i bytes are refused by a command, with advice', (length) => {
    const storing = workflow('storing', ONE_SHARD, async (ctx) => {
      const text = await ctx.step('tool', () => textOf(length))
      await ctx.call(Wallet, 'w').add(text as never)
    })
    return withHost([storing, Wallet], async ({ app }) => {
      expect(await errorOf(app.invoke(storing))).toMatch(/^STUCK.*ctx\.send take at most 262144.*db\.bucket/)
    })
  })

  it.each(['in sequence', 'in parallel'])('of inline steps %s reach their compensations', (order) => {
    const undone: number[] = []
    const undo = task('undo', (_, outcome: StepOutcome<string>) => {
      if (outcome.status === 'completed') undone.push(outcome.value.length)
    })
    const saga = workflow('saga', ONE_SHARD, async (ctx) => {
      const book = (at: number) => ctx.step('book', () => textOf(100 * KiB, at)).compensate((u) => u.run(undo))
      if (order === 'in parallel') await Promise.all(upTo(12).map(book))
      else for (const at of upTo(12)) await book(at)
      throw new NonRetryableError('sold out')
    })
    return withHost(
      [saga, undo],
      async ({ app }) => {
        expect(await errorOf(app.invoke(saga))).toMatch(/^FAILED.*sold out/)
        expect(undone).toEqual(upTo(12).map(() => 100 * KiB))
      },
      PRODUCTION,
    )
  })
})

describe('a child', () => {
  it('keeps its large result for its own retention, although its root is gone', () => {
    let childId = ''
    const child = workflow('child', { shards: 1, retention: '3m' }, async (ctx) => {
      childId = ctx.runId
      return textOf(300 * KiB)
    })
    const root = workflow(
      'root',
      { shards: 1, retention: '1m' },
      async (ctx) => (await ctx.child(child, undefined)).length,
    )
    return withHost(
      [root, child],
      async ({ app, cluster }) => {
        const run = await app.start(root)
        await run.result()
        await cluster.clock.sleep('2m')
        expect(await errorOf(run.describe())).toMatch(/^NOT_FOUND/)
        expect((await app.getRun(child, childId).result()).length).toBe(300 * KiB)
        await cluster.clock.sleep('2m')
        expect((await valueRows(cluster.db)).filter((key) => key.includes(',heads,'))).toEqual([])
      },
      { limits: { timerIndexPeriodMs: 5_000 } },
    )
  })

  it('reports a late success to a function that has moved on', () => {
    let sleep: Sleep
    const slow = task('slow', { timeout: '1s', maxAttempts: 1 }, () => sleep(60_000))
    const child = workflow('child', ONE_SHARD, (ctx) => ctx.run(slow))
    const parent = workflow('parent', ONE_SHARD, async (ctx) => {
      await ctx.child(child, undefined)
      await ctx.waitForSignal('go')
    })
    return withHost([parent, child, slow], async ({ app, cluster }) => {
      sleep = (ms) => cluster.clock.sleep(ms)
      const run = await app.start(parent)
      const { stuckOn } = await descriptionWhen(cluster, run, ({ status }) => status === 'stuck')
      await app.getRun(child, stuckOn!.id).complete('slow')
      await descriptionWhen(cluster, run, hasStep('go'))
      await sleep(60_000)
      expect((await run.history()).filter(({ type }) => type === 'discarded')).toHaveLength(1)
      await run.signal('go')
      await run.result()
    })
  })
})
