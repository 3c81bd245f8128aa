import type { App } from 'holdfast/app'
import { simulate } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import { WELCOME_CENTS } from './account.js'
import * as shop from './app.js'
import { CATALOG, type Order } from './catalog.js'
import { INITIAL_STOCK } from './stock.js'

const ORDER: Order = { customer: 'ann', address: '1 Main Street', lines: [{ sku: 'mug', quantity: 1 }] }

/** Runs a test against a simulated cluster, on virtual time. */
async function withShop(test: (app: App, sleep: (duration: '10s') => Promise<void>) => Promise<void>): Promise<void> {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    await shop.migrate(cluster.db)
    await cluster.host({ name: 'shop', modules: [shop] })
    await test(await cluster.app({ name: 'shop' }), cluster.clock.sleep)
  })
  await cluster.verify()
}

it('charges the customer for a confirmed order', { timeout: 60_000 }, () =>
  withShop(async (app) => {
    const run = await app.start(shop.checkout, ORDER)
    await run.signal('confirm', { acceptTerms: true })
    expect(await run.result()).toHaveLength(1)
    expect(await app.entity(shop.Account, 'ann').query('balance')).toBe(WELCOME_CENTS - CATALOG.mug.cents)
  }),
)

it('gives the money and the stock back if the carrier refuses the parcel', { timeout: 60_000 }, () =>
  withShop(async (app) => {
    const run = await app.start(shop.checkout, { ...ORDER, address: 'Atlantis' })
    await expect(run.result()).rejects.toThrow('no delivery')
    expect(await app.entity(shop.Account, 'ann').query('balance')).toBe(WELCOME_CENTS)
    expect(await app.entity(shop.Stock, 'mug').query('available')).toBe(INITIAL_STOCK)
  }),
)

it('does not restock a product whose last units a declined order has only reserved', { timeout: 60_000 }, () =>
  withShop(async (app, sleep) => {
    const lamps = app.entity(shop.Stock, 'lamp')
    await lamps.reserve(INITIAL_STOCK - 1)
    const run = await app.start(shop.checkout, { ...ORDER, lines: [{ sku: 'lamp', quantity: 1 }] })
    await expect(run.result()).rejects.toThrow('NO_FUNDS')
    await sleep('10s')
    expect(await lamps.query('available')).toBe(1)
  }),
)

it('does not overfill the stock if an order is undone after a restock', { timeout: 60_000 }, () =>
  withShop(async (app, sleep) => {
    const mugs = app.entity(shop.Stock, 'mug')
    await mugs.reserve(INITIAL_STOCK)
    await sleep('10s')
    await mugs.release(INITIAL_STOCK)
    expect(await mugs.query('available')).toBe(INITIAL_STOCK)
  }),
)
