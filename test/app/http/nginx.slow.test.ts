import { expect, it, onTestFinished, vi } from 'vitest'
import { expose } from '../../../src/app/index.js'
import { startLocalCluster } from '../../../src/testing/index.js'
import { freeAddress } from '../../server/support.js'
import { Cart, eventsOf, openApp, post, STREAM } from './fixtures.js'
import { NGINX, startNginx } from './nginx.js'

it.skipIf(NGINX === undefined)("delivers each event and the site's own POST behind a plain proxy_pass", async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  onTestFinished(() => cluster.stop())
  const origin = 'https://shop.example'
  const app = await openApp(cluster, {
    entities: [Cart],
    http: '127.0.0.1:0',
    expose: [expose(Cart, { commands: ['add'], views: ['count'], authorize: 'everybody' })],
    publicOrigins: [origin],
  })
  onTestFinished(() => app.close())
  const address = await freeAddress()
  const stop = await startNginx(`listen ${address};
    location / { proxy_pass ${app.url}; }
    location /with-host/ { proxy_pass ${app.url}/; proxy_set_header Host shop.example; }`)
  onTestFinished(stop)
  for (const cart of [`http://${address}/cart/a`, `http://${address}/with-host/cart/b`]) {
    const events = eventsOf(await vi.waitFor(() => fetch(`${cart}/count`, { headers: STREAM }), 60_000))
    for (let count = 0; count < 6; count++) {
      expect((await events.next()).value).toBe(count)
      expect((await fetch(`${cart}/add`, post([{}], { origin }))).status).toBe(200)
    }
    expect((await fetch(`${cart}/add`, post([{}], { origin: 'https://evil.example' }))).status).toBe(403)
    await events.return(null)
  }
})
