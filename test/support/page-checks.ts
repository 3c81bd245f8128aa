// What the browser tests do to the page of every template.
import { join } from 'node:path'
import type { BrowserContext, Locator, Page, WebSocketRoute } from 'playwright-core'
import { expect } from 'vitest'

export const SCREENS = [
  { screen: 'desktop', viewport: { width: 1_100, height: 900 } },
  { screen: 'phone', viewport: { width: 390, height: 740 } },
]

/** Clicks several times in one place, whatever appears there meanwhile. `between` runs before each further click. */
export async function multiClick(target: Locator, clicks: number, between?: () => Promise<unknown>): Promise<void> {
  const { mouse } = target.page()
  await target.click({ trial: true })
  await target.hover()
  for (let clickCount = 1; clickCount <= clicks; clickCount++) {
    if (clickCount > 1) await between?.()
    await mouse.down({ clickCount })
    await mouse.up({ clickCount })
  }
}

export const doubleClick = (target: Locator, between?: () => Promise<unknown>) => multiClick(target, 2, between)

/** Fails if the page scrolls sideways. With HOLDFAST_SCREENSHOTS set to a folder, it also takes a picture. */
export async function expectToFit(page: Page, name: string): Promise<void> {
  const { width } = page.viewportSize()!
  const folder = process.env.HOLDFAST_SCREENSHOTS
  if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}-${width}.png`), fullPage: true })
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width)
}

/** Opens two tabs as a new visitor, and holds their logins until both have loaded. Only one may get a new cookie. */
export async function expectOneSession(visitor: BrowserContext, url: string): Promise<void> {
  const { promise: haveLoaded, resolve } = Promise.withResolvers<void>()
  const cookies: (string | undefined)[] = []
  await visitor.route('**/login', async (route) => {
    const { cookie } = await route.request().allHeaders()
    await haveLoaded
    // The agent admits everybody under `holdfast dev`, so the cookie that counts is this one.
    const response = await route.fetch()
    await visitor.addCookies([{ name: 'answered', value: 'yes', url }])
    await route.fulfill({ response })
    cookies.push(cookie)
  })
  for (const page of [await visitor.newPage(), await visitor.newPage()]) await page.goto(url)
  resolve()
  await expect.poll(() => cookies).toEqual([undefined, expect.stringContaining('answered')])
}

/** A proxy whose server can go down. It then drops the page's sockets, and answers 502 to all but static files. */
export class Outage {
  #isDown = false
  readonly #sockets = new Set<WebSocketRoute>()

  /** Call it before the page is loaded. */
  static async of(page: Page): Promise<Outage> {
    const outage = new Outage()
    await page.route('**', (route) => {
      const fails = outage.#isDown && route.request().resourceType() === 'fetch'
      return fails ? route.fulfill({ status: 502, body: '<h1>Bad Gateway</h1>' }) : route.fallback()
    })
    await page.routeWebSocket(/./, (socket) => {
      if (outage.#isDown) void socket.close()
      else outage.#sockets.add(socket).add(socket.connectToServer())
    })
    return outage
  }

  async begin(): Promise<void> {
    this.#isDown = true
    await Promise.all([...this.#sockets].map((socket) => socket.close()))
    this.#sockets.clear()
  }

  end(): void {
    this.#isDown = false
  }
}
