import type { App } from 'holdfast/app'
import { simulate, testEntity } from 'holdfast-server/testing'
import { describe, expect, it, vi } from 'vitest'
import * as backend from './app'
import { provider } from './payment'

const { Auction, eraseUser, payment } = backend
const ANN = 'ann-1@acme'

const paymentsOf = (app: App, labels: Record<string, string>) => app.listRuns({ workflow: payment, labels }).counts()

function wonByAnn() {
  const lamp = testEntity(Auction)
  lamp.call.open('Lamp', 60)
  lamp.as(ANN).bid(5)
  lamp.advance('1m')
  return lamp
}

it('takes no bid after the end', () => {
  expect(() => wonByAnn().as('bob-2@acme').bid(6)).toThrow('CLOSED')
})

it('lets only the winner pay, and only once', () => {
  const lamp = wonByAnn()
  expect(() => lamp.as('bob-2@acme').pay('test-valid')).toThrow('NOT_THE_WINNER')
  lamp.as(ANN).pay('test-valid')
  expect(() => lamp.as(ANN).pay('test-valid')).toThrow('NOT_DUE')
})

it('sells a lamp although its host crashes, and then erases the buyer', async () => {
  const cluster = simulate({ seed: 1 })
  await cluster.run(async () => {
    const host = await cluster.host({ name: 'auction', modules: [backend] })
    const app = await cluster.app({ name: 'auction' })
    const lamp = app.entity(Auction, 'lamp@acme')
    await lamp.open('Lamp', 3_600)
    await lamp.as(ANN).bid(5)
    await cluster.skip('2h')
    await cluster.clock.sleep('10s')

    await lamp.as(ANN).pay('test-valid')
    host.crash()
    await host.restart()
    for await (const { value } of lamp.watch('page')) if (value?.status === 'paid') break
    await app.getRun(payment, 'lamp@acme/auction:payment-1~1').result()
    expect(await paymentsOf(app, { tenant: 'acme' })).toMatchObject({ completed: 1 })

    await app.invoke(eraseUser, ANN)
    expect(await lamp.query('page')).toMatchObject({ leader: null, bids: [{ name: null, dollars: 5 }] })
    expect(await paymentsOf(app, { user: ANN })).toMatchObject({ completed: 0 })
  })
  await cluster.verify()
}, 60_000)

describe('a payment', { timeout: 60_000 }, () => {
  async function withAuction(id: string, test: (app: App, cluster: ReturnType<typeof simulate>) => Promise<void>) {
    const cluster = simulate({ seed: 1, nodes: 1 })
    await cluster.run(async () => {
      const app = await cluster.host({ name: 'auction', modules: [backend] })
      await app.entity(Auction, id).open('Vase', 3_600)
      await test(app, cluster)
    })
  }

  it('is settled although it is cancelled during the charge', () =>
    withAuction('a@acme', async (app, cluster) => {
      const charge = vi.spyOn(provider, 'charge').mockRejectedValueOnce(new Error('the answer was lost'))
      const run = await app.start(payment, { auction: 'a@acme', card: 'test-valid', price: 5 })
      while (charge.mock.calls.length === 0) await cluster.clock.sleep('10ms')
      await run.cancel()
      await expect(run.result()).rejects.toThrow('CANCELLED')
      expect(await app.entity(Auction, 'a@acme').query('page')).toMatchObject({ status: 'paid' })
    }))

  it('needs no second card if the order is already paid, as after a restore', () =>
    withAuction('b@acme', async (app) => {
      for (const card of ['test-valid', 'another']) await app.invoke(payment, { auction: 'b@acme', card, price: 5 })
      expect(await app.entity(Auction, 'b@acme').query('page')).toMatchObject({ status: 'paid' })
    }))

  it('that is stuck is erased once it has ended', () =>
    withAuction('c@acme', async (app, cluster) => {
      const stuck = await app.start(payment, null as never, { labels: { user: ANN } })
      const erasure = await app.start(eraseUser, ANN)
      await cluster.clock.sleep('20s')
      await stuck.terminate()
      await erasure.result({ timeout: '30s' })
      expect(await paymentsOf(app, { user: ANN })).toMatchObject({ terminated: 0 })
    }))
})
