import { randomBytes, randomInt, randomUUID, randomUUIDv7 } from 'node:crypto'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { workflow } from '../../../../src/app/index.js'
import { checkReplay } from '../../../../src/testing/index.js'
import { expensive } from '../../../support/cases.js'
import { descriptionWhen, hasStep, withHost } from './fixtures.js'

it('pays the order that it has created before a restart', async () => {
  const order = workflow('order', async (ctx) => {
    const drawn = [ctx.uuid(), ctx.random()]
    const created = await ctx.step('create', () => drawn)
    await ctx.waitForSignal('pay')
    return { created, paid: await ctx.step('pay', () => drawn) }
  })
  await withHost([order], async ({ app, cluster, hosts }) => {
    const run = await app.start(order, undefined)
    await descriptionWhen(cluster, run, hasStep('pay'))
    await hosts[0]!.restart()
    await run.signal('pay')
    const { created, paid } = await run.result()
    expect(paid).toEqual(created)
  })
})

it('draws another UUID in each call, turn, round and run', async () => {
  const draw = workflow('draw', async (ctx, ids: string[]): Promise<string[]> => {
    ids.push(ctx.uuid(), ctx.uuid())
    await ctx.sleep('pause', 1)
    ids.push(ctx.uuid())
    return ids.length < 6 ? ctx.continueAsNew(ids) : ids
  })
  await withHost([draw], async ({ app }) => {
    const ids = [...(await app.invoke(draw, [])), ...(await app.invoke(draw, []))]
    expect(new Set(z.array(z.uuidv4()).parse(ids)).size).toBe(12)
  })
})

it('draws numbers from the whole of [0, 1)', async () => {
  const dice = workflow('dice', async (ctx) => Array.from({ length: 100 }, () => Math.floor(6 * ctx.random())))
  await withHost([dice], async ({ app }) => {
    expect(new Set(await app.invoke(dice, undefined))).toEqual(new Set([0, 1, 2, 3, 4, 5]))
  })
})

it('diverges if new code draws another value first', async () => {
  const before = workflow('draw', async (ctx) => [ctx.uuid()])
  const after = workflow('draw', async (ctx) => [ctx.random(), ctx.uuid()])
  await withHost([before], async ({ app }) => {
    const run = await app.start(before, undefined)
    await run.result()
    await expect(checkReplay(after, await run.journal())).rejects.toThrow(/has 1 of ctx.uuid.*asks for 2/)
  })
})

const SOURCES: [string, () => unknown][] = [
  ['crypto.randomUUID()', () => randomUUID()],
  ['crypto.randomUUID()', () => crypto.randomUUID()],
  ['crypto.randomUUIDv7()', () => randomUUIDv7()],
  ['crypto.randomBytes()', () => randomBytes(8)],
  ['crypto.randomInt()', () => randomInt(8)],
  ['crypto.getRandomValues()', () => crypto.getRandomValues(new Uint8Array(8))],
  ['Math.random()', () => Math.random()],
  ['Date.now()', () => Date.now()],
  ['new Date()', () => new Date()],
  ['performance.now()', () => performance.now()],
  ['Temporal.Now.instant()', () => Temporal.Now.instant().toString()],
  ['Temporal.Now.plainDateISO()', () => Temporal.Now.plainDateISO().toString()],
  ['Temporal.Now.plainDateTimeISO()', () => Temporal.Now.plainDateTimeISO().toString()],
  ['Temporal.Now.plainTimeISO()', () => Temporal.Now.plainTimeISO().toString()],
  ['Temporal.Now.zonedDateTimeISO()', () => Temporal.Now.zonedDateTimeISO().toString()],
]

expensive(it).each(SOURCES)('reports %s outside a step, although only a closure uses it', async (call, read) => {
  const order = workflow('order', async (ctx) => {
    await ctx.sleep('pause', 1)
    const value = read()
    await ctx.step('pay', () => value)
  })
  await withHost([order], ({ app }) =>
    expect(app.invoke(order, undefined)).rejects.toThrow(`the function called ${call} outside a step`),
  )
})

it('accepts those calls inside steps, and other dates outside', async () => {
  const order = workflow('order', async (ctx) => {
    await Promise.all(SOURCES.map(([, read]) => ctx.step('read', read)))
    return new Date(5)
  })
  await withHost([order], async ({ app }) => expect(await app.invoke(order, undefined)).toStrictEqual(new Date(5)))
})
