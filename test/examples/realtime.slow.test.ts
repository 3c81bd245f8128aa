import { createElement } from 'react'
import { renderToString } from 'react-dom/server'
import { expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import config, { Poll, spell } from '../../docs/snippets/realtime/app.js'
import cartConfig from '../../docs/snippets/realtime/cart-app.js'
import { cart } from '../../docs/snippets/workflows/messages.js'
import { startLocalCluster } from '../../src/testing/index.js'
import { openApp } from '../app/http/fixtures.js'

/** Serves the guide's apps to a page in this process, and returns what that logs. */
async function serve() {
  const cluster = await startLocalCluster({ nodes: 1 })
  onTestFinished(() => cluster.stop())
  const app = await openApp(cluster, {
    modules: [Poll, spell, cart],
    expose: [...config.expose!, ...cartConfig.expose!],
    authenticate: cartConfig.authenticate,
    http: '127.0.0.1:0',
  })
  onTestFinished(() => app.close())
  vi.stubGlobal('WebSocket', WebSocket)
  vi.stubGlobal('location', { href: `${app.url}/index.html` })
  onTestFinished(() => void vi.unstubAllGlobals())
  return vi
    .spyOn(console, 'log')
    .mockClear()
    .mockImplementation(() => {})
}

it("the guide's cart starts with its first item, is watched and is paid", async () => {
  const log = await serve()
  const { client } = await import('../../docs/snippets/realtime/cart-page.js')
  onTestFinished(() => client.close())
  await expect.poll(() => log.mock.calls.flat()).toEqual(expect.arrayContaining([['lamp'], 1]))
})

it('the page of the real-time guide votes, watches and streams through a gateway', async () => {
  const log = await serve()
  const { client } = await import('../../docs/snippets/realtime/page.js')
  onTestFinished(() => client.close())
  const { Tally } = await import('../../docs/snippets/realtime/tally.js')

  await expect.poll(() => log.mock.calls.flat()).toContainEqual(new Map([['pizza', 1]]))
  expect(log.mock.calls.flat().filter((line) => !(line instanceof Map))).toEqual([...'pizza', 5])
  expect(renderToString(createElement(Tally, { id: 'lunch', option: 'pizza' }))).toBe('Loading…')
})
