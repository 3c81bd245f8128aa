import { describe, expect, it } from 'vitest'
import { keys } from '../../../src/app/entity/rows.js'
import { check, durable, NonRetryableError } from '../../../src/app/index.js'
import { errorOf, upTo } from '../host/fixtures.js'
import { graphWhen, hasStep, keysUnder, PRODUCTION, Wallet, withHost } from './fixtures.js'

const journalOf = (type: string) => keys.index(['test', type, 0], 'journal')

describe('continueAsNew', () => {
  const chat = durable('chat', async (ctx, words: string[]): Promise<string[]> => {
    const word = await ctx.waitForSignal<string>('word')
    return word === 'end' ? words : ctx.continueAsNew([...words, word])
  })

  it('passes on the input and the unread signals', () =>
    withHost([chat], async ({ app }) => {
      const run = await app.start(chat, [])
      await Promise.all(['a', 'b', 'c', 'end'].map((word) => run.signal('word', word)))
      expect(await run.result()).toEqual(['a', 'b', 'c'])
      expect(await run.journal()).toMatchObject({ round: 3, input: ['a', 'b', 'c'], turns: { length: 2 } })
    }))

  it('leaves the start of the run safe to repeat', () =>
    withHost([chat], async ({ app }) => {
      await (await app.start(chat, [], { id: 'c' })).signal('word', 'a')
      await (await app.start(chat, [], { id: 'c' })).signal('word', 'end')
      expect(await app.getRun(chat, 'c').result()).toEqual(['a'])
    }))

  it('waits for open steps, gives the next round other idempotency keys, and drops the compensations', () => {
    const seen = new Set<string>()
    const rounds = durable('rounds', async (ctx, round: number): Promise<void> => {
      if (round === 3) throw new NonRetryableError(`${seen.size} keys`)
      void ctx.call(Wallet, 'ann').add(1).compensate((undo) => undo.call(Wallet, 'ann').add(-1))
      void ctx.step('note', ({ idempotencyKey }) => void seen.add(idempotencyKey))
      return ctx.continueAsNew(round + 1)
    })
    return withHost([rounds, Wallet], async ({ app }) => {
      await expect(app.invoke(rounds, 0)).rejects.toMatchObject({ details: { message: '3 keys' } })
      expect(await app.entity(Wallet, 'ann').query('cents')).toBe(3)
    })
  })

  it('keeps the number of rows constant', () => {
    const ticker = durable('ticker', { shards: 1 }, async (ctx, _: void): Promise<void> => {
      await ctx.step('tick', () => 'x'.repeat(2_000))
      await ctx.sleep('nap', '2m')
      return ctx.continueAsNew()
    })
    return withHost([ticker], async ({ app, cluster }) => {
      const run = await app.start(ticker)
      const rowsAfter = async (minutes: number) => {
        await cluster.clock.sleep(minutes * 60_000)
        const log = await keysUnder(cluster, keys.entity({ shard: ['test', 'ticker', 0], id: run.id }))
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
      durable('hoard', async (ctx, isFirst: boolean): Promise<string> => {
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
    const long = durable('long', { shards: 1 }, async (ctx) => {
      for (const step of upTo(1_100)) await ctx.step('step', () => step)
    })
    return withHost(
      [long],
      async ({ app, cluster }) => {
        const run = await app.start(long)
        await run.result({ timeout: '5m' })
        const snapshots: number[] = []
        const prefix = keys.entity({ shard: ['test', 'long', 0], id: run.id })
        for await (const { key, value } of cluster.db.scan<Uint8Array>({ prefix, raw: true }))
          if (key.at(-1) === 'state') snapshots.push(value.length)
        expect(Math.max(...snapshots)).toBeLessThan(1.1 * snapshots.at(-1)!)
        const { nodes } = await run.graph()
        expect([nodes.length, nodes[1]!.name, nodes[1]!.inputs, nodes.at(-1)!.value]).toEqual([1_001, 'step#101', [], 1_100])
      },
      PRODUCTION,
    )
  })
})

describe('a journal', () => {
  const pair = durable('pair', { shards: 1, retention: '1m' }, async (ctx, count: number) => {
    await Promise.all(upTo(count).map((at) => ctx.step('load', () => String(at).padEnd(40_000))))
    await ctx.waitForSignal('go')
  })

  it('lists the turns', () => {
    const brief = durable('brief', async (ctx, cents: number) => ctx.patched('fix') && ctx.call(Wallet, 'ann').add(cents))
    return withHost([brief, Wallet], async ({ app }) => {
      const run = await app.start(brief, 5, { id: 'b' })
      await run.result()
      const [at, hash, bytes] = [expect.any(Number), expect.any(String), expect.any(Number)]
      expect(await run.journal()).toEqual({
        ...{ workflow: 'brief', id: 'b', version: 1, round: 0, input: 5 },
        turns: [
          { at, steps: [{ name: 'wallet.add', type: 'command', hash }], patches: ['fix'] },
          { at, outcome: { step: 'wallet.add', value: 5, bytes }, steps: [], ending: 'returned' },
        ],
      })
    })
  })

  it('is erased with its run', () =>
    withHost([pair], async ({ app, cluster }) => {
      const run = await app.start(pair, 8)
      await run.signal('go')
      await run.result()
      expect((await keysUnder(cluster, journalOf('pair'))).map((key) => key.at(-2))).toContain('values')
      await cluster.clock.sleep('3m')
      expect(await keysUnder(cluster, journalOf('pair'))).toEqual([])
    }))

  it.each([
    ['entries', /its journal has \d+ entries, of which 0 are consecutive/, /lacks entry 0/],
    ['values', /its journal lacks the result of step \d/, /lacks the result of load/],
  ])('that has lost one of its %s is reported by check, and makes its run stuck', (kind, problem, error) =>
    withHost([pair], async ({ app, cluster }) => {
      const run = await app.start(pair, 8)
      await graphWhen(cluster, run, hasStep('go'))
      const key = (await keysUnder(cluster, journalOf('pair'))).find((each) => each.at(-2) === kind)!
      const value = await cluster.db.get(key)
      await cluster.db.delete(key)
      expect((await check(cluster.db, 'test')).problems).toEqual([expect.stringMatching(problem)])
      await run.signal('go')
      expect(await errorOf(run.result())).toMatch(error)
      await cluster.db.put(key, value, { codec: 'msgpack' })
    }),
  )

  it('without a run is reported by check', () =>
    withHost([pair], async ({ cluster }) => {
      const key = [...journalOf('pair'), 'gone', 1, 0, 'entries', 0]
      await cluster.db.put(key, [], { codec: 'msgpack' })
      expect((await check(cluster.db, 'test')).problems).toEqual(['pair/gone: it has a journal, but no log'])
      await cluster.db.delete(key)
    }))
})
