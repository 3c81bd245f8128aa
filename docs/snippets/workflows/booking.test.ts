import { simulate } from 'holdfast-server/testing'
import { beforeEach, expect, it } from 'vitest'
import * as shop from './booking.js'

// Other examples use the same bank.
beforeEach(() => shop.bank.charges.clear())

it('frees the seat, and refunds only a card that was charged', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    const app = await cluster.host({ name: 'shop', modules: [shop] })
    await expect(app.invoke(shop.booking, 99_000)).rejects.toThrow('card declined')

    const run = await app.start(shop.booking, 500)
    while (shop.bank.charges.size === 0) await cluster.clock.sleep('100ms')
    await run.cancel()
    await expect(run.result()).rejects.toMatchObject({ code: 'CANCELLED' })

    expect([...shop.bank.charges.values()]).toEqual([0])
    expect(await app.entity(shop.Seats, 'tonight').query('count')).toBe(0)
    expect(await app.invoke(shop.lengths, 'a fan out')).toEqual([1, 3, 3])
  })
  await cluster.verify()
})
