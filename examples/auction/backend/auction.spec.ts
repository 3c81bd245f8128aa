import type { App } from 'holdfast/app'
import { simulate, testEntity } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import * as backend from './app'

const { Auction, eraseUser, payment } = backend
const ANN = 'ann-1@acme'

const paymentsOf = (app: App, labels: Record<string, string>) => app.listRuns({ workflow: payment, labels }).counts()

function wonByAnn() {
  const lamp = testEntity(Auction)
  lamp.call.open('Lamp', 60)
  lamp.as(ANN).bid(5)
  lamp.advance(60_000)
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
    for await (const { value } of lamp.watch({ view: ['page'] })) if (value.status === 'paid') break
    await app.getRun(payment, '1-lamp@acme').result()
    expect(await paymentsOf(app, { tenant: 'acme' })).toMatchObject({ completed: 1 })

    await app.invoke(eraseUser, ANN)
    expect(await lamp.query('page')).toMatchObject({ leader: null, bids: [{ name: null, dollars: 5 }] })
    expect(await paymentsOf(app, { user: ANN })).toMatchObject({ completed: 0 })
  })
  await cluster.verify()
}, 60_000)
