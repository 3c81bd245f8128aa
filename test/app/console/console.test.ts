import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium, type Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Counter } from '../../../examples/entities/counter.js'
import * as sellers from '../../../examples/workflows/sellers.js'
import { totals } from '../../../examples/workflows/totals.js'
import { type RunningConsole, startConsole } from '../../../src/app/console/console.js'
import { type App, consumer, createApp } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'
import { toLeveledLogger } from '../../../src/common/base/logger.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { CliHarness } from '../../cli/harness.js'
import { errorOf, List, take, upTo } from '../host/fixtures.js'
import * as orders from './checkout.js'

const LONG_WAIT = { timeout: 120_000 }
const executablePath = process.env.PATH?.split(delimiter)
  .map((folder) => join(folder, 'chromium'))
  .find(existsSync)
const picky = consumer('picky', { source: Counter, partitions: 1, maxAttempts: 1 }, (batch) => {
  if (batch.some(({ id }) => id.startsWith('odd'))) throw new Error('not this one')
})

let cluster: LocalCluster
let shop: App
let running: RunningConsole
const ports = () => ({
  db: cluster.db,
  open: (name: string) => createApp(cluster.db, { name, timeout: LONG_WAIT.timeout }),
})
beforeAll(async () => {
  cluster = await startLocalCluster()
  const settings = { timeout: LONG_WAIT.timeout, watchdogTimeout: 0, logger: toLeveledLogger(silentLogger) }
  shop = await createApp(cluster.db, {
    name: 'shop',
    modules: [sellers, orders, Counter, totals, picky, List],
    ...settings,
  })
  running = await startConsole(ports(), '127.0.0.1:0')
})
afterAll(async () => {
  running.close()
  await shop.close()
  await cluster.stop()
})

/** Starts and approves a seller verification. A name that contains a space makes the run stuck. */
async function verify(id: string, name: string): Promise<void> {
  const run = await shop.start(sellers.verifySeller, name, { id })
  await Promise.all([run.signal('verdict', { ok: true }), errorOf(run.result())])
}

const deadLetters = async () => (await shop.consumer(picky).status()).deadLetters.length

describe.skipIf(executablePath === undefined)('the console in a browser (needs chromium)', () => {
  let browser: Browser
  let page: Page
  beforeAll(async () => {
    browser = await chromium.launch({ executablePath: executablePath!, ...LONG_WAIT })
    page = await browser.newPage({ viewport: { width: 1_100, height: 400 }, deviceScaleFactor: 2 })
    page.setDefaultTimeout(LONG_WAIT.timeout)
    await page.goto(running.url)
  })
  afterAll(() => browser.close())

  const text = (selector = 'main') => page.locator(selector).innerText()
  const click = (role: 'link' | 'button', name: string) =>
    Promise.all([page.waitForEvent('load'), page.getByRole(role, { name }).first().click()])
  const follow = async (...names: string[]) => {
    for (const name of names) await click('link', name)
  }
  const submit = (field: string, value: string, button: string) =>
    page
      .getByLabel(field)
      .fill(value)
      .then(() => click('button', button))
  const screenshot = async (name: string, options: Parameters<Page['screenshot']>[0] = {}) => {
    const folder = process.env.HOLDFAST_SCREENSHOTS
    if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true, ...options })
  }

  it('shows nodes, ranges and hosts', async () => {
    expect(await text()).toMatch(/nodes are up.*the meta range/s)
    await follow('hosts')
    expect(await text()).toMatch(new RegExp(`${shop.host}.*verify-seller.*notify@1: 0 of 10`, 's'))
  })

  it('refreshes the placement page automatically, and explains a range', async () => {
    await follow('placement')
    await screenshot('placement')
    await cluster.db.cluster.configure({ deadAfter: 777_000 }, { timeout: LONG_WAIT.timeout })
    await page.getByText('dead after 777 s').waitFor()
    // Navigate by URL, because a click could race with the automatic refresh.
    await expect
      .poll(() => page.goto(`${running.url}/ranges/2`).then(() => text()), LONG_WAIT)
      .toMatch(/range 2: .*voters/)
  })

  it('finds a stuck run, shows why, and repairs it', async () => {
    await Promise.all([
      verify('s-1', 'ann'),
      verify('s-2', 'bob'),
      verify('s-3', 'van dam'),
      shop.start(sellers.verifySeller, 'eve', { id: 's-4' }),
    ])
    const run = shop.getRun(sellers.verifySeller, 's-3')
    await follow('workflows', 'verify-seller')
    await screenshot('runs')
    await page.getByLabel('Status').selectOption('stuck')
    await click('button', 'Search')
    expect((await text()).match(/\bs-\d/g)).toEqual(['s-3'])
    await click('button', 'Retry the failed tasks of all stuck runs (1)')
    expect(await text('[role=status]')).toBe('Runs retried: 1.')
    await errorOf(run.result())
    await page.reload()
    await follow('s-3')
    await screenshot('run')
    expect(await page.locator('[data-node=notify] rect').getAttribute('stroke')).toBe('#cf222e')
    expect(await text('[role=alert]')).toMatch(/^notify: .*invalid email address/)
    expect(await page.locator('details', { hasText: 'Stack trace' }).first().textContent()).toMatch(
      /invalid email address.*\n +at /,
    )
    await submit('New value of fetch-seller', '{oops', 'Override fetch-seller and retry notify')
    expect(await text()).toMatch(/data is "{oops"; expected JSON/)
    await submit('New value of fetch-seller', '{"name":"v","email":"v@x"}', 'Override fetch-seller')
    expect(await run.result()).toMatch(/^to v@x/)
    await submit('Data of clause', '"no fees"', 'Replay from make-contract')
    await run.result()
    await page.reload()
    expect(await text()).toMatch(/^verify-seller\/s-3\s+completed.*Result: .*no fees.*overridden.*replayed/s)
    expect((await run.history()).filter(({ type }) => type === 'replayed')).toHaveLength(1)
  })

  it('draws every step of a run with its status', async () => {
    const run = await shop.start(
      orders.checkout,
      { customer: 'ann', items: ['kettle', 'teapot'] },
      { id: 'order-1042' },
    )
    await run.signal('approval', { by: 'bob' })
    await follow('workflows', 'checkout', run.id)
    await expect
      .poll(() => page.reload().then(() => text('.graph')), LONG_WAIT)
      .toMatch(/gift-wrap\s+skipped.*send-invoice\s+retrying\s+pack-parcel\s+running\s+ship\s+pending/s)
    const { y } = (await page.getByRole('heading', { name: 'Actions' }).boundingBox())!
    await screenshot('workflow-graph', { clip: { x: 0, y: 0, width: page.viewportSize()!.width, height: y - 4 } })
    await run.terminate()
  })

  it('terminates a run, shows a late signal as rejected, and escapes markup in data', async () => {
    const id = '"><b id=x>&/?#'
    const run = await shop.start(sellers.verifySeller, id, { id })
    await follow('workflows', 'verify-seller', id)
    await page.getByLabel("This can't be undone").check()
    await click('button', 'Terminate run')
    await errorOf(run.signal('verdict', id))
    await page.reload()
    expect([await text('#status'), await page.locator('#x').count()]).toEqual(['terminated', 0])
    expect(await text()).toMatch(/rejected\s+signal: FINISHED/)
  })

  it('shows an entity at any revision', async () => {
    for (const amount of [5, 10, 20]) await shop.entity(Counter, 'visits').as('ann').add(amount)
    await follow('entities', 'counter', 'visits')
    expect(await text('#state')).toBe('{"count":35}')
    await follow('Previous')
    expect(await text('#state')).toBe('{"count":15}')
    await screenshot('entity')
    await expect.poll(() => shop.entity(Counter, 'all').query('count'), LONG_WAIT).toBe(35)
  })

  it('deletes an entity', async () => {
    await shop.entity(Counter, 'obsolete').add(2)
    await follow('entities', 'counter', 'obsolete')
    await page.getByLabel("This can't be undone").check()
    await click('button', 'Delete entity')
    expect(await text()).toMatch(/This entity was deleted.*operator\s+entity deleted/s)
    expect(await shop.entity(Counter, 'obsolete').query('count')).toBe(0)
  })

  it('skips a dead letter', async () => {
    await shop.entity(Counter, 'odd').add(1)
    await expect.poll(deadLetters, LONG_WAIT).toBe(1)
    await follow('consumers')
    expect(await text()).toMatch(/counter\/odd\s+Error: not this one/)
    await page.getByLabel("This can't be undone").check()
    await click('button', 'Skip revision 1')
    await expect.poll(deadLetters, LONG_WAIT).toBe(0)
  })

  it('pages through data', async () => {
    await cluster.db.batch([
      ...upTo(52).map((n) => ({ put: ['user', n], value: `u${n}` })),
      { put: ['v'], value: 'u0' },
    ])
    await follow('data')
    await submit('Key prefix', '["user"]', 'Show')
    await follow('More keys')
    expect((await text()).match(/u\d+/g)).toEqual(['u51', 'u52'])
  })
})

it('the console accepts only loopback addresses and its own origin, and rejects invalid requests', async () => {
  const status = async (path: string, init = {}) => (await fetch(running.url + path, init)).status
  const run = '/workflows/shop/verify-seller/run?id=nobody'
  expect(await errorOf(startConsole(ports(), '0.0.0.0:0'))).toMatch(/^PERMISSION_DENIED/)
  expect(await status(`${run}&action=terminate`, { method: 'POST', headers: { origin: 'http://example.com' } })).toBe(
    403,
  )
  const paths = [run, '/nowhere', '/workflows/shop/verify-seller/run', '/data?prefix=[', '/data?prefix=[]']
  expect(await Promise.all(paths.map((path) => status(path)))).toEqual([404, 404, 400, 400, 200])
})

it('the Data page lists string and tuple keys across pages, without the internal rows of apps', async () => {
  await shop.entity(Counter, 'hidden').add(1)
  await cluster.db.batch(upTo(60).map((n) => ({ put: `text-${n}`, value: n })))
  await cluster.db.put(['user', 42, 'cart'], [])
  let pages = ''
  for (let path: string | undefined = '/data'; path !== undefined; ) {
    const page: string = await (await fetch(running.url + path)).text()
    pages += page.replaceAll('&#34;', '"')
    path = /href="([^"]*)">More keys/.exec(page)?.[1]
  }
  expect(pages.match(/"text-\d+"/g)).toHaveLength(60)
  expect(pages).toContain('["user",42,"cart"]')
  expect(pages).not.toContain('"shop"')
})

it('the console and the command line list, resend and discard dead-lettered messages', async () => {
  const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
  const holdfast = (line: string) => cli.run(['dead-letter', ...line.split(' '), '--timeout', '120000'])
  const url = `${running.url}/dead-letters/shop/list`
  const post = async (action: string, id: string) =>
    (await fetch(url, { method: 'POST', body: new URLSearchParams({ action, id }) })).text()
  const reasons = async () => (await take(9, shop.listDeadLetters(List))).map(({ reason }) => reason)
  await shop.entity(List, 'a').tell('b', 'reject', ['w', 'x', 'y', 'z'])
  await expect.poll(reasons, LONG_WAIT).toHaveLength(4)
  expect(await (await fetch(url)).text()).toMatch(/list\/a#1.0.*reject to list\/b.*NO: w.*Resend.*Discard/s)
  expect((await holdfast('list --limit 1')).out).toMatch(/^list\/a#1.0 +\S+Z +reject to list\/b +NO: w\n$/)
  expect(await post('resend', 'list/a#1.1')).toContain('Message resent.')
  expect(await post('discard', 'list/a#1.2')).toContain('Message discarded.')
  expect((await holdfast('resend list/a#1.0')).out).toBe('resent list/a#1.0\n')
  expect(await holdfast('discard list/a#1.2 list/a#1.3')).toMatchObject({
    exit: 1,
    out: 'not found: list/a#1.2\ndiscarded list/a#1.3\n',
  })
  await expect.poll(reasons, LONG_WAIT).toEqual(['NO: x', 'NO: w'])
})

it('the command line does the same', async () => {
  const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
  const holdfast = (line: string) => cli.run([...line.split(' '), '--timeout', '120000'])
  const run = (line: string) => holdfast(line.replace(/^\w+/, 'workflow $& verify-seller/c-1'))
  expect(await run('history')).toMatchObject({ exit: 1, err: expect.stringContaining('never started') })
  expect((await run('start "a\\u0020b"')).out).toMatch(/is running.*verdict +signal +pending/s)
  expect(await run('signal verdict {"ok":false} --wait')).toMatchObject({
    exit: 5,
    err: expect.stringMatching(/^rejected: STUCK: notify/),
  })
  expect((await holdfast('workflow list --status stuck --since 1h')).out).toMatch(
    /^\S+ +stuck +verify-seller\/c-1 +notify: .*invalid email address.*\n$/,
  )
  expect((await holdfast('workflow count')).out).toMatch(/shop +verify-seller +\d +1 /)
  expect((await holdfast('workflow tasks')).out).toContain('notify@1')
  expect([(await holdfast('workflow terminate-all verify-seller')).exit, (await run('override verdict')).exit]).toEqual(
    [2, 2],
  )
  expect((await run('complete notify 7 --wait')).json).toEqual([7])
  expect((await run('history')).out).toMatch(/skipped approve\n.*\n +notify → running/)
  expect((await run('graph --format svg')).out).toMatch(/^<svg /)
  await shop.entity(Counter, 'odd#2').add(1)
  await expect
    .poll(async () => (await holdfast('consumer list')).out, LONG_WAIT)
    .toMatch(/picky +odd#2#1 +Error: not this one/)
  await holdfast('consumer skip picky odd#2#1')
  await expect.poll(deadLetters, LONG_WAIT).toBe(0)
})
