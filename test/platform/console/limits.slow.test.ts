import { expect, it, onTestFinished } from 'vitest'
import { createApp, limit, workflow } from '../../../src/app/index.js'
import { startConsole } from '../../../src/platform/console/console.js'
import { startLocalCluster } from '../../../src/testing/index.js'
import { openApp } from '../../app/http/fixtures.js'
import { WAIT } from '../../support/wait.js'

const inOrder = limit('in-order', { concurrency: 1, ordered: true })
const refused = workflow('refused', { shards: 1, limit: inOrder }, (ctx) =>
  ctx.step('send', { maxAttempts: 1 }, () => Promise.reject(new Error('no'))),
)

const [a, b] = [limit('a', { concurrency: 1 }), limit('b', { concurrency: 1 })]
const holder = workflow('holder', { shards: 1, limit: b }, (ctx) => ctx.waitForSignal('go'))
const both = workflow('both', { shards: 1 }, (ctx) => ctx.step('render', { limit: [a, b] }, () => {}))

async function openConsole() {
  const cluster = await startLocalCluster({ nodes: 1 })
  onTestFinished(() => cluster.stop())
  const app = await openApp(cluster, { name: 'shop', modules: [refused, holder, both] })
  onTestFinished(() => app.close())
  const running = await startConsole({ db: cluster.db, open: (name) => createApp(cluster.db, { name }) }, '127.0.0.1:0')
  onTestFinished(() => running.close())
  const read = async (path: string) => (await fetch(new URL(path, running.url))).text()
  return { app, read }
}

it('the page of a run that waits for a limit links to the stuck run that holds it', async () => {
  const { app, read } = await openConsole()
  for (const id of ['first', 'second']) await app.start(refused, undefined, { id })
  const page = () => read('/workflows/shop/refused/run?id=second')
  await expect.poll(page, WAIT).toMatch(/It is held by <a [^>]*id=first[^>]*>refused\/first<\/a>, which is stuck/)
})

it('the page of a run says which permit its waiting step holds meanwhile', async () => {
  const { app, read } = await openConsole()
  const holding = await app.start(holder)
  await expect.poll(async () => (await holding.describe()).steps.map(({ name }) => name), WAIT).toContain('go')
  await app.start(both, undefined, { id: 'one' })
  const page = () => read('/workflows/shop/both/run?id=one')
  await expect.poll(page, WAIT).toContain('waiting for the limit <b>b</b>, and holding a permit of a.')
})
