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
})
