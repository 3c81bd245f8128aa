import { randomUUID } from 'node:crypto'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { workflow } from '../../../../src/app/index.js'
import { checkReplay } from '../../../../src/testing/index.js'
import { descriptionWhen, hasStep, withHost } from './fixtures.js'

it('pays the order that it has created before a restart', async () => {
  const order = workflow('order', async (ctx) => {
    const drawn = [ctx.uuid(), ctx.random(), randomUUID(), Math.random(), new Date()]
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
