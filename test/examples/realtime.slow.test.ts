import { createElement } from 'react'
import { renderToString } from 'react-dom/server'
import { expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import config, { Poll, spell } from '../../docs/snippets/realtime/app.js'
import { startLocalCluster } from '../../src/testing/index.js'
import { openApp } from '../app/http/fixtures.js'

it('the page of the real-time guide votes, watches and streams through a gateway', async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  onTestFinished(() => cluster.stop())
  const app = await openApp(cluster, { modules: [Poll, spell], expose: config.expose, http: '127.0.0.1:0' })
  onTestFinished(() => app.close())
  vi.stubGlobal('WebSocket', WebSocket)
  vi.stubGlobal('location', { href: `${app.url}/index.html` })
  onTestFinished(() => void vi.unstubAllGlobals())
  const log = vi.spyOn(console, 'log').mockImplementation(() => {})

  const { client } = await import('../../docs/snippets/realtime/page.js')
  onTestFinished(() => client.close())
  const { Tally } = await import('../../docs/snippets/realtime/tally.js')

  await expect.poll(() => log.mock.calls.flat()).toContainEqual(new Map([['pizza', 1]]))
  expect(log.mock.calls.flat().filter((line) => !(line instanceof Map))).toEqual([...'pizza', 5])
  expect(renderToString(createElement(Tally, { id: 'lunch', option: 'pizza' }))).toBe('Loading…')
})
