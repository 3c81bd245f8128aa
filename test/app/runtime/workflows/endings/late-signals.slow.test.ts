import { describe, expect, it } from 'vitest'
import { type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { errorOf, upTo } from '../../entities/fixtures.js'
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
      app.start(digest, undefined, { id: 'ann', reuseId: 'ifEnded', signal: { name: 'item', data } })
    const mailed = () => cluster.clock.sleep('30s').then(() => app.entity(Ledger, 'ann').query('entries'))
    await send(1)
    await cluster.clock.sleep('2s')
    await body({ ...scenario, send, mailed })
  }
  return withHost([digest, mail, Ledger], start, PRODUCTION)
}

describe('the signals that a handler takes during a step', () => {
  it.each<[string, Finish]>([
    ['returns after that step', mailAll],
    ['returns a constant', (ctx, items) => ctx.child(mail, items).then(() => 'sent')],
    [
      'races that step against a deadline',
      (ctx, items) =>
        ctx.race(
          () => ctx.child(mail, items),
          () => ctx.sleep('deadline', '1h'),
        ),
    ],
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
    ['its result', (ctx, items) => ctx.child(mail, items).then(() => items.length)],
    [
      'its decision to return',
      async (ctx, items) => {
        do await ctx.child(mail, items)
        while (!items.includes(2))
      },
    ],
  ])('are listed and not passed on, if the function has used them for %s', (_, finish) =>
    withDebounce(finish, async ({ app, send, mailed }) => {
      await send(2)
      expect([await mailed(), await shownSignalsOf(app.getRun('digest', 'ann'))]).toEqual([[1], [2]])
    }),
  )

  it('are billed once by an inline step that reads them late', () => {
    const billed: unknown[] = []
    let release = () => {}
    const released = new Promise<void>((resolve) => (release = resolve))
    return withDebounce(
      (ctx, items) => ctx.step('bill', () => released.then(() => void billed.push(...items))),
      async ({ app, cluster, send, mailed }) => {
        await send(2)
        await cluster.clock.sleep('1s')
        release()
        await mailed()
        expect(billed).toEqual([1, 2])
        expect(String((await app.getRun('digest', 'ann').graph()).warnings)).toMatch(/item.*not passed on/)
      },
    )
  })

  it('are not passed on if an update may have returned them', () =>
    withDebounce(
      (ctx, items) => {
        ctx.onUpdate('take', () => items.splice(0))
        return ctx.child(mail, items.splice(0))
      },
      async ({ app, send, mailed }) => {
        await send(2)
        expect([await app.getRun('digest', 'ann').update('take'), await mailed()]).toEqual([[2], [1]])
      },
    ))

  it('give the run a warning if only further steps follow, which may not use them', () =>
    withDebounce(
      (ctx, items) => ctx.child(mail, items).then(() => ctx.child(mail, [])),
      async ({ app, send, mailed }) => {
        await send(2)
        await mailed()
        const { warnings } = await app.getRun('digest', 'ann').graph()
        expect(String(warnings)).toMatch(/item.*may have had no effect.*remove the handler/)
      },
    ))

  it('are listed if the run is cancelled', () =>
    withDebounce(mailAll, async ({ app, cluster, send, mailed }) => {
      const run = app.getRun('digest', 'ann')
      await send(2)
      await cluster.clock.sleep('1s')
      await run.cancel()
      expect([await mailed(), await shownSignalsOf(run)]).toEqual([[], [2]])
    }))

  it('are refused once the run cannot keep more', () =>
    withDebounce(mailAll, async ({ send, mailed }) => {
      const errors: string[] = []
      for (const _ of upTo(3)) errors.push(await errorOf(send('x'.repeat(45_000))))
      expect(errors).toEqual(['no error', 'no error', expect.stringMatching(/^TOO_MANY_SIGNALS/)])
      expect(await mailed()).toHaveLength(3)
    }))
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
