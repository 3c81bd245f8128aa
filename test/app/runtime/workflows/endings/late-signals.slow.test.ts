import { describe, expect, it, vi } from 'vitest'
import { api, onChange, reindex } from '../../../../../docs/snippets/workflows/recipes.js'
import { type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { PRODUCTION, type Scenario, withHost } from '../fixtures.js'
import { Ledger, shownSignalsOf } from './fixtures.js'

type Finish = (ctx: WorkflowContext, items: unknown[], removeHandler: () => void) => Promise<unknown>

interface Fixture extends Scenario {
  send(item: unknown): Promise<unknown>
  /** Waits until all runs have ended, and returns what they have mailed. */
  mailed(): Promise<unknown>
}

const mail = workflow('mail', { shards: 1 }, async (ctx, items: unknown[]) => {
  await ctx.sleep('slow', '5s')
  await ctx.call(Ledger, 'ann').add(...items)
})
const mailAll: Finish = (ctx, items) => ctx.child(mail, items)

/** Sends the item 1 to a debounce, and calls `body` during the first step of `finish`. */
function withDebounce(finish: Finish, body: (fixture: Fixture) => Promise<void>): Promise<void> {
  const digest = workflow('digest', { shards: 1 }, async (ctx) => {
    const items: unknown[] = []
    const removeHandler = ctx.onSignal('item', (item) => items.push(item))
    await ctx.sleep('quiet', '1s')
    return finish(ctx, items, removeHandler)
  })
  const start = async (scenario: Scenario) => {
    const { app, cluster } = scenario
    const send = (data: unknown) =>
      app.start(digest, undefined, { id: 'ann', reuseId: 'ifEnded', withSignal: { name: 'item', data } })
    const mailed = () => cluster.clock.sleep('30s').then(() => app.entity(Ledger, 'ann').query('entries'))
    await send(1)
    await cluster.clock.sleep('2s')
    await body({ ...scenario, send, mailed })
  }
  return withHost([digest, mail, Ledger], start, PRODUCTION)
}

describe('the signals that a handler takes during a step', () => {
  it.each<[string, Finish]>([
    ['uses them in its next step', (ctx, items) => ctx.child(mail, []).then(() => ctx.child(mail, items))],
    [
      'goes on until it has none left',
      async (ctx, items) => {
        while (items.length > 0) await ctx.child(mail, items.splice(0))
      },
    ],
    [
      'removes the handler before its last steps',
      async (ctx, items, removeHandler) => {
        removeHandler()
        await ctx.child(mail, items)
        await ctx.child(mail, [])
      },
    ],
  ])('take effect once and in order, across a crash, if the function %s', (_, finish) =>
    withDebounce(finish, async ({ hosts, send, mailed }) => {
      await send(2)
      await send(3)
      await hosts[0]!.restart()
      expect(await mailed()).toEqual([1, 2, 3])
    }),
  )

  it.each<[string, Finish]>([
    ['returns after that step', mailAll],
    ['uses them for its result', (ctx, items) => ctx.child(mail, items).then(() => items.length)],
    ['takes only further steps', (ctx, items) => ctx.child(mail, items).then(() => ctx.child(mail, []))],
  ])('are read, and give the run a warning, if the function %s', (_, finish) =>
    withDebounce(finish, async ({ app, send, mailed }) => {
      const run = app.getRun('digest', 'ann')
      await send(2)
      expect([await mailed(), await shownSignalsOf(run)]).toEqual([[1], []])
      expect(String((await run.describe()).warnings)).toMatch(/item.*may have had no effect.*remove the handler/)
    }),
  )
})

it('signals that put off an ending keep their order, even if the wait of the first has just timed out', () => {
  const poll = workflow('poll', { shards: 1 }, async (ctx) => {
    const received: unknown[] = []
    ctx.onSignal('second', (data) => received.push(data))
    void ctx.waitForSignal('first', { timeout: '3s' }).then((data) => received.push(data))
    await ctx.sleep('open', '2s')
    return received
  })
  const sendDuringOutage = async ({ app, cluster, hosts }: Scenario) => {
    const run = await app.start(poll, undefined)
    await cluster.clock.sleep('1s')
    hosts[0]!.crash()
    await cluster.clock.sleep('3s')
    await hosts[0]!.restart()
    const local = hosts[0]!.getRun(poll, run.id)
    await Promise.all([local.signal('first', 1), local.signal('second', 2)])
    expect(await run.result()).toEqual([1, 2])
  }
  return withHost([poll], sendDuringOutage, PRODUCTION)
})

it('the recipe for a debounce loses no change, whenever it comes and although its host restarts', () =>
  withHost(
    [reindex],
    async ({ app, cluster: { clock }, hosts }) => {
      const requests = new Set<string>()
      vi.spyOn(api, 'post').mockImplementation(async (request) => {
        requests.add(request)
        await clock.sleep('2s')
        return request
      })
      // The changes come around the timeout, during the last step, and around its end.
      const pausesMs = [0, 1, 9_990, 9_995, 10_000, 10_005, 11_000, 1, 11_990, 12_000, 12_010, 11_000, 13_000]
      for (const [page, pauseMs] of pausesMs.entries()) {
        await clock.sleep(pauseMs)
        await onChange(app, 'site', String(page))
        if (page === 7) await hosts[0]!.restart()
      }
      await clock.sleep('1m')
      expect(requests.size).toBeGreaterThan(3)
      expect([...requests].join().replaceAll('index ', '')).toBe([...pausesMs.keys()].join())
    },
    PRODUCTION,
  ))
