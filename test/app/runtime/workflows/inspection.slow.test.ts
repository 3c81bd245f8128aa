import { expect, it } from 'vitest'
import { workflow } from '../../../../src/app/index.js'
import type { EntityKey } from '../../../../src/app/model/entity/rows.js'
import { describeRun } from '../../../../src/app/model/workflow/views/run-views.js'
import { readRecentOutput } from '../../../../src/app/runtime/storage/inspect/output.js'
import { readRun } from '../../../../src/app/runtime/storage/inspect/runs.js'
import { readStepPage } from '../../../../src/app/runtime/storage/inspect/step-pages.js'
import { descriptionWhen, hasStep, PRODUCTION, withHost } from './fixtures.js'

const key: EntityKey = { shard: { app: 'test', type: 'order', number: 0 }, id: 'a' }

it.each([1, 7])('the pages of a function list each step once and in order, with %i steps at a time', (width) => {
  const names = Array.from({ length: 210 }, (_, index) => `item ${index}`)
  const order = workflow('order', { shards: 1 }, async (ctx) => {
    for (let done = 0; done < names.length; done += width)
      await Promise.all(names.slice(done, done + width).map((name) => ctx.step(name, () => 1)))
    await ctx.waitForSignal('paid')
  })
  return withHost(
    [order],
    async ({ app, cluster }) => {
      await descriptionWhen(cluster, await app.start(order, undefined, { id: 'a' }), hasStep('paid'))
      const run = await readRun(cluster.db, key)
      const pages: string[][] = []
      for (let end = Number.POSITIVE_INFINITY; end > 0;) {
        const { steps, from } = await readStepPage(
          cluster.db,
          { key, run, description: describeRun('order', 'a', run) },
          end,
        )
        pages.unshift(steps.map(({ name }) => name))
        end = from
      }
      expect(pages.map(({ length }) => length)).toEqual([11, 100, 100])
      expect(pages.flat()).toEqual([...names, 'paid'])
    },
    PRODUCTION,
  )
})

it('a page leaves out the steps that a restart has withdrawn', () => {
  let calls = 0
  const order = workflow('order', { shards: 1 }, async (ctx) => {
    for (const name of ['a', 'b', 'c']) await ctx.step(name, () => ++calls)
  })
  return withHost([order], async ({ app, cluster }) => {
    await app.invoke(order, undefined, { id: 'a' })
    await app.getRun(order, 'a').restart('b')
    await app.getRun(order, 'a').result()
    const run = await readRun(cluster.db, key)
    const { steps } = await readStepPage(cluster.db, { key, run, description: describeRun('order', 'a', run) })
    expect(steps.map(({ name, value }) => `${name} ${value}`)).toEqual(['a 1', 'b 4', 'c 5'])
  })
})

it('the recent output leaves out what a failed attempt has written', () => {
  const order = workflow('order', { shards: 1 }, async (ctx) => {
    await ctx.step('first', ({ write }) => write('one'))
    await ctx.step('second', ({ write, attempt }) => {
      write(`attempt ${attempt}`)
      if (attempt === 1) throw new Error('no')
    })
  })
  return withHost([order], async ({ app, cluster }) => {
    await app.invoke(order, undefined, { id: 'a' })
    const { steps, isPartial } = await readRecentOutput(cluster.db, key)
    expect(Object.fromEntries(steps)).toEqual({ first: ['one'], second: ['attempt 2'] })
    expect(isPartial).toBe(false)
  })
})

it('the history does not mention that a function is suspended and woken', () => {
  const order = workflow('order', { shards: 1 }, async (ctx) => {
    await ctx.sleep('a', '1s')
    await ctx.sleep('b', '1s')
  })
  return withHost([order], async ({ app }) => {
    await app.invoke(order, undefined, { id: 'a' })
    const history = await app.getRun(order, 'a').history()
    expect(history.flatMap(({ changes }) => changes.function ?? [])).toEqual(['completed'])
  })
})
