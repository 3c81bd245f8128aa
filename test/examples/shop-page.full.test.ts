// The shop as `npm start` runs it.
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { choosePorts } from '../../cli/dev/ports.js'
import { TEMPLATES } from '../../cli/new/templates.js'
import { CliProcess } from '../cli/cli-process.js'
import { root } from '../conventions/project.js'
import { CHROMIUM, launchChromium } from '../support/chromium.js'
import { doubleClick, expectToFit, multiClick, SCREENS } from '../support/page-checks.js'
import { ProjectFolder } from '../support/project-folder.js'

const WAIT = { timeout: 30_000 }

// Each test continues where the one before it ended.
describe.skipIf(CHROMIUM === undefined)("the shop's page (needs Chromium)", () => {
  let project: ProjectFolder
  let port: number
  let dev: CliProcess
  let browser: Browser
  let page: Page
  /** The requests of the page that change something. */
  let changes: string[]

  const button = (name: string) => page.getByRole('button', { name })
  const card = (name: string) => page.locator('#products li', { hasText: name })
  const textOf = (selector: string) => expect.poll(() => page.innerText(selector), WAIT)
  const post = (path: string, data: unknown) => page.request.post(`/api/${path}`, { data })

  async function start(): Promise<void> {
    const [, ...args] = TEMPLATES.shop.scripts.start.split(' ')
    const flags = ['--data-dir', join(project.path, 'data'), '--nodes', '1', '--port', '0', '--http', `shop=${port}`]
    dev = new CliProcess([...args, ...flags], { cwd: join(root, 'examples/shop') })
    expect((await dev.until(/release \d+ of shop is active|error: .*/))[0]).toBe('release 1 of shop is active')
  }

  beforeAll(async () => {
    project = new ProjectFolder()
    port = (await choosePorts({ nodes: 1, port: 0 }))[0]!.port
    browser = await launchChromium()
    await start()
  })
  afterAll(async () => {
    await browser?.close()
    await dev.stop('SIGINT')
    project.remove()
  })

  describe.each(SCREENS)('on a $screen', ({ screen, viewport }) => {
    beforeAll(async () => {
      await page?.close()
      page = await browser.newPage({ viewport, baseURL: `http://127.0.0.1:${port}` })
      page.setDefaultTimeout(WAIT.timeout)
      changes = []
      page.on('request', (request) => {
        if (request.method() !== 'GET') changes.push(request.url().split('/').at(-1)!)
      })
      await page.goto('/')
    })

    it('logs in, logs out and signs up once for each double click', async () => {
      await doubleClick(button('Log in'))
      await doubleClick(button('Log out'))
      await page.fill('#signup [name=name]', screen)
      await page.fill('#signup [name=email]', `${screen}@example.com`)
      await page.fill('#signup [name=password]', 'long enough')
      await expectToFit(page, 'shop-login')
      await doubleClick(button('Sign up'))
      await textOf('body').toContain(`${screen} · €100.00`)
      expect(changes).toEqual(['session', 'session', 'customers'])
    })

    it('counts every quick click', async () => {
      await multiClick(card('pencils').getByRole('button'), 5)
      await textOf('#pay').toBe('Check out · €32.50')
      await multiClick(button('Add one'), 5)
      await textOf('#pay').toBe('Check out · €65.00')
      await multiClick(button('Remove one'), 9)
      await textOf('#pay').toBe('Check out · €6.50')
    })

    it('removes only one product, although another moves under a double click', async () => {
      await card('mug').getByRole('button').click()
      await textOf('#pay').toBe('Check out · €24.50')
      await doubleClick(button('Remove one').first(), () => textOf('#pay').toBe('Check out · €18.00'))
    })

    it('orders, confirms and cancels once for each double click', async () => {
      changes = []
      await doubleClick(page.locator('#pay'))
      await textOf('#orders').toContain('ready')
      await expectToFit(page, 'shop')
      await doubleClick(button('Accept terms'))
      await textOf('#orders').toMatch(/€18.00\s+confirmed/)
      await card('notebook').getByRole('button').click()
      await page.click('#pay')
      await textOf('#orders').toContain('ready')
      await doubleClick(button('Cancel'))
      await textOf('#orders').toContain('The order was cancelled.')
      expect(changes).toEqual(['checkOut', 'confirm', 'add', 'checkOut', 'cancel'])
      expect(await page.textContent('#error')).toBe('')
    })
  })

  it('explains a refusal in words', async () => {
    await post('cart/phone/setQuantity', ['lamp', 99])
    await button('Add one').click()
    await textOf('#error').toBe('A cart can hold up to 99 of a product.')
    await post('cart/phone/setQuantity', ['lamp', 0])
    await card('mug').getByRole('button').click()
    await page.fill('#address', ' ')
    await page.click('#pay')
    await textOf('#error').toBe('Please check what you have entered.')
  })

  it('offers a product again once it has been restocked', async () => {
    const endpoint = /-e (127\.0\.0\.1:\d+)/.exec(dev.out)![1]!
    await new CliProcess(['entity', 'call', 'stock/lamp', 'reserve', '20', '-e', endpoint]).ended
    await card('lamp').locator('button:disabled').waitFor()
    await card('lamp').locator('button:enabled').waitFor()
  })

  it('says that the server is down, and has its data and its release after a restart', async () => {
    await dev.stop('SIGINT')
    await textOf('#offline').toContain('cannot be reached')
    await card('mug').getByRole('button').click()
    await textOf('#error').toContain('cannot be reached')
    await expectToFit(page, 'shop-down')
    await start()
    await page.locator('#offline').waitFor({ state: 'hidden' })
    await card('mug').getByRole('button').click()
    await textOf('#pay').toBe('Check out · €36.00')
    await textOf('#balance').toBe('phone · €82.00 credit')
  })
})
