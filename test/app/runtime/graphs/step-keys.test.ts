import { describe, expect, it } from 'vitest'
import { fn, graph, task } from '../../../../src/app/index.js'
import { errorOf, scenario } from '../entities/fixtures.js'

const shards = 1
const SHORT_ASCII = /^[!-~]{1,36}$/

describe('ctx.idempotencyKey', () => {
  const keys: string[] = []
  const charge = task('charge', ({ idempotencyKey }) => keys.push(idempotencyKey))
  const refund = task('refund', ({ idempotencyKey, compensates }) => keys.push(compensates!, idempotencyKey))
  const flow = graph('flow', { shards }, (w) => {
    w.compensate(w.run(charge)).run(refund)
    return w.waitForSignal('never')
  })

  it.each(['Łódź-7', 'x'.repeat(200)])('is short, ASCII and opaque in the run %s', (id) =>
    scenario({ modules: [flow, charge, refund] }, async ({ app, cluster }) => {
      const run = await app.start(flow, undefined, { id })
      await cluster.clock.sleep(500)
      await run.cancel()
      await errorOf(run.result())
      const [charged, compensated, refunded] = keys.splice(0)
      expect([charged, refunded]).toEqual([expect.stringMatching(SHORT_ASCII), expect.stringMatching(SHORT_ASCII)])
      expect(compensated).toBe(charged)
      expect(refunded).not.toBe(charged)
    }),
  )

  it('can name a chain of runs', () => {
    const link = fn('link', { shards }, async ({ app, idempotencyKey: id }, left: number): Promise<unknown> => {
      return left === 0 ? 'end' : app.invoke('link', left - 1, { id })
    })
    return scenario({ modules: [link] }, async ({ app }) => expect(await app.invoke(link, 20)).toBe('end'))
  })

  it('is the same when a retry repeats a child whose effect is unknown', () => {
    const pay = fn('pay', { shards }, ({ idempotencyKey }) => {
      if (keys.push(idempotencyKey) < 3) throw new Error('connection reset')
    })
    const payAll = graph('pay-all', { shards }, (w) => w.map(pay, [undefined]))
    return scenario({ modules: [pay, payAll] }, async ({ app }) => {
      const run = await app.start(payAll)
      while ((await errorOf(run.result())).startsWith('STUCK')) await run.retry()
      const used = keys.splice(0)
      expect(used).toEqual([used[0], used[0], used[0]])
    })
  })

  it('stays when an operator overrides the input of a task that may have had its effect', () => {
    const pay = task('pay', { maxAttempts: 1 }, ({ idempotencyKey }, _card: string) => {
      if (keys.push(idempotencyKey) < 2) throw new Error('connection reset')
    })
    const order = graph('order', { shards }, (w) => w.run(pay, w.waitForSignal<string>('card')))
    return scenario({ modules: [pay, order] }, async ({ app }) => {
      const run = await app.start(order, undefined, { withSignal: { name: 'card', data: 'visa' } })
      await errorOf(run.result())
      await run.override('card', 'amex')
      await run.result()
      const used = keys.splice(0)
      expect(used).toEqual([used[0], used[0]])
    })
  })

  it('may change with the result of an earlier step, so the retry of such a child must be forced', () => {
    const quote = task('quote', () => 100)
    const pay = task('pay', { maxAttempts: 1 }, (_, _cents: number) => Promise.reject(new Error('connection reset')))
    const order = graph('order', { shards, onFailure: 'fail' }, (w) => w.run(pay, w.run(quote)))
    const parent = graph('parent', { shards }, (w) => w.child(order, undefined))
    return scenario({ modules: [quote, pay, order, parent] }, async ({ app }) => {
      const run = await app.start(parent)
      await errorOf(run.result())
      expect(await errorOf(run.retry())).toMatch(/pay of order.*--force/)
    })
  })
})
