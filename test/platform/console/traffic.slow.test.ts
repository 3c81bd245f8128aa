/** What somebody who has only an app's page can tell about its faults. */

import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium, type Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { createApp } from '../../../src/app/index.js'
import { realClock } from '../../../src/client/real-ports.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { type RunningConsole, startConsole } from '../../../src/platform/console/console.js'
import { bundleApp } from '../../../src/platform/deploy/bundle.js'
import { deploy } from '../../../src/platform/deploy/operations.js'
import { type RunnerService, startRunnerService } from '../../../src/platform/runner/node/service.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { upTo } from '../../app/runtime/entities/fixtures.js'
import { root } from '../../conventions/project.js'
import { mail, pay, refund, ship } from './troubled.js'

const LONG_WAIT = { timeout: 60_000 }
const executablePath = process.env.PATH?.split(delimiter)
  .map((folder) => join(folder, 'chromium'))
  .find(existsSync)

describe.skipIf(executablePath === undefined)('the page of an app (needs chromium)', () => {
  let cluster: LocalCluster
  let runner: RunnerService
  let running: RunningConsole
  let browser: Browser
  let page: Page
  const problems: string[] = []
  const open = (name: string) => createApp(cluster.db, { name, ...LONG_WAIT })
  const request = async (path: string, init?: RequestInit) =>
    (await fetch(`${runner.urls.get('shop')}/cart/${path}`, init)).text()
  const command = (path: string) =>
    request(path, { method: 'POST', headers: { 'content-type': 'application/json' }, body: '[]' })

  async function deployShop(): Promise<void> {
    const { db } = cluster
    const settings = { apps: null, listen: '127.0.0.1', insecure: false, memoryMb: 2_048, spares: 0, maxGraceMs: 1_000 }
    runner = await startRunnerService(db, { ...settings, http: new Map([['shop', 0]]), logger: silentLogger })
    const context = { db, clock: realClock, app: 'shop', timeoutMs: LONG_WAIT.timeout }
    const bundle = await bundleApp(join(root, 'test/platform/console/troubled.ts'))
    await deploy(context, { ...bundle, author: 'ann' }, { minHealthyTime: 0 })
  }

  async function causeTraffic(): Promise<void> {
    await using app = await open('shop')
    await command('acme/move')
    await command('ann/reprice')
    await app.start(refund, undefined, { id: 'r-1' })
    for (const n of upTo(6)) {
      await Promise.all([app.start(pay), app.start(ship), app.start(mail)])
      await Promise.all([
        command(`c-${n}/add`),
        command('ann/redeem'),
        request('ann/count', { headers: { 'x-token': 't' } }),
      ])
      await Promise.all(['acme', 'c-1', 'c-1', 'c-1'].map((id) => request(`${id}/invoice`)))
    }
  }

  beforeAll(async () => {
    cluster = await startLocalCluster({ nodes: 1 })
    running = await startConsole({ db: cluster.db, open }, '127.0.0.1:0')
    browser = await chromium.launch({ executablePath: executablePath!, args: ['--disable-gpu'], ...LONG_WAIT })
    page = await browser.newPage({ viewport: { width: 1_360, height: 700 }, deviceScaleFactor: 0.5 })
    page.on('pageerror', (error) => problems.push(error.message))
    await deployShop()
    await causeTraffic()
    await page.goto(`${running.url}/apps/shop`)
  }, 180_000)
  afterEach(() => expect(problems.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser?.close()
    running?.close()
    await runner?.close(0)
    await cluster.stop()
  })

  /** Polls the rows of a table without reloading the page. The cells of a row are joined by bars. */
  const rowsOf = (section: string) =>
    expect.poll(
      async () => (await page.locator(`#section-${section} tbody tr`).allInnerTexts()).join('\n').replaceAll('\t', '|'),
      { ...LONG_WAIT, interval: 500 },
    )

  it.each([
    ['a missing secret', /^authenticate TypeError at troubled.ts:\d+[^|]*\|hook\|[^|]+\|0\|0\|6 /m],
    [
      'a view that throws for one tenant',
      /^cart \/ invoice RangeError at troubled.ts:\d+[^|]*\|view\|[^|]+\|0\|0\|6 25%/m,
    ],
    ['a provider that is down', /^charge@1 ProviderError at troubled.ts:\d+[^|]*\|task\|[^|]+\|0\|0\|6 100%/m],
    ['a slow command', /^cart \/ reprice\|command\|[^|]+\|0\|0\|0\|(\d{3} ms|[\d.]+ s)$/m],
    ['rejections, which are not failures', /^cart \/ redeem\|command\|[^|]+\|6\|0\|0\|/m],
  ])('shows %s among the operations', async (_, row) => {
    await rowsOf('operations').toMatch(row)
  })

  it.each([
    ['a task without free slots', /^pack@1\|task\|4\|\d[^|]*s\|2 of 2 slots in use/m],
    ['a step that hangs', /^function refund@1\|.*\n+The step send receipt of refund\/r-1 has been running for \d/m],
    ['a stuck consumer', /^search\|consumer\|[1-9]\|about \d[^|]*\|commits of cart/m],
    ['a limit that is used up', /^mail-quota\|limit\|5\|\d[^|]*s/m],
  ])('shows %s among the queues', async (_, row) => {
    await rowsOf('queues').toMatch(row)
  })

  it('charts the requests, the failures and the latency, with the deploy', async () => {
    await vi.waitUntil(async () => (await page.locator('canvas').count()) === 3, LONG_WAIT)
    expect(await page.locator('#charts').innerText()).toMatch(/ok.*rejected.*failed.*hooks.*tasks.*views.*p95/s)
    const { marks } = JSON.parse((await page.locator('.plot').first().getAttribute('data-chart'))!)
    expect(marks).toMatchObject([{ label: 'release 1' }])
  })

  it('leads from a failing operation to its error, and to the tenant', async () => {
    await page.locator('#section-operations').getByRole('link', { name: 'RangeError' }).first().click()
    expect(await page.locator('.error-group:target').innerText()).toMatch(/no tax rate.*cart\/acme/s)
  })

  it('sorts the operations by a column', async () => {
    await Promise.all([page.waitForEvent('load'), page.getByRole('link', { name: 'Rejected', exact: true }).click()])
    await rowsOf('operations').toMatch(/^[^\n]*redeem/)
  })
})
