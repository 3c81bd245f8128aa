import { simulate } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import { order } from './order.js'
import { Product } from './product.js'

it('sells the last lamp once, and completes its order despite crashes', async () => {
  const cluster = simulate({ seed: 1 })
  await cluster.run(async () => {
    await cluster.db.put(['shop', 'price', 'lamp'], 40)
    const host = await cluster.host({ name: 'shop', entities: [Product], workflows: [order] })
    const shop = await cluster.app({ name: 'shop' })
    const lamp = shop.entity(Product, 'lamp')
    await lamp.restock(1)
    const orderId = await lamp.buy()

    cluster.crash('leader')
    host.crash()
    await host.restart()
    await expect(lamp.buy()).rejects.toMatchObject({ code: 'SOLD_OUT' })

    await cluster.clock.sleep('30s') // Virtual time: the test does not really wait.
    const run = shop.getRun(order, orderId)
    await run.signal('shipped', 'TRACK-1')
    expect(await run.result()).toBe('paid $40, shipped as TRACK-1')
  })
  await cluster.verify()
}, 30_000) // Vitest's default of 5 s is too short on a busy machine.
