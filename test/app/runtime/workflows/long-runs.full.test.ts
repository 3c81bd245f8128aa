import { describe, expect, it } from 'vitest'
import { workflow } from '../../../../src/app/index.js'
import { keys, type RowKey } from '../../../../src/app/model/entity/rows.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { keysUnder, PRODUCTION, withHost } from './fixtures.js'

const journalOf = (type: string) => keys.index({ app: 'test', type, number: 0 }, 'journal')

describe('continueAsNew', () => {
  it('keeps the number of rows constant', () => {
    const ticker = workflow('ticker', { shards: 1 }, async (ctx): Promise<void> => {
      await ctx.step('tick', () => 'x'.repeat(2_000))
      await ctx.sleep('nap', '2m')
      return ctx.continueAsNew()
    })
    return withHost([ticker], async ({ app, cluster }) => {
      const run = await app.start(ticker)
      const rowsAfter = async (minutes: number) => {
        await cluster.clock.sleep(minutes * 60_000)
        const log = await keysUnder(
          cluster,
          keys.entity({ shard: { app: 'test', type: 'ticker', number: 0 }, id: run.id }),
        )
        return { log: log.length, journal: (await keysUnder(cluster, journalOf('ticker'))).length }
      }
      const [early, late] = [await rowsAfter(15), await rowsAfter(16)]
      expect(late.journal).toBe(early.journal)
      expect(late.log).toBeLessThan(1.3 * early.log)
      expect((await run.history()).at(-1)?.type).toBe('resumed')
    })
  })
})

describe('a round', () => {
  it('is told to continue as new at half of its limit of bytes, and is stuck at the limit until a deploy adds that', () => {
    const version = (continues: boolean) =>
      workflow('hoard', async (ctx, isFirst: boolean): Promise<string> => {
        while (isFirst && !(continues && ctx.shouldContinueAsNew)) await ctx.step('load', () => new Uint8Array(250_000))
        return isFirst ? ctx.continueAsNew(false) : 'done'
      })
    return withHost([version(false)], async ({ app, hosts }) => {
      const run = await app.start('hoard', true)
      expect(await errorOf(run.result({ timeout: '5m' }))).toMatch(/^STUCK.*reached its limit.*continueAsNew/)
      await hosts[0]!.restart({ modules: [version(true)] })
      await run.retry()
      expect(await run.result({ timeout: '5m' })).toBe('done')
    })
  })

  it('stores no more for its last step than for its tenth, and shows its last 1,000 steps', () => {
    const long = workflow('long', { shards: 1 }, async (ctx) => {
      for (const step of upTo(1_100)) await ctx.step('step', () => step)
    })
    return withHost(
      [long],
      async ({ app, cluster }) => {
        const run = await app.start(long)
        await run.result({ timeout: '5m' })
        const snapshots: number[] = []
        const prefix = keys.entity({ shard: { app: 'test', type: 'long', number: 0 }, id: run.id })
        for await (const { key, value } of cluster.db.scan<Uint8Array>({ prefix, raw: true }))
          if ((key as RowKey).at(-1) === 'state') snapshots.push(value.length)
        expect(Math.max(...snapshots)).toBeLessThan(1.1 * snapshots.at(-1)!)
        const { steps } = await run.describe()
        expect([steps.length, steps[1]!.name, steps[1]!.inputs, steps.at(-1)!.value]).toEqual([
          1_001,
          'step#101',
          [],
          1_100,
        ])
      },
      PRODUCTION,
    )
  })
})
