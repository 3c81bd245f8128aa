/** Crosses changes of code with endings, repairs and hostile senders. */
import { serialize } from 'node:v8'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { fn, RejectedError, workflow } from '../../../../../src/app/index.js'
import { keys } from '../../../../../src/app/model/entity/rows.js'
import { errorOf, setAppFormat, upTo } from '../../entities/fixtures.js'
import { Ledger } from '../endings/fixtures.js'
import { descriptionWhen, hasStep, ownerOf, PRODUCTION, withHost, workerOf } from '../fixtures.js'

const cents = z.number().transform((dollars) => 100 * dollars)
const Old = z.object({ price: cents })
const New = Old.extend({ seats: z.number().default(1) })

it.each([
  ['keeps its input as it was first parsed', 10, { price: 500 }],
  ['parses its input anew before the upgrade', 9, { price: 500, seats: 1 }],
])('a successor %s, and keeps the signals as its version has parsed them', (_, format, input) => {
  const orderOf = (schema: z.ZodType) =>
    workflow('order', { shards: 1, input: schema, signals: { item: schema, end: z.void() } }, async (ctx, input) => {
      const item = await ctx.waitForSignal('item')
      await ctx.waitForSignal('end')
      await ctx.call(Ledger, 'ann').add(input, item)
    })
  return withHost([orderOf(Old), Ledger], async ({ app, cluster, hosts }) => {
    await setAppFormat(cluster, format)
    for (const price of [1, 2])
      await app.start(
        'order',
        { price: 5 },
        { id: 'a', reuseId: 'ifEnded', withSignal: { name: 'item', data: { price } } },
      )
    await descriptionWhen(cluster, app.getRun('order', 'a'), hasStep('end'))
    await hosts[0]!.restart({ modules: [orderOf(New), Ledger] })
    for (const _ of upTo(2)) {
      await app.getRun('order', 'a').signal('end')
      await cluster.clock.sleep('2s')
    }
    const prices = [{ price: 500 }, { price: 100 }, input, { price: 200 }]
    expect(await app.entity(Ledger, 'ann').query('entries')).toEqual(prices)
  })
})

it('a handler that a deploy has added gets a signal ahead of the timeout on which the run would end', () => {
  const idleOf = (listens: boolean) =>
    workflow('idle', { shards: 1 }, async (ctx) => {
      let count = 0
      if (listens) ctx.onSignal('item', () => count++)
      await ctx.condition(() => count > 0, { timeout: '5s' })
      return count
    })
  return withHost([ownerOf(idleOf(false))], async ({ app, cluster, addHost }) => {
    const worker = await addHost([workerOf(idleOf(false))])
    const run = await app.start('idle')
    await descriptionWhen(cluster, run, hasStep('condition'))
    await worker.close()
    await cluster.clock.sleep('6s')
    await run.signal('item')
    await addHost([workerOf(idleOf(true))])
    expect(await run.result({ timeout: '1m' })).toBe(1)
  })
})

it('a restart delivers a signal again as it was first parsed', () => {
  const orderOf = (item: z.ZodType) =>
    workflow('order', { shards: 1, signals: { item } }, async (ctx) => {
      const received = await ctx.waitForSignal('item')
      await ctx.step('note', () => {})
      return received
    })
  return withHost([orderOf(Old)], async ({ app, hosts }) => {
    const run = await app.start('order')
    await run.signal('item', { price: 2 })
    await run.result()
    await hosts[0]!.restart({ modules: [orderOf(New)] })
    await run.restart('note', { force: true })
    expect(await run.result()).toEqual({ price: 200 })
  })
})

it('a stream of refused and faulty updates neither changes a run nor keeps it from ending', () => {
  const plan = workflow('plan', { shards: 1 }, async (ctx) => {
    let seats = 1
    const validator = (wanted: number) => {
      if (wanted % 2 === 0) throw new RejectedError('EVEN')
    }
    const handler = (wanted: number) => {
      seats = wanted
      JSON.parse('{')
    }
    ctx.onUpdate('seats', handler, { validator })
    await ctx.sleep('open', 100)
    return seats
  })
  return withHost(
    [plan],
    async ({ app }) => {
      const run = await app.start(plan)
      const stream = async (seats: number) => {
        while (/^(EVEN|FAILED)/.test(await errorOf(run.update('seats', seats))));
      }
      await Promise.all([2, 3, 5].map(stream))
      expect(await run.result({ timeout: '10s' })).toBe(1)
    },
    PRODUCTION,
  )
})

it('a field that the schema strips cannot stall a run, however deep it is', () => {
  const sum = workflow('sum', { shards: 1, signals: { item: New, end: z.void() } }, async (ctx) => {
    let count = 0
    ctx.onSignal('item', () => count++)
    await ctx.waitForSignal('end')
    return count
  })
  return withHost([sum], async ({ app }) => {
    const run = await app.start('sum')
    let accepted = 0
    let junk: unknown = { $largeValue: { key: ['a'], bytes: 1 } }
    for (const _ of upTo(130)) {
      junk = [junk]
      const error = await errorOf(run.signal('item', { price: 1, junk }))
      if (error !== 'no error') break
      accepted++
    }
    await run.signal('end')
    expect([accepted > 0, await run.result({ timeout: '10s' })]).toEqual([true, accepted])
  })
})

it('an fn gets a field that its transform has made undefined', () => {
  const input = z.object({ note: z.string().transform((text) => text || undefined), price: cents })
  const echo = fn('echo', { shards: 1, input }, (_, order) => order.price)
  return withHost([echo], async ({ app }) => {
    const run = await app.start('echo', { note: '', price: 2 })
    expect(await run.result()).toBe(200)
  })
})

it('deleting a run erases what was sent to it and to its predecessors', () => {
  const order = workflow('order', { shards: 1, input: Old, signals: { item: Old, other: Old.loose() } }, (ctx) =>
    ctx.waitForSignal('item'),
  )
  return withHost([order], async ({ app, cluster }) => {
    const data = { price: 1, stripped: 'confidential' }
    const shardPrefix = keys.entity({ shard: { app: 'test', type: 'order', number: 0 }, id: 'a' }).slice(0, 1)
    const isStored = async () => {
      for await (const { value } of cluster.db.scan({ prefix: shardPrefix }))
        if (serialize(value).includes('confidential')) return true
      return false
    }
    for (const _ of upTo(2)) {
      const run = await app.start('order', data, { id: 'a', reuseId: 'ifEnded' })
      await run.signal('other', data)
      await run.signal('item', data)
      await run.result()
    }
    expect(await isStored()).toBe(true)
    await app.getRun('order', 'a').delete()
    await cluster.clock.sleep('1m')
    expect(await isStored()).toBe(false)
  })
})
