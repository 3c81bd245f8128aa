import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { graph, SkipBranch, task, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { errorOf, upTo } from '../../entities/fixtures.js'
import { ownerOf, PRODUCTION, startIn, withHost, workerOf } from '../fixtures.js'
import { forever, note, withProgram } from '../program-fixtures.js'
import { Ledger, shownSignalsOf } from './fixtures.js'

const IDLE_MS = 200
const withItem = (data: unknown) => ({ id: 'ann', reuseId: 'ifEnded', withSignal: { name: 'item', data } }) as const
const record = (ctx: WorkflowContext, ...items: unknown[]) => ctx.call(Ledger, 'ann').add(...items)

/** Ways to write a run that ends when no item has come for a while. */
const IDLE_LOOPS: [string, (ctx: WorkflowContext) => Promise<unknown>][] = [
  [
    'a wait with a timeout',
    async (ctx) => {
      for (;;) {
        const item = await ctx.waitForSignal('item', { timeout: IDLE_MS })
        if (item === undefined) return
        await record(ctx, item)
      }
    },
  ],
  [
    'a handler and a condition',
    async (ctx) => {
      const items: unknown[] = []
      ctx.onSignal('item', (item) => items.push(item))
      while (await ctx.condition(() => items.length > 0, { timeout: IDLE_MS })) await record(ctx, items.shift())
    },
  ],
  [
    'ctx.race',
    async (ctx) => {
      for (;;) {
        const item = await ctx.race(
          () => ctx.waitForSignal('item'),
          () => ctx.sleep('idle', IDLE_MS),
        )
        if (item === undefined) return
        await record(ctx, item)
      }
    },
  ],
]

function debounce(next: (ctx: WorkflowContext) => Promise<unknown>) {
  return async (ctx: WorkflowContext) => {
    const items: unknown[] = []
    for (let item = await next(ctx); item !== undefined; item = await next(ctx)) items.push(item)
    await ctx.sleep('slow', IDLE_MS)
    await record(ctx, ...items)
  }
}

const DEBOUNCES: typeof IDLE_LOOPS = [
  [
    'a debounce with a handler',
    async (ctx) => {
      const items: unknown[] = []
      let count = 0
      const removeHandler = ctx.onSignal('item', (item) => items.push(item))
      while (await ctx.condition(() => items.length > count, { timeout: IDLE_MS })) count = items.length
      removeHandler()
      await record(ctx, ...items)
    },
  ],
  ['a debounce', debounce((ctx) => ctx.waitForSignal('item', { timeout: IDLE_MS }))],
]

it.each([...IDLE_LOOPS, ...DEBOUNCES])(
  '%s gets 40 signals around its timeouts and two crashes, once and in order',
  (_, body) => {
    const main = workflow('main', { shards: 1 }, (ctx) => body(ctx))
    return withHost(
      [main, Ledger],
      async ({ app, cluster, hosts }) => {
        const crashes: Promise<unknown>[] = []
        for (const item of upTo(40)) {
          await app.start(main, undefined, withItem(item))
          if (item % 20 === 10) crashes.push(cluster.clock.sleep(IDLE_MS + 5).then(() => hosts[0]!.restart()))
          await cluster.clock.sleep(IDLE_MS - 10 + item)
        }
        await Promise.all([...crashes, cluster.clock.sleep('5s')])
        expect(await app.entity(Ledger, 'ann').query('entries')).toEqual(upTo(40))
        expect(await shownSignalsOf(app.getRun(main, 'ann'))).toEqual([])
      },
      PRODUCTION,
    )
  },
)

describe('a signal that comes before the ending is committed', () => {
  it.each(IDLE_LOOPS)('is offered to %s that has already timed out', (_, body) => {
    const main = workflow('main', { shards: 1 }, (ctx) => ctx.waitForSignal('begin').then(() => body(ctx)))
    return withHost([ownerOf(main), Ledger], async ({ app, cluster, addHost }) => {
      const worker = await addHost([workerOf(main)])
      const run = await app.start(main)
      await cluster.clock.sleep('2s')
      await run.signal('begin')
      await cluster.clock.sleep(IDLE_MS / 2)
      worker.crash()
      await cluster.clock.sleep('1s')
      await run.signal('item', 'late')
      await worker.restart()
      await run.result({ timeout: '1m' })
      expect(await app.entity(Ledger, 'ann').query('entries')).toEqual(['late'])
    })
  })

  it('does not keep a function from returning under a steady stream', () =>
    withProgram(
      async (ctx) => {
        let count = 0
        ctx.onSignal('tick', () => count++)
        await ctx.condition(() => count > 0)
        await ctx.sleep('open', 50)
        return count
      },
      async ({ run }) => {
        let acknowledged = 0
        const stream = async () => {
          while ((await errorOf(run.signal('tick'))) === 'no error') acknowledged++
        }
        await Promise.all([stream(), stream()])
        expect(Number(await run.result()) + (await shownSignalsOf(run)).length).toBe(acknowledged)
      },
    ))
})

describe('a successor', () => {
  /** Takes one item, and ends a second later. */
  const once = workflow('once', { shards: 1, input: z.string().min(1) }, async (ctx, input) => {
    await ctx.call(Ledger, 'ann').add(`${input} reads ${await ctx.waitForSignal('item')}`)
    await ctx.sleep('linger', '1s')
  })

  it('starts for each signal of a backlog in turn, with the input and options of that start', () =>
    withHost([once, Ledger], async ({ app, cluster }) => {
      const shared = { owner: 'ann', labels: { tenant: 'acme' } }
      for (const [item, input] of ['a', 'b', 'c'].entries())
        await app.start(once, input, { ...withItem(item), ...shared, fairnessKey: input })
      await cluster.clock.sleep('5s')
      expect(await app.entity(Ledger, 'ann').query('entries')).toEqual(['a reads 0', 'b reads 1', 'c reads 2'])
      expect(await app.getRun(once, 'ann').describe()).toMatchObject({ labels: shared.labels, fairnessKey: 'c' })
      expect(await errorOf(app.start(once, 'd', { ...withItem(3), owner: 'bob' }))).toMatch(/somebody else/)
      expect(await errorOf(app.start(once, 'd', withItem(3)))).toMatch(/has an owner/)
    }))

  it('recognizes the retries of the signals that it and its predecessor have received', () =>
    withHost([once, Ledger], async ({ app, cluster }) => {
      const send = (item: number) =>
        app.start(once, 'a', {
          ...withItem(item),
          withSignal: { name: 'item', data: item, idempotencyKey: `key ${item}` },
        })
      for (const _ of upTo(3)) {
        await Promise.all([send(1), send(2)])
        await cluster.clock.sleep('1500ms')
      }
      expect(await app.entity(Ledger, 'ann').query('entries')).toEqual(['a reads 1', 'a reads 2'])
    }))

  it('that reads none of its signals is the last, and shows them', () => {
    const deaf = workflow('deaf', { shards: 1 }, (ctx) => ctx.sleep('linger', '1s').then(() => record(ctx, 'ran')))
    return withHost([deaf, Ledger], async ({ app, cluster }) => {
      for (const item of [1, 2, 3]) await app.start(deaf, undefined, withItem(item))
      await cluster.clock.sleep('10s')
      expect(await app.entity(Ledger, 'ann').query('entries')).toEqual(['ran', 'ran'])
      expect(await shownSignalsOf(app.getRun(deaf, 'ann'))).toEqual([1, 2, 3])
    })
  })

  it('cannot be promised for an invalid input, so that start is refused', () =>
    withHost([once, Ledger], async ({ app }) => {
      await app.start(once, 'a', withItem(1))
      expect(await errorOf(app.start('once', '', withItem(2)))).toMatch(/the input is invalid/)
    }))

  it('that cannot start leaves the signal unread, and the history says why', () =>
    withHost([once, Ledger], async (scenario) => {
      const { app, cluster } = scenario
      // Such a run keeps the input of a joining start as it was sent, and leaves it to the successor to parse that.
      const run = await startIn(9, scenario, async () => {
        const first = await app.start(once, 'a', withItem(1))
        await app.start('once', '', withItem(2))
        return first
      })
      await cluster.clock.sleep('5s')
      expect((await run.describe()).unreadSignals).toEqual([{ name: 'item', value: 2 }])
      expect((await run.history()).at(-1)?.error).toMatch(/do not start a new run.*the input/)
    }))

  it('cannot be promised for a large input, so that start is refused', () =>
    withHost([once, Ledger], async ({ app }) => {
      await app.start(once, 'a', { id: 'ann' })
      expect(await errorOf(app.start(once, 'x'.repeat(600_000), withItem(1)))).toMatch(/^INVALID_STATE.*bucket/)
    }))

  it('waits for a child of its predecessor, and neither deletion nor retention takes the signal meanwhile', () => {
    const parent = workflow('parent', { shards: 1, retention: '10s' }, async (ctx, isFirst: boolean) => {
      if (!isFirst) return ctx.call(Ledger, 'ann').add(await ctx.waitForSignal('item'))
      void ctx.child(forever, undefined, { id: 'child' })
      await ctx.sleep('linger', '1s')
    })
    return withHost([parent, forever, Ledger], async ({ app, cluster }) => {
      const run = await app.start(parent, true, { id: 'ann' })
      await app.start(parent, false, withItem(1))
      await cluster.skip('5m')
      expect(await errorOf(run.delete())).toMatch(/children is still open/)
      expect((await run.describe()).unreadSignals).toEqual([{ name: 'item', value: 1, awaitsSuccessor: true }])
      await app.getRun(forever, 'child').signal('end')
      await cluster.clock.sleep('1s')
      expect(await app.entity(Ledger, 'ann').query('entries')).toEqual([1])
    })
  })
})

describe('a signal is listed as discarded', () => {
  it('if a restart forgets it, which must be forced', () =>
    withProgram(
      async (ctx) => {
        await ctx.run(note, 'open')
        for (;;) await ctx.waitForSignal('item')
      },
      async ({ run, pause }) => {
        for (const item of [1, 2]) await run.signal('item', item)
        await pause(1_000)
        expect(await errorOf(run.restart('note'))).toMatch(/^INVALID_STATE.*would forget.*from item on/)
        await run.restart('note', { force: true })
        const last = [1, 2].map((value) => ({ name: 'item', value, reason: 'restarted' }))
        expect((await run.describe()).discardedSignals).toMatchObject({ total: 2, last })
      },
    ))

  it('if an operator starts its run over, however many and large they are', () =>
    withProgram(
      (ctx) => ctx.waitForSignal('never'),
      async ({ run }) => {
        await Promise.all([...upTo(120), 'x'.repeat(50_000)].map((item) => run.signal('item', item)))
        await run.terminate()
        await run.restart({ force: true })
        const { total, last } = (await run.describe()).discardedSignals!
        expect([total, last.length]).toEqual([121, 100])
        expect(last.slice(-2)).toMatchObject([{ value: upTo(120).at(-1), reason: 'replaced' }, { isTruncated: true }])
      },
    ))

  it('if a graph skips its wait', () => {
    const skips = task('skips', (_, _go: unknown) => Promise.reject(new SkipBranch()))
    const main = graph('main', (w) => void w.after(w.run(skips, w.waitForSignal('go'))).waitForSignal('item'))
    return withHost([main, skips], async ({ app }) => {
      const run = await app.start(main)
      await run.signal('item', 1)
      await run.signal('go')
      await run.result()
      expect((await run.describe()).discardedSignals?.last).toMatchObject([{ value: 1, reason: 'skipped' }])
    })
  })
})
