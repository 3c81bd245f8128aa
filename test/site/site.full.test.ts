import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { root } from '../conventions/project.js'
import { CHROMIUM, launchChromium } from '../support/chromium.js'

const BUILD_TIMEOUT_MS = 900_000

/** Resolves to the address that the command prints once it has built the site. */
async function servedUrl(command: ChildProcess): Promise<string> {
  for await (const line of createInterface({ input: command.stdout! })) {
    const url = /^Serving it at (\S+)/.exec(line)?.[1]
    if (url !== undefined) return url
  }
  throw new Error('the site was not built; its errors are above')
}

// The site's generator is installed from the npm registry.
describe.skipIf(CHROMIUM === undefined)('the documentation site, under a base path and at phone width', () => {
  let command: ChildProcess
  let exited: Promise<unknown>
  let site: string
  let browser: Browser
  let page: Page
  let problems: string[]

  beforeAll(async () => {
    // `npm run docs` would also bundle the command line tool again, while other tests are starting it.
    const { install } = await import(pathToFileURL(join(root, 'tools/lib/install.mjs')).href)
    await install(join(root, 'site'))
    const args = ['site/build.mjs', '--base', '/holdfast/', '--serve', '--port', '0']
    command = spawn(process.execPath, args, { cwd: root, stdio: ['ignore', 'pipe', 'inherit'] })
    exited = once(command, 'exit')
    site = await servedUrl(command)
    browser = await launchChromium()
  }, BUILD_TIMEOUT_MS)

  afterAll(async () => {
    await browser?.close()
    command.kill()
    await exited
  })

  beforeEach(async () => {
    problems = []
    page = await browser.newPage({ viewport: { width: 390, height: 844 } })
    page.on('pageerror', (error) => problems.push(error.message))
    page.on('request', (request) => {
      if (!request.url().startsWith(site)) problems.push(`requested ${request.url()}`)
    })
    page.on('response', (response) => {
      if (response.status() >= 400) problems.push(`${response.status()} for ${response.url()}`)
    })
  })

  afterEach(async () => {
    await page.close()
    expect(problems).toEqual([])
  })

  /** Opens a page, and waits until Vue has made it interactive. */
  async function open(path: string): Promise<void> {
    await page.goto(site + path)
    await page.waitForFunction('document.querySelector("#app").__vue_app__ !== undefined')
  }

  /** Returns the paths of the results, best first. */
  async function search(query: string): Promise<string[]> {
    await open('')
    await page.getByRole('button', { name: 'Search' }).click()
    await page.locator('#localsearch-input').fill(query)
    const results = page.locator('a.result')
    await results.first().waitFor()
    const links = await Promise.all((await results.all()).map((result) => result.getAttribute('href')))
    return links.map((link) => link!.replace('/holdfast/', ''))
  }

  it.each([
    '',
    'overview.html',
    'guides/store.html',
    'reference/cli.html',
    'reference/api/holdfast/interfaces/Holdfast.html',
    'examples/cards/',
    'deploy/compose-yaml.html',
  ])('shows /%s without scrolling sideways', async (path) => {
    await open(path)
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390)
  })

  it.each([
    ['transaction', /^guides\//],
    ['getMany', /^reference\/api\/.*#getmany$/],
    ['OUTCOME_UNKNOWN', /^reference\/errors\.html/],
  ])('finds %s first in %s', async (query, expected) => {
    const [first] = await search(query)
    expect(first).toMatch(expected)
  })

  it('leaves decision records out of the search results', async () => {
    const results = await search('quiescence')
    expect(results.filter((path) => /decisions\/\d/.test(path))).toEqual([])
  })

  it("leads from an example's README to its source", async () => {
    await open('examples/shop/')
    await page.getByRole('link', { name: 'checkout.ts' }).first().click()
    await page.waitForURL(`${site}examples/shop/checkout-ts.html`)
    await page.getByRole('heading', { name: 'checkout.ts' }).waitFor()
    expect(await page.locator('main pre').innerText()).toContain("from 'holdfast/app'")
  })

  it('serves every page that llms.txt lists', async () => {
    const index = await (await fetch(`${site}llms.txt`)).text()
    const paths = [...index.matchAll(/\]\((.+?)\)/g)].map(([, path]) => path!)
    expect(paths).toEqual(expect.arrayContaining(['/holdfast/llms-full.txt', '/holdfast/guides/store.md']))
    for (const path of paths) {
      const response = await fetch(new URL(path, site))
      expect(response.status, path).toBe(200)
      expect(await response.text(), path).toMatch(/^# /m)
    }
  })
})
