// Only a real browser shows which cookies and headers a handshake has.
import type { Browser, BrowserContext } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { expose, type RunningApp } from '../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { CHROMIUM, launchChromium } from '../../support/chromium.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { Cart, openApp } from './fixtures.js'
import { authenticate } from './socket-suite.js'

const PAGE = `<script type="module">
  import { connect } from '/-/client.js'
  const client = connect(new URL(location).searchParams.get('server'))
  const result = await client.entity('cart', 'a').whoAmI().catch((error) => error.code)
  document.body.innerHTML = '<output>' + result + '</output>'
</script>`

describe.skipIf(CHROMIUM === undefined)('in Chromium, after a login', () => {
  const project = new ProjectFolder()
  let cluster: LocalCluster
  let sites: Record<'own' | 'allowed' | 'foreign', RunningApp>
  let browser: Browser
  let visitor: BrowserContext

  beforeAll(async () => {
    project.write('index.html', PAGE)
    cluster = await startLocalCluster({ nodes: 1 })
    // The sites differ only in their ports, so the browser sends its cookie from all of them.
    const site = { http: '127.0.0.1:0', assets: project.path }
    const allowed = await openApp(cluster, site)
    const own = await openApp(cluster, {
      ...site,
      entities: [Cart],
      expose: [expose(Cart, { commands: ['whoAmI'], authorize: 'everybody' })],
      cors: { origins: [allowed.url!], sockets: true },
      authenticate,
      fetch: () => new Response('welcome', { headers: { 'Set-Cookie': 'user=ann; HttpOnly' } }),
    })
    sites = { own, allowed, foreign: await openApp(cluster, site) }
    browser = await launchChromium()
    visitor = await browser.newContext()
    await (await visitor.newPage()).goto(`${own.url}/login`)
  })
  afterAll(async () => {
    await browser.close()
    for (const site of Object.values(sites)) await site.close()
    await cluster.stop()
    project.remove()
  })

  it.each([
    ['own', 'user=ann'],
    ['allowed', 'null'],
    ['foreign', 'PERMISSION_DENIED'],
  ] as const)('a page of the %s site gets %s', async (name, expected) => {
    const page = await visitor.newPage()
    await page.goto(`${sites[name].url}/?server=${sites.own.url}`)
    expect(await page.textContent('output')).toBe(expected)
  })
})
