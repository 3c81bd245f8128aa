import type { Run } from 'holdfast/app'
import { type SimulatedCluster, simulate } from 'holdfast-server/testing'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { REVENUE, WELCOME_CENTS } from '../../examples/shop/account.js'
import * as definitions from '../../examples/shop/app.js'
import { carrier, type Parcel } from '../../examples/shop/carrier.js'
import { type Line, type Order, Sku, totalCents } from '../../examples/shop/catalog.js'
import { listOrders } from '../../examples/shop/orders.js'
import { INITIAL_STOCK } from '../../examples/shop/stock.js'
import { ownerOf, workerOf } from '../app/runtime/workflows/fixtures.js'

const { Account, Cart, checkout, eraseCustomer, migrate, Stock } = definitions
type Checkout = Pick<Run, 'describe'>

const LINES: Line[] = [
  { sku: 'notebook', quantity: 1 },
  { sku: 'mug', quantity: 1 },
]
const ORDER: Order = { customer: 'ann', address: '1 Main Street', lines: LINES }
const TERMS = { acceptTerms: true } as const
const WAIT = { timeout: '2m' } as const

afterEach(() => vi.restoreAllMocks())

/** Replaces the carrier with one that keeps its labels. Faults affect only Porto, so the other parcel must be recalled. */
function installCarrier({ clock }: SimulatedCluster) {
  const cancelled = new Set<string>()
  const state = { labels: new Map<string, Parcel>(), fault: '', isCancelDown: false }
  vi.spyOn(carrier, 'book').mockImplementation(async (parcel, signal) => {
    const fault = parcel.warehouse === 'Porto' ? state.fault : ''
    await clock.sleep(parcel.warehouse === 'Porto' ? 100 : 20)
    if (fault === 'refusal' || cancelled.has(parcel.reference)) return null
    state.labels.set(parcel.reference, parcel)
    if (fault === 'error') throw new Error('connection reset')
    if (fault === 'timeout') await clock.sleep('6s')
    signal.throwIfAborted()
    return parcel.warehouse
  })
  vi.spyOn(carrier, 'cancel').mockImplementation(async (reference) => {
    await clock.sleep(20)
    if (state.isCancelDown) throw new Error('service unavailable')
    cancelled.add(reference)
    state.labels.delete(reference)
  })
  return state
}

async function nodeOf(run: Checkout, step: string) {
  return (await run.describe()).steps.find(({ name }) => name === step)
}

async function hasReached(run: Checkout, step: string): Promise<boolean> {
  const node = await nodeOf(run, step)
  return node !== undefined && (node.startedAt !== undefined || node.status !== 'pending')
}

async function openShop(cluster: SimulatedCluster, seed: number) {
  const carrier = installCarrier(cluster)
  await migrate(cluster.db)
  const hosts = await Promise.all([1, 2].map(() => cluster.host({ name: 'shop', modules: [definitions] })))
  const app = await cluster.app({ name: 'shop', ...WAIT })
  let kills = seed

  /** Kills a host and the leader, and restarts both. */
  async function kill() {
    const host = hosts[kills++ % hosts.length]!
    host.crash()
    const leader = cluster.crash('leader')
    await cluster.clock.sleep('1s')
    if (leader !== null) cluster.restart(leader)
    await host.restart()
  }

  async function reach(run: Checkout, step: string) {
    for (let ms = 1; !(await hasReached(run, step)); ms++) await cluster.clock.sleep(ms)
  }

  /** Checks that the accounts, the stock, the orders and the carrier's labels all agree with what was sold. */
  async function expectSold(sold: Line[], { topUp = 0 } = {}) {
    expect(await app.entity(Account, REVENUE).query('balance')).toBe(totalCents(sold))
    expect(await app.entity(Account, 'ann').query('balance')).toBe(WELCOME_CENTS + topUp - totalCents(sold))
    const { rows } = await listOrders(cluster.db, 'ann', { limit: 100 })
    expect(rows.filter(({ status }) => status === 'placed' || status === 'ready')).toEqual([])
    const confirmed = await listOrders(cluster.db, 'ann', { limit: 100, status: 'confirmed' })
    expect(confirmed.rows.reverse().flatMap(({ lines }) => lines)).toEqual(sold)
    const shipped = [...carrier.labels.values()].flatMap(({ lines }) => lines)
    for (const sku of Sku.options) {
      const count = (lines: Line[]) => lines.reduce((sum, line) => sum + (line.sku === sku ? line.quantity : 0), 0)
      expect(await app.entity(Stock, sku).query('available'), sku).toBe(INITIAL_STOCK - count(sold))
      expect(count(shipped), sku).toBe(count(sold))
    }
  }

  /** Moves the cluster's time ahead. The restarted hosts find their timers due. */
  async function skip(offset: '20m' | '25h' | '90d') {
    for (const target of [1, 2, 3]) cluster.inject({ kind: 'clock skew', target, offset })
    for (const host of hosts) await host.restart()
  }

  return { app, carrier, cluster, hosts, kill, reach, expectSold, skip }
}

describe.each([1, 2, 3, 4, 5, 6])('the shop conserves money and stock, seed %i', (seed) => {
  function scenario(title: string, body: (shop: Awaited<ReturnType<typeof openShop>>) => Promise<void>) {
    it(title, async () => {
      const cluster = simulate({ seed, nodes: 3 })
      await cluster.run(async () => body(await openShop(cluster, seed)), { timeout: '10m' })
      await cluster.verify()
    })
  }

  scenario('when a cart is checked out twice', async ({ app, cluster, kill, expectSold }) => {
    const cart = app.entity(Cart, 'ann')
    for (const { sku, quantity } of LINES) await cart.setQuantity(sku, quantity)
    const run = app.getRun(checkout, await cart.checkOut(ORDER.address))
    await kill()
    await expect(cart.checkOut(ORDER.address)).rejects.toMatchObject({ code: 'EMPTY_CART' })
    await run.signal('confirm', TERMS)
    await kill()
    expect(await run.result(WAIT)).toEqual(['Leeds', 'Porto'])
    const { rows } = await listOrders(cluster.db, 'ann', { limit: 2 })
    expect(rows).toMatchObject([
      { runId: run.id, cents: 3_000, status: 'confirmed', trackingNumbers: ['Leeds', 'Porto'] },
    ])
    await expectSold(LINES)
  })

  scenario('when a payment or a reservation is declined', async ({ app, kill, reach, expectSold }) => {
    for (const [step, code, quantity] of [
      ['account.debit', 'NO_FUNDS', 1],
      ['stock.reserve#3', 'OUT_OF_STOCK', INITIAL_STOCK + 1],
    ] as const) {
      const run = await app.start(checkout, { ...ORDER, lines: [...LINES, { sku: 'lamp', quantity }] })
      await reach(run, step)
      await kill()
      await expect(run.result(WAIT)).rejects.toMatchObject({ code: 'FAILED', details: { step, code } })
      await expectSold([])
    }
  })

  scenario(
    'after a refusal, an error or a timeout at the carrier',
    async ({ app, carrier, kill, reach, expectSold }) => {
      for (const [fault, message] of Object.entries({ refusal: /no delivery/, error: /reset/, timeout: /time/ })) {
        carrier.fault = fault
        const run = await app.start(checkout, ORDER)
        await reach(run, 'ship-parcel')
        await kill()
        await reach(run, 'account.credit')
        await kill()
        await expect(run.result(WAIT)).rejects.toMatchObject({
          code: 'FAILED',
          details: { message: expect.stringMatching(message) },
        })
        await expectSold([])
      }
    },
  )

  scenario('when a customer is erased while he and another check out', async ({ app, cluster, kill, expectSold }) => {
    const cart = app.entity(Cart, 'bob')
    await cart.setQuantity('mug', 1)
    await cart.checkOut(ORDER.address)
    const erasure = await app.start(eraseCustomer, 'bob')
    const run = await app.start(checkout, ORDER)
    await kill()
    await run.signal('confirm', TERMS)
    await Promise.all([erasure.result(WAIT), run.result(WAIT)])
    expect((await listOrders(cluster.db, 'bob', { limit: 1 })).rows).toEqual([])
    await expectSold(LINES)
  })

  scenario('when the customer never confirms', async ({ app, kill, reach, skip, expectSold }) => {
    const run = await app.start(checkout, ORDER)
    await reach(run, 'confirm')
    await kill()
    await skip('20m')
    await expect(run.result(WAIT)).rejects.toMatchObject({ code: 'FAILED', details: { code: 'NOT_CONFIRMED' } })
    await expectSold([])
  })

  scenario('when an order is cancelled at each step', async ({ app, cluster, hosts, kill, expectSold }) => {
    const first = await app.start(checkout, ORDER)
    await first.signal('confirm', TERMS)
    await first.result(WAIT)
    const [, ...nodes] = (await first.describe()).steps
    const steps = nodes.filter((step) => step.compensates === undefined).map(({ name }) => name)
    expect(steps).toHaveLength(9)
    const [owner, worker] = [hosts[0]!, hosts[1]!]
    await owner.restart({ modules: [ownerOf(checkout)] })
    await worker.restart({ modules: [{ ...definitions, checkout: workerOf(checkout) }] })
    for (const step of steps) {
      worker.pause()
      const run = await app.start(checkout, ORDER)
      if (step !== 'confirm') await run.signal('confirm', TERMS)
      // The worker runs for a millisecond at a time, so that the cancel arrives while the step is in progress.
      while (!(await hasReached(run, step))) {
        worker.resume()
        await cluster.clock.sleep(1)
        worker.pause()
        await cluster.clock.sleep(30)
      }
      if (step !== 'confirm') expect((await nodeOf(run, step))!.status, step).toBe('running')
      await run.cancel()
      // A signal, or a step that no worker has, is cancelled at once.
      expect(['running', 'cancelled'], step).toContain((await nodeOf(run, step))!.status)
      worker.resume()
      await kill()
      await expect(run.result(WAIT), step).rejects.toMatchObject({ code: 'CANCELLED' })
      await expectSold(LINES)
    }
  })

  scenario(
    'when a customer retries a day later, and an operator months later',
    async ({ app, carrier, cluster, kill, reach, skip, expectSold }) => {
      const buy = async (id: string, lines: Line[]) => {
        const run = await app.start(checkout, { ...ORDER, lines }, { id })
        await run.signal('confirm', TERMS, { idempotencyKey: id })
        await kill()
        return run.result(WAIT)
      }
      const lamp: Line[] = [{ sku: 'lamp', quantity: 1 }]
      await buy('paid', LINES)
      const declined = await app.start(checkout, { ...ORDER, lines: lamp })
      await expect(declined.result(WAIT)).rejects.toMatchObject({ details: { code: 'NO_FUNDS' } })
      const cancelled = await app.start(checkout, ORDER)
      await reach(cancelled, 'confirm')
      carrier.isCancelDown = true
      await cancelled.cancel()
      await expect(cancelled.result(WAIT)).rejects.toMatchObject({ code: 'STUCK' })

      await skip('25h')
      await buy('paid', LINES)

      await skip('90d')
      // The retry must not depend on the account's history, so wait until that has been trimmed.
      await app.entity(Account, 'ann').query('balance')
      await cluster.clock.sleep('70s')
      await expect(app.entity(Account, 'ann').stateAt(1)).rejects.toMatchObject({ code: 'COMPACTED' })
      carrier.isCancelDown = false
      await cancelled.retry()
      await kill()
      await expect(cancelled.result(WAIT)).rejects.toMatchObject({ code: 'CANCELLED' })
      const { startedAt, updatedAt } = await cancelled.describe()
      expect(updatedAt - startedAt).toBeGreaterThan(90 * 86_400_000)
      await app.entity(Account, 'ann').credit(10_000)
      await buy('after-top-up', lamp)
      await expectSold([...LINES, ...lamp], { topUp: 10_000 })
    },
  )
})
