// The hooks of the guide to lists, in React and against a real server.
import { startTransition } from 'react'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import config, { Auction, payment } from '../../docs/snippets/lists/lists.js'
import { useBidding, useEndlessList } from '../../docs/snippets/lists/page.js'
import { createApp, type RunningApp } from '../../src/app/index.js'
import { type Client, connect } from '../../src/browser/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { upTo } from '../app/runtime/entities/fixtures.js'
import { renderHook } from './render-hook.js'

let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  const options = { name: 'auctions', modules: [{ Auction, payment }], http: '127.0.0.1:0', watchdogTimeout: 0 }
  app = await createApp(cluster.db, { ...options, ...config })
  await Promise.all(upTo(45).map((n) => app.entity(Auction, `acme:${n}`).open('lamp', n * 3_600_000)))
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

function renderForAnn<Result>(useHook: (client: Client<typeof config>) => Result): Result[] {
  const client = connect<typeof config>(app.url!, { WebSocket, token: () => 'acme:ann' })
  onTestFinished(() => client.close())
  return renderHook(() => useHook(client))
}

it('gives a component one array that grows by a page', async () => {
  const results = renderForAnn(useEndlessList)
  await expect.poll(() => results.at(-1)?.hasMore).toBe(true)
  await results.at(-1)!.loadMore()
  await results.at(-1)!.loadMore()
  await expect.poll(() => results.at(-1)!.hasMore).toBe(false)
  expect(new Set(results.map(({ rows }) => rows.length))).toEqual(new Set([0, 20, 40, 45]))
  expect(results.at(-1)!.rows.map(({ id }) => id)).toEqual(upTo(45).map((n) => `acme:${n}`))
})

it('never flips an optimistic row back', async () => {
  const results = renderForAnn(useBidding)
  await expect.poll(() => results.at(-1)?.rows.length).toBe(20)
  for (const price of upTo(10)) {
    await new Promise((resolve) => startTransition(() => results.at(-1)!.bidAction('acme:1', price).then(resolve)))
    // React drops the optimistic value in a task of its own.
    await new Promise((resolve) => setImmediate(() => setImmediate(resolve)))
  }
  const prices = results.flatMap(({ rows }) => rows[0]?.price ?? [])
  expect(prices.filter((price, at) => price !== prices[at - 1])).toEqual([0, ...upTo(10)])
})
