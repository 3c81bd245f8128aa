/** How an operator finds the errors of an app that is asleep, in a browser and with the CLI. */

import { existsSync, readFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium, type Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { createApp } from '../../../src/app/index.js'
import { readErrorGroups } from '../../../src/app/runtime/storage/error-groups.js'
import { connect } from '../../../src/client/index.js'
import { realClock } from '../../../src/client/real-ports.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { type RunningConsole, startConsole } from '../../../src/platform/console/console.js'
import { bundleApp } from '../../../src/platform/deploy/bundle.js'
import { deploy, updateEnv } from '../../../src/platform/deploy/operations.js'
import { encryptSecret, generateSecretsKey, SecretsKey } from '../../../src/platform/deploy/secrets.js'
import { readAppStatus } from '../../../src/platform/deploy/status.js'
import { type RunnerService, startRunnerService } from '../../../src/platform/runner/node/service.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { openApp } from '../../app/http/fixtures.js'
import { CliHarness } from '../../cli/harness.js'
import { root } from '../../conventions/project.js'
import { Cart, charge, order } from './faulty.js'

const LONG_WAIT = { timeout: 60_000 }
const SCREENSHOTS = process.env.HOLDFAST_SCREENSHOTS
const SOURCE = join(root, 'test/platform/console/faulty.ts')
const HOSTILE = '</code></pre><img src=x onerror=alert(1)><script>alert(2)</script>'
const executablePath = process.env.PATH?.split(delimiter)
  .map((folder) => join(folder, 'chromium'))
  .find(existsSync)

function placeOf(code: string): string {
  return `faulty.ts:${
    readFileSync(SOURCE, 'utf8')
      .split('\n')
      .findIndex((line) => line.includes(code)) + 1
  }`
}

describe.skipIf(executablePath === undefined)('the errors of an app (needs chromium)', () => {
  let cluster: LocalCluster
  let runner: RunnerService
  let running: RunningConsole
  let browser: Browser
  let page: Page
  const problems: string[] = []
  const open = (name: string) => createApp(cluster.db, { name, ...LONG_WAIT })

  async function deployShop(): Promise<void> {
    const { db } = cluster
    const secretsKey = new SecretsKey(generateSecretsKey(), 'the test key')
    const settings = { apps: null, listen: '127.0.0.1', insecure: false, memoryMb: 2_048, spares: 0, maxGraceMs: 1_000 }
    runner = await startRunnerService(db, {
      ...settings,
      secretsKey,
      http: new Map([['shop', 0]]),
      logger: silentLogger,
    })
    const context = { db, clock: realClock, app: 'shop', timeoutMs: LONG_WAIT.timeout }
    // Only the logs mask a secret that is this short.
    const secret = await encryptSecret(secretsKey.publicKey, { app: 'shop', name: 'PASSWORD' }, 'hunter2')
    await updateEnv(context, { PASSWORD: { secret } })
    await deploy(context, { ...(await bundleApp(SOURCE)), author: 'ann' }, { minHealthyTime: 0 })
  }

  async function causeErrors(): Promise<void> {
    await using app = await open('shop')
    const failing = [
      () => app.invoke(order, 'a lamp', { id: 'o-7' }),
      () => app.invoke(charge, undefined, { id: 'c-1' }),
      ...['a desk', 'a chair', 'sold out'].map((item) => () => app.entity(Cart, 'bob').add(item)),
    ]
    for (const fail of failing) await expect(fail()).rejects.toThrow()
    expect((await fetch(`${runner.urls.get('shop')}/prices`)).status).toBe(500)
  }

  beforeAll(async () => {
    cluster = await startLocalCluster({ nodes: 1 })
    await deployShop()
    await causeErrors()
    running = await startConsole({ db: cluster.db, open }, '127.0.0.1:0')
    browser = await chromium.launch({ executablePath: executablePath!, args: ['--disable-gpu'], ...LONG_WAIT })
    page = await browser.newPage({ viewport: { width: 1_360, height: 700 }, deviceScaleFactor: SCREENSHOTS ? 1 : 0.5 })
    page.on('pageerror', (error) => problems.push(error.message))
    const isAsleep = async () => {
      const { state, hosts } = await readAppStatus(cluster.db, 'shop', Date.now())
      return state === 'asleep' && hosts.length === 0
    }
    await vi.waitUntil(isAsleep, { ...LONG_WAIT, interval: 200 })
  }, 180_000)
  afterEach(() => expect(problems.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser?.close()
    running?.close()
    await runner?.close(0)
    await cluster.stop()
  })

  const text = (selector: string) => page.locator(selector).innerText()
  const group = (title: string) => page.locator('.error-group', { hasText: title })
  const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
  const holdfast = async (...args: string[]) => (await cli.run([...args, '--timeout', '1m'])).out

  it('names the operation, class and line of each fault, and does not wake the app', async () => {
    const wakeVersion = async () => (await cluster.db.getEntry(deployKeys.wake('shop')))?.version
    const before = await wakeVersion()
    await page.goto(`${running.url}/apps/shop`)
    expect(await page.locator('.error-group h3').allInnerTexts()).toEqual(
      expect.arrayContaining([
        `RangeError in the command add of cart at ${placeOf('new RangeError')}`,
        `ProviderError in the task charge@1 at ${placeOf('new ProviderError')}`,
        `SyntaxError in fetch at ${placeOf('JSON.parse')}`,
        `URIError in onStop at ${placeOf('new URIError')}`,
      ]),
    )
    expect(await group('RangeError in the command').innerText()).toMatch(
      /^3\n.*First .* in release 1 · Last .* in release 1/s,
    )
    expect(await text('#section-errors')).not.toContain('SOLD_OUT')
    expect(await wakeVersion()).toBe(before)
    if (SCREENSHOTS) await page.locator('#section-errors').screenshot({ path: join(SCREENSHOTS, 'errors.png') })
  })

  it('shows the error of a function once, although both its task and its run have failed', async () => {
    const stored = await readErrorGroups(cluster.db, 'shop')
    expect(stored.filter(({ name }) => name === 'ProviderError')).toHaveLength(2)
    expect(await group('ProviderError in').count()).toBe(1)
  })

  it('masks the secrets that the logs mask', async () => {
    expect(await group('ProviderError in the task').innerText()).toContain('the password [secret] is wrong')
  })

  it("shows the frames of the app's own code", async () => {
    await group('RangeError in the command').getByText('Stack trace').click()
    const stack = await group('RangeError in the command').locator('pre').innerText()
    expect(stack).toContain(placeOf("ctx.emit('added'"))
    expect(stack).not.toContain('machine')
  })

  it('links to a run that has met the error', async () => {
    await group('ProviderError in the task').getByRole('link').click()
    await page.waitForURL(/run\?id=c-1/)
    expect(await text('h1')).toBe('charge/c-1')
  })

  it('filters the logs by level and text', async () => {
    await page.goto(`${running.url}/apps/shop/logs`)
    await page.getByLabel('Level').selectOption('error')
    await page.getByLabel('Text').fill('A DESK')
    await Promise.all([page.waitForEvent('load'), page.getByRole('button', { name: 'Search' }).click()])
    expect(await page.locator('.logs tbody tr').allInnerTexts()).toEqual([
      expect.stringContaining('no price for a desk'),
    ])
    expect(await holdfast('logs', 'shop', '--level', 'error', '--search', 'A DESK')).toMatch(
      /^\S+ host-\d+ ERROR .*a desk.*\n( .*\n)+$/,
    )
  })

  it("has the lines of a run that is stuck on a reducer's error, and the frame that has thrown", async () => {
    const logs = await holdfast('logs', 'shop', '--run', 'order/o-7')
    expect(logs).toMatch(
      /INFO \[order\/o-7\] adding a lamp.*ERROR \[order\/o-7\] .*no price for a lamp.*WARN \[order\/o-7\] .* is stuck/s,
    )
    expect(logs).not.toContain('a desk')
    expect(await holdfast('workflow', 'describe', 'order/o-7')).toContain(placeOf('new RangeError'))
  })

  it('shows the errors of a self-managed host, and hostile text as text', async () => {
    const own = await openApp(cluster, { name: 'own', entities: [Cart] })
    await expect(own.entity(Cart, HOSTILE).add(HOSTILE)).rejects.toThrow()
    await own.close()
    await page.goto(`${running.url}/apps/own`)
    expect(await text('.error-group code')).toBe(`no price for ${HOSTILE}`)
    expect(await text('.error-group a')).toBe(`cart/${HOSTILE}`)
    expect(await page.locator('#content img, #content script').count()).toBe(0)
  })
})
