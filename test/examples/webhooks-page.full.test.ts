import { cpSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { CliProcess } from '../cli/cli-process.js'
import { root } from '../conventions/project.js'
import { CHROMIUM, launchChromium } from '../support/chromium.js'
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
    await page.goto(url)
  })
  afterAll(async () => {
    await browser?.close()
    await dev.stop('SIGINT')
    project.remove()
  })

  it('delivers to a healthy endpoint, while those that are down, gone or internal get nothing', async () => {
    const tries = ['200', '503', '410'].map((status) => new URL(`/try/${status}`, url).href)
    for (const endpoint of [...tries, 'http://169.254.169.254/']) {
      await page.fill('#url', endpoint)
      await page.getByText('Add endpoint').click()
      await page.locator('#endpoints').getByText(endpoint).waitFor()
    }
    await page.click('#publish')
    await expectRows(5, '/try/200', 'completed')
    await expectRows(1, '/try/503', 'order.placed', 'answered 503', 'Retry now')
    await expectRows(4, '/try/503', 'queued')
    await expectRows(5, '/try/410', 'failed')
    await expectRows(1, '169.254', 'no public address')
    if (SCREENSHOTS) await page.screenshot({ path: join(SCREENSHOTS, 'webhooks.png') })
  })

  it('replays a failed delivery', async () => {
    const log = async () =>
      (await fetch(new URL('/deliveries?failed', url))).json() as Promise<{ deliveries: object[] }>
    const clickedMs = Date.now()
    await rowsWith('/try/410', 'order.paid').getByText('Replay').click()
    const replayed = { type: 'order.paid', startedAt: expect.toSatisfy((ms: number) => ms >= clickedMs) }
    await expect.poll(async () => (await log()).deliveries[0], LONG_WAIT).toMatchObject(replayed)
  })

  it('fails the queue of an endpoint that has been removed', async () => {
    await page.locator('#endpoints tr', { hasText: '/try/503' }).getByText('Remove').click()
    // The first delivery notices that at its next attempt, which comes within a minute.
    await expectRows(5, 'the endpoint has been removed', 'failed')
    expect(pageErrors).toEqual([])
  })

  it('answers 404 for a delivery that does not exist', async () => {
    const { status } = await fetch(new URL('/deliveries/msg_1/replay', url), { method: 'POST' })
    expect(status).toBe(404)
  })
})
