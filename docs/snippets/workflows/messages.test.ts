import type { App } from 'holdfast/app'
import { simulate } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import { cart, log, refunds, rental } from './messages.js'

function withApp(body: (app: App, pause: () => Promise<void>) => Promise<void>): Promise<void> {
  const cluster = simulate({ seed: 1, nodes: 1 })
  log.length = 0
  return cluster.run(async () =>
    body(await cluster.host({ name: 'shop', modules: [cart, refunds, rental] }), () => cluster.clock.sleep('1s')),
  )
}

it('answers each question that it sees', () =>
  withApp(async (app) => {
    const run = await app.start(refunds, ['a', 'b'])
    for await (const order of run.watch('pending'))
      await run.signal('verdict', order === 'b', { question: String(order) })
    expect(log).toEqual(['refund b'])
  }))

it('pays for a cart once it has an item', () =>
  withApp(async (app) => {
    const run = await app.start(cart)
    await expect(run.update('pay')).rejects.toThrow('EMPTY_CART')
    await run.signal('add', 'pen')
    expect([await run.query('items'), await run.update('pay'), await run.result()]).toEqual([['pen'], 1, ['pen']])
  }))

it('locks the bike of a cancelled rental', () =>
  withApp(async (app, pause) => {
    const run = await app.start(rental)
    await pause()
    await run.cancel()
    await expect(run.result()).rejects.toThrow('CANCELLED')
    expect(log).toEqual(['unlock', 'lock'])
  }))
