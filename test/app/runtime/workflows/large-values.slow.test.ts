import { describe, expect, it } from 'vitest'
import { graph, workflow } from '../../../../src/app/index.js'
import { scenario, upTo } from '../entities/fixtures.js'
import { digest, digestOf, KiB, MiB, produce, textOf, valueRows } from '../graphs/large-fixtures.js'

const LARGE = 300 * KiB
const make = graph('make', { shards: 1 }, (w, length: number) => w.run(produce, length, length))
const measure = workflow('measure', { shards: 1 }, async (_, value: unknown) => digestOf([value]))

describe('a workflow function', () => {
  it('gets a large result of a step, passes it to a task and a child, and returns it', () => {
    const relay = workflow('relay', async (ctx) => {
      const text = await ctx.step('write', () => textOf(2 * MiB))
      return { text, digests: await Promise.all([ctx.run(digest, text), ctx.child(measure, text)]) }
    })
    return scenario({ modules: [relay, measure, digest] }, async ({ app }) => {
      const text = textOf(2 * MiB)
      expect(digestOf(await app.invoke(relay))).toBe(digestOf({ text, digests: [digestOf([text]), digestOf([text])] }))
    })
  })

  it('replays large inputs, results and arguments on another host', () => {
    const resumed = workflow('resumed', async (ctx, input: string) => {
      const text = await ctx.run(produce, LARGE)
      const before = await ctx.run(digest, { input, text })
      await ctx.waitForSignal('go')
      return [before, digestOf([{ input, text }])]
    })
    const modules = [resumed, produce, digest]
    return scenario({ modules }, async ({ app, cluster, hosts }) => {
      const run = await app.start(resumed, textOf(LARGE, 'input'))
      await cluster.clock.sleep('2s')
      await hosts[0]!.close()
      await cluster.host({ name: 'test', modules })
      await run.signal('go')
      const expected = digestOf([{ input: textOf(LARGE, 'input'), text: textOf(LARGE) }])
      expect(await run.result()).toEqual([expected, expected])
    })
  })

  it('starts steps whose arguments are too large together', () => {
    const texts = upTo(12).map((at) => textOf(60 * KiB, at))
    const wide = workflow('wide', (ctx) => Promise.all(texts.map((text) => ctx.run(digest, text))))
    return scenario({ modules: [wide, digest] }, async ({ app }) => {
      expect(await app.invoke(wide)).toEqual(texts.map((text) => digestOf([text])))
    })
  })

  it('maps over the large results of a map', () => {
    const lengths = [10, LARGE, 200 * KiB]
    const twice = workflow('twice', async (ctx) => ctx.map(measure, await ctx.map(make, lengths)))
    return scenario({ modules: [twice, make, measure, produce] }, async ({ app }) => {
      expect(await app.invoke(twice)).toEqual(lengths.map((length) => digestOf([textOf(length, length)])))
    })
  })

  it('keeps the large values of only its last two rounds', () => {
    const rounds = workflow('rounds', async (ctx, { round, text }: { round: number; text: string }) => {
      const next = text.slice(0, 1) + (await ctx.step('write', () => textOf(LARGE, round)))
      if (round < 4) return ctx.continueAsNew({ round: round + 1, text: next })
      await ctx.waitForSignal('go')
      return ctx.run(digest, text)
    })
    return scenario({ modules: [rounds, digest], limits: { timerIndexPeriodMs: 1_000 } }, async ({ app, cluster }) => {
      const run = await app.start(rounds, { round: 0, text: '!' })
      await cluster.clock.sleep('5s')
      const heads = (await valueRows(cluster.db)).filter((key) => key.includes(',heads,'))
      expect(heads.map((key) => key.split(',').at(-2))).toEqual(['3', '3', '4', '4'])
      await run.signal('go')
      expect(await run.result()).toBe(digestOf([`!${textOf(LARGE, 3)}`]))
    })
  })

  it('has a journal with the values themselves, so that it can be replayed anywhere', () => {
    const noted = workflow('noted', async (ctx, input: string) => input.length + (await ctx.run(produce, LARGE)).length)
    return scenario({ modules: [noted, produce] }, async ({ app }) => {
      const run = await app.start(noted, textOf(LARGE, 'input'))
      await run.result()
      const { input, turns } = await run.journal()
      expect(digestOf([input, turns[1]!.outcome!.value])).toBe(digestOf([textOf(LARGE, 'input'), textOf(LARGE)]))
    })
  })
})
