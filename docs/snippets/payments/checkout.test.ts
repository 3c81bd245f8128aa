import type { App } from 'holdfast/app'
import { simulate } from 'holdfast-server/testing'
import { beforeEach, expect, it, vi } from 'vitest'
import { charge, checkout, refund } from './checkout.js'
import { provider } from './provider.js'

const order = { id: 'o-1', cents: 4_000 }
const pay = (app: App, cents = order.cents) => app.invoke(checkout, { ...order, cents }, { id: 'o-1', timeout: '50s' })
const sentKeys = () => vi.mocked(provider).charge.mock.calls.map(([{ key }]) => key)

function inShop<T>(body: (app: App) => Promise<T>): Promise<T> {
  const cluster = simulate({ seed: 1, nodes: 1 })
  return cluster.run(async () => body(await cluster.host({ name: 'shop', modules: [checkout, charge, refund] })))
}

beforeEach(() => {
  vi.spyOn(provider, 'charge').mockReset().mockResolvedValue('paid')
  vi.spyOn(provider, 'reverse').mockReset().mockResolvedValue()
})

it('repeats the key after a lost response', async () => {
  vi.spyOn(provider, 'charge').mockRejectedValueOnce(new Error('connection reset'))
  await inShop(pay)
  expect(sentKeys()).toEqual(['charge:o-1', 'charge:o-1'])
})

it('repeats the key after the cluster has forgotten the run', async () => {
  await inShop(async (app) => {
    await pay(app)
    await app.getRun(checkout, order.id).delete()
    await pay(app)
  })
  expect(sentKeys()).toEqual(['charge:o-1', 'charge:o-1'])
})

it('asks the provider once after a double click', async () => {
  await inShop((app) => Promise.all([pay(app), pay(app)]))
  expect(sentKeys()).toEqual(['charge:o-1'])
})

it('refuses another amount for the same order', async () => {
  await inShop(async (app) => {
    await pay(app)
    await expect(pay(app, 1)).rejects.toMatchObject({ code: 'ALREADY_STARTED' })
  })
})

it('does not retry a declined card', async () => {
  vi.spyOn(provider, 'charge').mockResolvedValue('declined')
  await inShop((app) => expect(pay(app)).rejects.toMatchObject({ code: 'FAILED', details: { code: 'DECLINED' } }))
  expect(sentKeys()).toHaveLength(1)
})

it('reverses a charge that was never answered', async () => {
  vi.spyOn(provider, 'charge').mockRejectedValue(new Error('connection reset'))
  await inShop((app) => expect(pay(app)).rejects.toMatchObject({ code: 'FAILED' }))
  expect(vi.mocked(provider).reverse.mock.calls).toEqual([['charge:o-1']])
})
