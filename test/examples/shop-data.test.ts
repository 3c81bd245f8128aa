import { type SimulatedCluster, simulate } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import { migrate } from '../../examples/shop/app.js'
import type { Order } from '../../examples/shop/catalog.js'
import { customers, signUp } from '../../examples/shop/customers.js'
import { listOrders, placeOrder, updateOrder } from '../../examples/shop/orders.js'
import { admitAttempt } from '../../examples/shop/rate-limit.js'
import { findSession, startSession } from '../../examples/shop/sessions.js'

const ORDER: Order = { customer: 'ann', address: '1 Main Street', lines: [{ sku: 'mug', quantity: 1 }] }
const SESSIONS = { prefix: ['shop', 'session'] }

function scenario(title: string, body: (cluster: SimulatedCluster) => Promise<void>) {
  it(title, async () => {
    const cluster = simulate({ seed: 1, nodes: 3 })
    await cluster.run(() => migrate(cluster.db).then(() => body(cluster)), { timeout: '5m' })
    await cluster.verify()
  })
}

for (const when of ['without', 'during', 'after']) {
  scenario(`one of several concurrent sign-ups gets an e-mail address, ${when} a split`, async (cluster) => {
    const { db } = cluster
    // These keys separate the index, two halves of the rows, and the sessions.
    const keys = [['$table', 'customers', 'row'], ['$table', 'customers', 'row', 'd'], ['shop']]
    const splits = Promise.all(when === 'without' ? [] : keys.map((key) => db.cluster.split(key)))
    if (when === 'after') await splits
    const outcomes = await Promise.allSettled(
      ['ann', 'bob', 'cy', 'di', 'eve', 'flo'].map((name, at) =>
        signUp(cluster.client(), { name, email: at % 2 ? 'Us@example.com' : 'us@example.com', passwordHash: '' }),
      ),
    )
    await splits
    const refusals = outcomes.filter(({ status }) => status === 'rejected')
    expect(refusals).toMatchObject(Array(5).fill({ reason: { index: 'byEmail' } }))
    const winner = await customers.in(db).index.byEmail.get(['us@example.com'])
    expect((await customers.in(db).scanPage()).rows).toEqual([winner])
    expect((await db.scanPage(SESSIONS)).entries).toMatchObject([{ value: winner!.name }])
  })
}

scenario('a login expires after twelve hours, and leaves no key behind', async (cluster) => {
  const { db, clock } = cluster
  const token = await startSession(db, 'ann')
  for (const target of cluster.nodes) cluster.inject({ kind: 'clock skew', target, offset: '719m' })
  await clock.sleep('50s')
  expect(await findSession(db, token)).toBe('ann')
  await clock.sleep('15s')
  expect((await db.scanPage(SESSIONS)).entries).toEqual([])
  expect(await findSession(db, token)).toBeUndefined()
})

scenario('the rate limits count over all servers, and start again after a minute', async (cluster) => {
  const servers = [cluster.db, cluster.client()]
  const countAdmitted = async (same: { ip: string } | { email: string }) => {
    const attempt = (n: number) => admitAttempt(servers[n % 2]!, { ip: `10.0.0.${n}`, email: `${n}@b.org`, ...same })
    return (await Promise.all(Array.from({ length: 40 }, (_, n) => attempt(n)))).filter(Boolean).length
  }
  expect(await countAdmitted({ ip: '10.1.1.1' })).toBe(30)
  expect(await countAdmitted({ email: 'ann@b.org' })).toBe(5)
  await cluster.clock.sleep('55s')
  expect(await countAdmitted({ email: 'ann@b.org' })).toBe(0)
  await cluster.clock.sleep('6s')
  expect(await countAdmitted({ email: 'ann@b.org' })).toBe(5)
})

scenario('orders are listed by customer and status, and a new order does not shift the pages', async (cluster) => {
  const { db } = cluster
  let placed = 0
  const place = (id: string, customer = 'ann') => {
    placed++
    const placedAt = new Date(placed)
    return db.transaction((tx) => placeOrder(tx, { ...ORDER, customer, id, runId: id, cents: 1_800, placedAt }))
  }
  for (const id of 'dbeac') await place(id)
  await place('x', 'anna')
  for (const id of 'bax')
    await db.transaction((tx) =>
      updateOrder(tx, [id === 'x' ? 'anna' : 'ann', id], { status: 'confirmed', trackingNumbers: [] }),
    )
  const list = async (query: object) => {
    const { rows, cursor } = await listOrders(cluster.db, 'ann', { limit: 3, ...query })
    return { ids: rows.map(({ id }) => id).join(''), cursor }
  }
  const { ids, cursor } = await list({})
  expect(ids).toBe('cae')
  await place('f')
  expect(await list({ cursor })).toEqual({ ids: 'bd', cursor: null })
  expect(await list({ status: 'confirmed' })).toEqual({ ids: 'ab', cursor: null })
  expect(await list({ status: 'placed' })).toMatchObject({ ids: 'fce' })
})
