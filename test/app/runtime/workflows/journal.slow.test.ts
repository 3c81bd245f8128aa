import { describe, expect, it } from 'vitest'
import { checkApp, NonRetryableError, workflow } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, keysUnder, Wallet, withHost } from './fixtures.js'

const journalOf = (type: string) => keys.index({ app: 'test', type, number: 0 }, 'journal')

describe('continueAsNew', () => {
  const chat = workflow('chat', async (ctx, words: string[]): Promise<string[]> => {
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

  it('keeps the journals of only the last two rounds', () => {
    const count = workflow('count', { shards: 1 }, async (ctx, round: number): Promise<void> => {
      if (round < 3) return ctx.continueAsNew(round + 1)
    })
    return withHost([count], async ({ app, cluster }) => {
      await app.invoke(count, 0)
      await cluster.clock.sleep(1_000)
      const rows = await keysUnder(cluster, journalOf('count'))
      const rounds = rows.map((key) => key.at(-3))
      expect(new Set(rounds)).toEqual(new Set([2, 3]))
    })
  })

  it('leaves the start of the run safe to repeat', () =>
    withHost([chat], async ({ app }) => {
      await (await app.start(chat, [], { id: 'c' })).signal('word', 'a')
      await (await app.start(chat, [], { id: 'c' })).signal('word', 'end')
      expect(await app.getRun(chat, 'c').result()).toEqual(['a'])
    }))

  it('waits for open steps, gives the next round other idempotency keys, and drops the compensations', () => {
    const seen = new Set<string>()
    const rounds = workflow('rounds', async (ctx, round: number): Promise<void> => {
      if (round === 3) throw new NonRetryableError(`${seen.size} keys`)
      void ctx
        .call(Wallet, 'ann')
        .add(1)
        .compensate((undo) => undo.call(Wallet, 'ann').add(-1))
      void ctx.step('note', { subject: 'same' }, ({ idempotencyKey }) => void seen.add(idempotencyKey))
      return ctx.continueAsNew(round + 1)
    })
    return withHost([rounds, Wallet], async ({ app }) => {
      await expect(app.invoke(rounds, 0)).rejects.toMatchObject({ details: { message: '3 keys' } })
      expect(await app.entity(Wallet, 'ann').query('cents')).toBe(3)
    })
  })
})

describe('a journal', () => {
  const pair = workflow('pair', { shards: 1, retention: '1m' }, async (ctx, count: number) => {
    await Promise.all(upTo(count).map((at) => ctx.step('load', () => String(at).padEnd(40_000))))
    await ctx.waitForSignal('go')
  })

  it('lists the turns', () => {
    const brief = workflow(
      'brief',
      async (ctx, cents: number) => ctx.patched('fix', ctx.runId) && ctx.call(Wallet, 'ann').add(cents),
    )
    return withHost([brief, Wallet], async ({ app }) => {
      const run = await app.start(brief, 5, { id: 'b' })
      await run.result()
      const [at, hash, bytes] = [expect.any(Number), expect.any(String), expect.any(Number)]
      expect(await run.journal()).toEqual({
        ...{ workflow: 'brief', id: 'b', version: 1, round: 0, input: 5 },
        turns: [
          { at, steps: [{ name: 'wallet.add', type: 'command', hash }], patches: ['#patch:fix', '#needs:fix'] },
          {
            at,
            outcome: { step: 'wallet.add', value: 5, bytes },
            steps: [],
            patches: ['#patch:fix'],
            ending: 'returned',
          },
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
      await descriptionWhen(cluster, run, hasStep('go'))
      const key = (await keysUnder(cluster, journalOf('pair'))).find((each) => each.at(-2) === kind)!
      const value = await cluster.db.get(key)
      await cluster.db.delete(key)
      expect((await checkApp(cluster.db, 'test')).problems).toEqual([expect.stringMatching(problem)])
      await run.signal('go')
      expect(await errorOf(run.result())).toMatch(error)
      await cluster.db.put(key, value, { codec: 'msgpack' })
    }),
  )

  it('without a run is reported by check', () =>
    withHost([pair], async ({ cluster }) => {
      const key = [...journalOf('pair'), 'gone', 1, 0, 'entries', 0]
      await cluster.db.put(key, [], { codec: 'msgpack' })
      expect((await checkApp(cluster.db, 'test')).problems).toEqual(['pair/gone: it has a journal, but no log'])
      await cluster.db.delete(key)
    }))
})
