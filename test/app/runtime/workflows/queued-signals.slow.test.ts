/** A handler gets its queued signals before the function goes on, wherever it is set and however they have come. */
import { describe, expect, it } from 'vitest'
import { type Run, task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { checkReplay } from '../../../../src/testing/index.js'
import { errorOf } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, ownerOf, PRODUCTION, type Scenario, withHost, workerOf } from './fixtures.js'

type Part = (ctx: WorkflowContext) => unknown
type Signals = readonly (readonly [name: string, data?: unknown])[]

let clock: Scenario['cluster']['clock']
const slow = task('slow', () => clock.sleep('2s'))
const sleep: Part = (ctx) => ctx.sleep('before', '2s')

function planOf(before: Part, listen: Part) {
  return workflow('plan', { shards: 1 }, async (ctx, isContinued: unknown) => {
    const next = isContinued ? undefined : await before(ctx)
    if (next === 'continue') return ctx.continueAsNew(true)
    const seen = await listen(ctx)
    await ctx.sleep('after', '10s')
    return seen
  })
}

/** Sends the signals during `before`, and calls `body` once `listen` has ended and the host has restarted. */
function withQueued(plan: object, signals: Signals, body: (run: Run) => Promise<void>): Promise<void> {
  const start = async ({ app, cluster, hosts }: Scenario) => {
    clock = cluster.clock
    const run = await app.start('plan')
    await clock.sleep('500ms')
    await Promise.all(signals.map(([name, data]) => run.signal(name, data)))
    await descriptionWhen(cluster, run, hasStep('after'))
    await hosts[0]!.restart()
    await body(run)
  }
  return withHost([plan, slow], start, PRODUCTION)
}

const WAIT = { timeout: '1m' } as const

/** Returns what the handlers have received by the time that the last one is set. */
const collect =
  (...names: string[]): Part =>
  (ctx) => {
    const seen: string[] = []
    for (const name of names) ctx.onSignal(name, () => seen.push(name))
    return [...seen]
  }

describe('a handler gets a signal before onSignal returns', () => {
  it.each<[string, Part]>([
    ['a sleep', sleep],
    ['a task', (ctx) => ctx.run(slow)],
    ['an inline step', (ctx) => ctx.step('slow', () => clock.sleep('2s'))],
    ['parallel steps', (ctx) => Promise.all([sleep(ctx), sleep(ctx)])],
    ['the wait for a later signal', (ctx) => ctx.waitForSignal('last')],
    ['the delivery of an earlier signal', async (ctx) => [await sleep(ctx), await ctx.waitForSignal('first')]],
    ['the last round', (ctx) => ctx.sleep('before', '2s').then(() => 'continue')],
    ['a time without its earlier handler', (ctx) => [ctx.onSignal('pause', () => {})(), sleep(ctx)][1]],
  ])('if it came during %s, among signals that nothing reads', (_, before) =>
    withQueued(planOf(before, collect('pause')), [['first'], ['pause'], ['last']], async (run) => {
      expect(await run.result(WAIT)).toEqual(['pause'])
    }),
  )

  it('if it came with the start', () =>
    withHost([planOf(() => {}, collect('pause'))], async ({ app }) => {
      const run = await app.start('plan', false, { withSignal: { name: 'pause' } })
      expect(await run.result(WAIT)).toEqual(['pause'])
    }))

  it('if the code after an inline step would throw without it', () => {
    const plan = workflow('plan', { shards: 1 }, async (ctx) => {
      const names: string[] = []
      await ctx.step('load', () => {})
      ctx.onSignal('name', (name: string) => names.push(name))
      return names[0]!.toUpperCase()
    })
    return withHost([plan], async ({ app }) => {
      expect(await app.invoke(plan, undefined, { withSignal: { name: 'name', data: 'ann' } })).toBe('ANN')
    })
  })
})

describe('queued signals', () => {
  const TOGGLES: Signals = [['pause'], ['other'], ['resume'], ['pause']]
  const toggled = planOf(sleep, collect('pause', 'resume'))

  it('keep their order across handlers', () =>
    withQueued(toggled, TOGGLES, async (run) => {
      expect(await run.result(WAIT)).toEqual(['pause', 'resume', 'pause'])
    }))

  it('do not overtake a signal that the function goes on to wait for', () => {
    const buy: Part = (ctx) => {
      let price = 0
      ctx.onSignal('price', (next: number) => (price = next))
      return ctx.waitForSignal('buy').then(() => price)
    }
    return withQueued(planOf(sleep, buy), [['price', 1], ['buy'], ['price', 2]], async (run) => {
      expect(await run.result(WAIT)).toBe(1)
    })
  })

  it('do not overtake a signal that their own handler has begun to wait for', () => {
    const confirm: Part = (ctx) =>
      new Promise((resolve) => {
        const orders: number[] = []
        ctx.onSignal('order', async (order: number) => {
          orders.push(order)
          if (order === 1) resolve(await ctx.waitForSignal('paid').then(() => [...orders]))
        })
      })
    return withQueued(planOf(sleep, confirm), [['paid'], ['order', 1], ['order', 2]], async (run) => {
      expect(await run.result(WAIT)).toEqual([1])
    })
  })

  it.each([
    ['are reordered', planOf(sleep, collect('resume', 'pause')), /^no error/],
    ['are set earlier', planOf((ctx) => collect('pause', 'resume')(ctx) && sleep(ctx), collect()), /^no error/],
    ['are gone', planOf(sleep, collect('pause')), /received the signal resume, but the code has no handler/],
  ])('are replayed like others if their handlers %s', (_, changed, expected) =>
    withQueued(toggled, TOGGLES, async (run) => {
      expect(await errorOf(checkReplay(changed, await run.journal()))).toMatch(expected)
    }),
  )

  it('are shown as steps', () =>
    withQueued(toggled, [['pause', 'holiday']], async (run) => {
      expect((await run.describe()).steps).toContainEqual(expect.objectContaining({ name: 'pause', value: 'holiday' }))
    }))

  it('are received again after a restart from a later step', () =>
    withQueued(toggled, TOGGLES, async (run) => {
      await run.restart('after')
      expect(await run.result(WAIT)).toEqual(['pause', 'resume', 'pause'])
    }))

  it('do not overtake a timeout that has passed before them', () => {
    const auction = workflow('auction', { shards: 1 }, async (ctx) => {
      const bids: unknown[] = []
      const closed = ctx.sleep('close', '3s').then(() => [...bids])
      await sleep(ctx)
      ctx.onSignal('bid', (bid) => bids.push(bid))
      const inTime = await closed
      return ctx.step('award', () => inTime)
    })
    return withHost([ownerOf(auction)], async ({ app, cluster, addHost }) => {
      const worker = await addHost([workerOf(auction)])
      const run = await app.start(auction, undefined, { withSignal: { name: 'bid', data: 'early' } })
      await descriptionWhen(cluster, run, hasStep('close'))
      await worker.close()
      await cluster.clock.sleep('5s')
      await run.signal('bid', 'late')
      await addHost([workerOf(auction)])
      expect(await run.result(WAIT)).toEqual(['early'])
    })
  })

  it('are not forgotten by a restart from the beginning without force', () =>
    withQueued(toggled, TOGGLES, async (run) => {
      expect(await errorOf(run.restart())).toMatch(/would forget the signals.*from pause on/)
    }))

  it('explain the error of a variable that is declared after their handler', () => {
    const plan = workflow('plan', { shards: 1 }, async (ctx) => {
      ctx.onSignal('item', (item) => items.push(item))
      const items: unknown[] = []
    })
    return withHost([plan], async ({ app }) => {
      const error = await errorOf(app.invoke(plan, undefined, { withSignal: { name: 'item' } }))
      expect(error).toMatch(/^STUCK.*declare its variables first/)
    })
  })
})
