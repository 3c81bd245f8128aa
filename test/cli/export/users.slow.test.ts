import { expect, it, onTestFinished } from 'vitest'
import { entityLines } from '../../../cli/export/entities.js'
import { openExport } from '../../../cli/export/sources.js'
import { expose } from '../../../src/app/index.js'
import { startLocalCluster } from '../../../src/testing/index.js'
import { serveToClusterUser } from '../../app/http/cluster-users.js'
import { Cart, openApp, post } from '../../app/http/fixtures.js'

it("an event has the user who has called through the gateway, and none for the app's own call", async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  onTestFinished(() => cluster.stop())
  const app = await openApp(cluster, { name: 'shop', modules: [Cart] })
  onTestFinished(() => app.close())
  const gateway = await serveToClusterUser(app, 'eve', [expose(Cart, { commands: ['add'], authorize: 'everybody' })])
  onTestFinished(gateway.close)

  const response = await fetch(`${gateway.url}/cart/ann/add`, post([{ quantity: 1 }]))
  expect(await response.json()).toBe(1)
  await app.entity(Cart, 'ann').as('eve').add({ quantity: 1 })

  const snapshot = await openExport(cluster.db, { app: 'shop' })
  onTestFinished(() => snapshot.close())
  const events: unknown[] = []
  for await (const [section, record] of entityLines(snapshot, { app: 'shop', type: 'cart', number: 0 }))
    if (section === 'events') events.push(record)
  expect(events).toMatchObject([
    { caller: 'eve', user: 'eve' },
    { caller: 'eve', user: undefined },
  ])
})
