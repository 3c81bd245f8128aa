/** Runs the workflows of the guides under load, and those that continue as new past their first round. */
import { describe, expect, it, vi } from 'vitest'
import { cart, log, refunds, rental } from '../../../../../docs/snippets/workflows/messages.js'
import * as recipes from '../../../../../docs/snippets/workflows/recipes.js'
import { tally } from '../../../../../docs/snippets/workflows/tickets.js'
import type { Run } from '../../../../../src/app/index.js'
import { ROUND_STEPS_MAX } from '../../../../../src/app/model/workflow/rows/journal.js'
import { upTo } from '../../entities/fixtures.js'
import { PRODUCTION, type Scenario, withHost } from '../fixtures.js'

/** `shouldContinueAsNew` becomes true after this many steps. */
const ROUND_STEPS = ROUND_STEPS_MAX / 2
const WAIT = { timeout: '10m' } as const

interface World extends Scenario {
  /** What `api` has been asked. */
  readonly requests: string[]
}

function withRecipes(body: (world: World) => Promise<void>, replyTo = (request: string) => request): Promise<void> {
  return withHost(
    [recipes, tally, cart, refunds, rental],
    (scenario) => {
      const requests: string[] = []
      vi.spyOn(recipes.api, 'post').mockImplementation(async (request) => {
        requests.push(request)
        await scenario.cluster.clock.sleep(5)
        return replyTo(request)
      })
      return body({ ...scenario, requests })
    },
    PRODUCTION,
  )
}

/** Sends `count` messages, from callers that each send their next one at once. */
async function sendBusily(count: number, send: (index: number) => Promise<unknown>, callers = 4): Promise<void> {
  const indexes = upTo(count).values()
  const sendRemaining = async () => {
    for (const index of indexes) await send(index)
  }
  await Promise.all(Array.from({ length: callers }, sendRemaining))
}

/** A full inbox is backpressure, so the sender tries again. */
async function untilAccepted({ cluster }: Scenario, send: () => Promise<unknown>): Promise<void> {
  const isFull = (error: { code: string }) => error.code === 'TOO_MANY_SIGNALS' || Promise.reject(error)
  while (await send().then(() => false, isFull)) await cluster.clock.sleep('1s')
}

async function roundOf(run: Pick<Run, 'describe'>): Promise<number | undefined> {
  return (await run.describe()).round
}

describe('past its first round,', () => {
  it('licences answers four busy callers, and gives out each licence once', () =>
    withRecipes(async ({ app, requests }) => {
      const count = 0.4 * ROUND_STEPS
      const run = await app.start(recipes.licences, count)
      await sendBusily(count, (user) => run.update('assign', String(user), WAIT))
      await expect(run.update('assign', 'late')).rejects.toMatchObject({ code: 'NONE_LEFT' })
      expect([await roundOf(run), requests.length, new Set(requests).size]).toEqual([1, count, count])
    }))

  it('Mailbox delivers a burst of messages in order', () =>
    withRecipes(async ({ app, cluster, requests }) => {
      const texts = upTo(300).map(String)
      await Promise.all(texts.map((text) => app.entity(recipes.Mailbox, 'ann').add(text)))
      await cluster.clock.sleep('1m')
      expect(requests).toEqual(texts.map((text) => `deliver ${text}`))
    }))

  it('auction closes once, at its last deadline', () =>
    withRecipes(async (world) => {
      const { app, cluster, requests } = world
      const fromNow = (ms: number) => new Date(cluster.clock.nowMs() + ms)
      const run = await app.start(recipes.auction, fromNow(600_000))
      await sendBusily(ROUND_STEPS + 100, () => untilAccepted(world, () => run.signal('move', fromNow(600_000))), 50)
      const end = fromNow(30_000)
      await untilAccepted(world, () => run.signal('move', end))
      await run.result(WAIT)
      expect([await roundOf(run), await run.query('end'), requests]).toEqual([1, end, ['close']])
    }))

  it('tally adds every amount', () =>
    withRecipes(async (world) => {
      const count = ROUND_STEPS + 100
      const run = await world.app.start(tally, 0)
      await sendBusily(count, () => untilAccepted(world, () => run.signal('amount', 1)), 50)
      await untilAccepted(world, () => run.signal('amount', 0))
      expect([await run.result(WAIT), await roundOf(run)]).toEqual([count, 1])
    }))

  it('subscription bills once a month, until the customer leaves', () =>
    withRecipes(async (world) => {
      const { app, cluster, requests } = world
      const months = 100
      const run = await app.start(recipes.subscription, {
        customer: 'ann',
        due: new Date(cluster.clock.nowMs() + 86_400_000),
      })
      // A signal with `false` ends a month as its timeout does, and saves the simulation eight years.
      await sendBusily(months, () => untilAccepted(world, () => run.signal('unsubscribe', false)), 50)
      await cluster.clock.sleep('1m')
      await run.signal('unsubscribe')
      await run.result(WAIT)
      expect({ rounds: await roundOf(run), bills: requests.length }).toEqual({ rounds: months, bills: months })
    }))

  it('importPages saves every row', () => {
    const rowsOf = (page: number) => (page < 20 ? upTo(10).map((row) => 100 * page + row) : [])
    return withRecipes(
      async ({ app, requests }) => {
        await app.invoke(recipes.importPages, 0, WAIT)
        const saved = requests.filter((request) => request.startsWith('save'))
        expect([saved.length, new Set(saved).size]).toEqual([200, 200])
      },
      (request) => JSON.stringify(rowsOf(Number(request.split(' ')[1]))),
    )
  })

  it('digest mails every event once, in several runs', () =>
    withRecipes(async (world) => {
      const { app, cluster, requests } = world
      await sendBusily(550, (event) => untilAccepted(world, () => recipes.notify(app, 'ann', String(event))))
      await cluster.clock.sleep('70s')
      const mailed = requests.flatMap((request) => request.split(' ')[2]!.split(',').map(Number))
      expect([requests.length, mailed.sort((a, b) => a - b)]).toEqual([6, upTo(550)])
    }))
})

describe('50 concurrent runs of', () => {
  it.each<[string, (world: World, id: string) => Promise<unknown>, unknown]>([
    [
      'claim',
      async ({ app }, id) => {
        const run = await app.start(recipes.claim, id)
        await Promise.allSettled([run.signal('approve'), run.signal('reject')])
        return run.result()
      },
      'approved',
    ],
    [
      'signature',
      async ({ app, cluster, requests }, id) => {
        const run = await app.start(recipes.signature, undefined, { id })
        await cluster.clock.sleep('2s')
        const [, , question] = requests.find((request) => request.startsWith(`sign ${id} `))!.split(' ')
        await run.signal('signed', 'ann', { question })
        return run.result()
      },
      'ann',
    ],
    ['download', ({ app }) => app.invoke(recipes.download), 'status'],
    ['quotes', ({ app }) => app.invoke(recipes.quotes, ['a', 'b', 'c']), ['a', 'b', 'c']],
    ['packing', ({ app }) => app.invoke(recipes.packing), 'pack'],
    ['payment', async ({ app }) => (await app.start(recipes.payment)).update('authorization'), 'authorize'],
    [
      'cart',
      async ({ app }) => {
        const run = await app.start(cart)
        await sendBusily(10, (item) => run.signal('add', String(item)))
        return run.update('pay')
      },
      10,
    ],
    [
      'refunds',
      async ({ app }, id) => {
        const run = await app.start(refunds, [id])
        const question = String(await run.query('pending'))
        await Promise.allSettled(upTo(3).map(() => run.signal('verdict', true, { question })))
        await run.result()
        return log.filter((line) => line === `refund ${id}`).length
      },
      1,
    ],
    ['rental', ({ app }) => app.invoke(rental, undefined, { withSignal: { name: 'return' } }), 'returned'],
  ])('%s each give their result', (_, drive, expected) =>
    withRecipes(async (world) => {
      const results = await Promise.all(upTo(50).map((index) => drive(world, `run-${index}`)))
      expect(results).toEqual(upTo(50).map(() => expected))
    }),
  )
})
