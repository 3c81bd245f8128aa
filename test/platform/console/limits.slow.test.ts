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

it('the page of a run that waits for a limit links to the stuck run that holds it', async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  onTestFinished(() => cluster.stop())
  const app = await openApp(cluster, { name: 'shop', modules: [refused] })
  onTestFinished(() => app.close())
  const running = await startConsole({ db: cluster.db, open: (name) => createApp(cluster.db, { name }) }, '127.0.0.1:0')
  onTestFinished(() => running.close())

  for (const id of ['first', 'second']) await app.start(refused, undefined, { id })
  const page = async () => (await fetch(new URL('/workflows/shop/refused/run?id=second', running.url))).text()
  await expect.poll(page, WAIT).toMatch(/It is held by <a [^>]*id=first[^>]*>refused\/first<\/a>, which is stuck/)
})
