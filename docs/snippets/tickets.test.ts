import { simulate } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import { booking, Show } from './tickets.js'

it('offers only the unpaid seat again, despite a crash', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    const host = await cluster.host({ name: 'tickets', entities: [Show], workflows: [booking] })
    const hamlet = () => host.entity(Show, 'hamlet')
    await hamlet().offer(2)
    const paidId = await hamlet().book()
    await hamlet().book()
    await expect(hamlet().book()).rejects.toMatchObject({ code: 'SOLD_OUT' })
    await cluster.clock.sleep('1s')
    await host.getRun(booking, paidId).signal('paid')

    host.crash()
    await host.restart()
    await cluster.skip('15m')
    expect(await hamlet().query('seats')).toBe(1)
  })
})
