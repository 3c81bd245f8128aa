import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { CliProcess } from '../cli/cli-process.js'
import { root } from '../conventions/project.js'
import { CHROMIUM, launchChromium } from '../support/chromium.js'
import { doubleClick, expectToFit, Outage, SCREENS } from '../support/page-checks.js'
import { ProjectFolder } from '../support/project-folder.js'

const LONG_WAIT = { timeout: 60_000 }
const PACKAGES = ['zod', 'standardwebhooks', 'request-filtering-agent', 'ipaddr.js']
const SCREENSHOTS = process.env.HOLDFAST_SCREENSHOTS

// This follows "Things to try" in the README. Each test continues where the one before it ended.
describe.skipIf(CHROMIUM === undefined)('the page of the template webhooks (needs Chromium)', () => {
  const pageErrors: Error[] = []
  let project: ProjectFolder
  let dev: CliProcess
  let browser: Browser
  let page: Page
  let url: string
  let outage: Outage

  const rowsWith = (...texts: string[]) =>
    texts.reduce((rows, hasText) => rows.filter({ hasText }), page.locator('#deliveries tr'))
  const expectRows = (count: number, ...texts: string[]) =>
    expect.poll(() => rowsWith(...texts).count(), LONG_WAIT).toBe(count)

  beforeAll(async () => {
    project = new ProjectFolder()
    const folder = join(project.path, 'webhooks')
    cpSync(join(root, 'examples/webhooks'), folder, { recursive: true, filter: (path) => !path.endsWith('.holdfast') })
    for (const name of PACKAGES)
      cpSync(join(root, 'node_modules', name), join(folder, 'node_modules', name), { recursive: true })
    dev = new CliProcess('dev app.ts --nodes 1 --port 0'.split(' '), { cwd: folder })
    browser = await launchChromium()
    page = await browser.newPage({ viewport: { width: 1_100, height: 1_100 } })
    page.setDefaultTimeout(LONG_WAIT.timeout)
    page.on('pageerror', (error) => pageErrors.push(error))
    url = (await dev.until(/webhooks serves HTTP at (\S+)/))[1]!
    await dev.until(/release 1 of webhooks is active/)
    outage = await Outage.of(page)
    await page.goto(url)
  })
  afterAll(async () => {
    await browser?.close()
    await dev.stop('SIGINT')
    project.remove()
  })

  it('delivers to a healthy endpoint, while those that are down, gone or internal get nothing', async () => {
    const tries = ['200', '503', '410'].map((status) => new URL(`/try/${status}`, url).href)
    // Under `holdfast dev`, the only internal addresses that are allowed are 127.0.0.1 and ::1.
    const internal = createServer((_, response) => response.end()).listen(0, '127.0.0.2')
    onTestFinished(() => void internal.close())
    await once(internal, 'listening')
    for (const endpoint of [...tries, `http://127.0.0.2:${(internal.address() as AddressInfo).port}/`]) {
      await page.fill('#url', endpoint)
      await page.getByText('Add endpoint').click()
      await page.locator('#endpoints').getByText(endpoint).waitFor()
    }
    await page.click('#publish')
    await expectRows(5, '/try/200', 'completed')
    await expectRows(1, '/try/503', 'order.placed', 'answered 503', 'Retry now')
    await expectRows(4, '/try/503', 'queued')
    await expectRows(5, '/try/410', 'failed')
    await expectRows(4, '/try/410', 'the endpoint is disabled')
    await expectRows(1, '127.0.0.2', 'no public address')
    if (SCREENSHOTS) await page.screenshot({ path: join(SCREENSHOTS, 'webhooks.png') })
  })

  it('replays a failed delivery', async () => {
    const log = async () =>
      (await fetch(new URL('/deliveries?failed', url))).json() as Promise<{ deliveries: object[] }>
    const clickedMs = Date.now()
    await page.getByRole('button', { name: 'Enable' }).click()
    await page.getByText('(disabled)').waitFor({ state: 'hidden' })
    await rowsWith('/try/410', 'order.paid').getByText('Replay').click()
    const replayed = { type: 'order.paid', failures: 2, attemptedAt: expect.toSatisfy((ms: number) => ms >= clickedMs) }
    await expect.poll(async () => (await log()).deliveries[0], LONG_WAIT).toMatchObject(replayed)
  })

  it('fails the queue of an endpoint that has been removed', async () => {
    await page.locator('#endpoints tr', { hasText: '/try/503' }).getByText('Remove').click()
    // The first delivery notices that at its next attempt, which comes within a minute.
    await expectRows(5, 'the endpoint has been removed', 'failed')
    expect(pageErrors).toEqual([])
  })

  describe.each(SCREENS)('on a $screen', ({ screen, viewport }) => {
    const button = (name: string) => page.getByRole('button', { name })
    const endpoints = () => expect.poll(() => page.locator('#endpoints tr').count(), LONG_WAIT)
    beforeAll(() => page.setViewportSize(viewport))

    it('signs in with a double click, which reaches nothing behind the form', async () => {
      const visitor = await browser.newPage({ viewport })
      onTestFinished(() => visitor.close())
      const methods = new Set<string>()
      // Under `holdfast dev`, the service itself asks for no key.
      await visitor.route(/\/(deliveries|account)/, (route) => {
        methods.add(route.request().method())
        return route.request().headers().authorization === 'Bearer key'
          ? route.fallback()
          : route.fulfill({ status: 401 })
      })
      await visitor.goto(url)
      await visitor.fill('#key', 'key')
      await expectToFit(visitor, 'webhooks-login')
      await doubleClick(visitor.getByText('Sign in'), () => visitor.getByText('Remove').first().hover())
      await visitor.waitForResponse(/deliveries/)
      expect([...methods]).toEqual(['GET'])
      expect(await visitor.textContent('#error')).toBe('')
    })

    it('acts once for each double click', async () => {
      const posts: string[] = []
      page.on('request', (request) => request.method() === 'POST' && posts.push(request.url().split('/').at(-1)!))
      const before = await page.locator('#endpoints tr').count()
      await page.fill('#url', new URL(`/try/200?${screen}`, url).href)
      await doubleClick(button('Add endpoint'))
      await endpoints().toBe(before + 1)
      await doubleClick(button('Enable'))
      await page.getByText('(disabled)').waitFor({ state: 'hidden' })
      await doubleClick(page.locator('#publish'))
      await expectRows(1, `?${screen}`, 'order.arrived', 'completed')
      await expectToFit(page, 'webhooks')
      await page.check('#failed')
      await expectRows(0, 'completed')
      const replayed = page.waitForResponse(/replay/)
      await doubleClick(button('Replay').first())
      await replayed
      await page.uncheck('#failed')
      await doubleClick(page.locator('#endpoints tr', { hasText: '/try/200' }).getByText('Remove').first(), () =>
        endpoints().toBe(before),
      )
      await page.waitForResponse(/deliveries/)
      expect(posts).toEqual(['addEndpoint', 'addEndpoint', ...Array(5).fill('publish'), 'replay', 'removeEndpoint'])
      expect(await page.textContent('#error')).toBe('')
    })
  })

  it('pages through the log', async () => {
    await page.click('#older')
    await page.locator('#newer:enabled').waitFor()
    await expectRows(0, '?phone', 'order.arrived')
    await page.click('#newer')
    await expectRows(1, '?phone', 'order.arrived')
  })

  it('explains a refusal and an outage in words', async () => {
    await page.fill('#url', 'ftp://127.0.0.1/')
    await page.getByText('Add endpoint').click()
    await page.getByText('A URL must begin with').waitFor()
    await outage.begin()
    await page.locator('#offline').waitFor()
    outage.end()
    await page.locator('#offline').waitFor({ state: 'hidden' })
  })

  it('answers 404 for a delivery that does not exist', async () => {
    const { status } = await fetch(new URL('/deliveries/msg_1/replay', url), { method: 'POST' })
    expect(status).toBe(404)
  })
})
