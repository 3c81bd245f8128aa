/** What an operator sees in a browser while a queue is blocked, and during an upgrade. */
import type { Browser, Locator, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { type App, createApp, limit, workflow } from '../../../src/app/index.js'
import { type HostRow, keys } from '../../../src/app/model/entity/rows.js'
import { APP_FORMAT, LIBRARY_VERSION } from '../../../src/common/base/library.js'
import { type RunningConsole, startConsole } from '../../../src/platform/console/console.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { openApp } from '../../app/http/fixtures.js'
import { CHROMIUM, launchChromium } from '../../support/chromium.js'

const WIDTHS = { phone: 390, desktop: 1_360 }
const WAITERS = 300

const perEndpoint = limit('per-endpoint', { concurrency: 1, perKey: true, ordered: true })
const deliver = workflow('deliver', { shards: 1, limit: perEndpoint.key('hooks.example.com') }, (ctx) =>
  ctx.step('post', { maxAttempts: 100, backoff: { initial: '1h', max: '1h' } }, () => {
    throw new Error('the endpoint answered <b>503</b>')
  }),
)

describe.skipIf(CHROMIUM === undefined)('the console (needs chromium)', () => {
  let cluster: LocalCluster
  let running: RunningConsole
  let browser: Browser
  let page: Page
  const hosts: App[] = []
  const pageErrors: string[] = []

  beforeAll(async () => {
    cluster = await startLocalCluster({ nodes: 1 })
    running = await startConsole({ db: cluster.db, open: (name) => createApp(cluster.db, { name }) }, '127.0.0.1:0')
    browser = await launchChromium('--disable-gpu')
    page = await browser.newPage()
    page.on('pageerror', (error) => pageErrors.push(error.message))
  })
  afterEach(() => expect(pageErrors.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser?.close()
    running?.close()
    await Promise.all(hosts.map((host) => host.close()))
    await cluster.stop()
  })

  async function startHost(name: string): Promise<App> {
    const host = await openApp(cluster, { name, modules: [deliver] })
    hosts.push(host)
    return host
  }

  /** Loads a page until it shows the element. */
  async function visit(path: string, element: Locator): Promise<void> {
    const load = () => page.goto(running.url + path).then(() => element.count())
    await expect.poll(load).toBe(1)
  }

  async function expectReadable(element: Locator): Promise<void> {
    for (const [device, width] of Object.entries(WIDTHS)) {
      await page.setViewportSize({ width, height: 800 })
      const box = (await element.boundingBox())!
      expect(box.x + box.width, `its right edge on a ${device}`).toBeLessThanOrEqual(width)
      const clipped = await element.evaluate(
        (each) => Reflect.get(each, 'scrollWidth') - Reflect.get(each, 'clientWidth'),
      )
      expect(clipped, `its hidden pixels on a ${device}`).toBe(0)
    }
  }

  describe('with a blocked queue', () => {
    const item = () => page.locator('.attention .item', { hasText: 'behind' })

    beforeAll(async () => {
      const app = await startHost('hooks')
      await app.start(deliver, undefined, { id: 'first' })
      await Promise.all(Array.from({ length: WAITERS }, () => app.start(deliver)))
    })

    it.each([
      ['overview', '/'],
      ['app', '/apps/hooks'],
    ])('names the holder, its error and the limit on the %s page', async (_, path) => {
      await visit(path, item().filter({ hasText: `${WAITERS} waiters` }))
      await expectReadable(item())
      expect(await item().locator('.cause').innerText()).toBe(
        'first: the last attempt of the step post failed: Error: the endpoint answered <b>503</b>; ' +
          `this run holds the limit per-endpoint/hooks.example.com, which has ${WAITERS} waiters`,
      )
    })

    it('leads to the run that holds the limit, where it can be retried', async () => {
      await visit('/', item())
      await item().locator('.button').click()
      await page.waitForURL(/run\?id=first/)
      expect(await page.locator('h1').innerText()).toBe('deliver/first')
      expect(await page.getByRole('button', { name: 'Retry post' }).count()).toBe(1)
    })
  })

  describe('during an upgrade', () => {
    const note = () => page.locator('.note', { hasText: 'upgrade' })

    async function setVersionOfHosts(app: string, libraryVersion: string): Promise<void> {
      for await (const { key, value } of cluster.db.scan<HostRow>({ prefix: keys.hosts(app) }))
        await cluster.db.put(key, { ...value, libraryVersion })
    }

    beforeAll(async () => {
      for (const app of ['blog', 'shop']) {
        await cluster.db.put(keys.format(app), APP_FORMAT - 1)
        await startHost(app)
      }
    })

    it.each([
      ['overview', '/'],
      ['app', '/apps/shop'],
    ])('does not advise to finalize on the %s page while a host has the earlier version', async (_, path) => {
      await setVersionOfHosts('shop', '0.7.0')
      await visit(path, note())
      await expectReadable(note())
      expect(await note().innerText()).toContain(`are running: 0.7.0, ${LIBRARY_VERSION}`)
      expect(await note().locator('code').count()).toBe(0)
    })

    it.each([
      ['overview', '/', ['blog', 'shop']],
      ['app', '/apps/shop', ['shop']],
    ])('lists all commands that finalize it on the %s page', async (_, path, apps) => {
      await setVersionOfHosts('shop', LIBRARY_VERSION)
      await visit(path, note().filter({ hasText: 'not finalized' }))
      await expectReadable(note())
      expect(await note().locator('li').allInnerTexts()).toEqual([
        'holdfast node finalize-upgrade',
        ...apps.map((app) => `holdfast app finalize-upgrade ${app}`),
      ])
    })
  })
})
