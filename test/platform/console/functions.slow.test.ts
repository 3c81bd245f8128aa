/** The page of a workflow function's run, in a browser. */
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium, type Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { createApp, limit, type RunningApp, workflow } from '../../../src/app/index.js'
import { type RunningConsole, startConsole } from '../../../src/platform/console/console.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { openApp } from '../../app/http/fixtures.js'

const LONG_WAIT = { timeout: 60_000 }
const SCREENSHOTS = process.env.HOLDFAST_SCREENSHOTS
const executablePath = process.env.PATH?.split(delimiter)
  .map((folder) => join(folder, 'chromium'))
  .find(existsSync)

let finishAnswer = () => {}
const model = limit('model', { rate: { count: 1, per: '1d' } })
const support = workflow('support', { shards: 1 }, async (ctx, _question: string) => {
  await ctx.step('fetch manual', () => 'x'.repeat(2 * 1024 * 1024))
  await ctx.step('answer', { limit: model }, async ({ write }) => {
    write('Your order <b>was charged</b> twice.')
    await new Promise<void>((resolve) => (finishAnswer = resolve))
    write(' I can refund 12.50.')
  })
  void ctx.step('summarize', { limit: model }, () => {})
  void ctx.sleep('escalate', '1h')
  return [await ctx.waitForSignal('approval'), await ctx.waitForSignal('approval', { timeout: '1d' })]
})
const refund = workflow('refund', { shards: 1 }, async (ctx) => {
  let cents = 4_900
  ctx.publish('cents', () => cents)
  ctx.onUpdate('deduct', (fee: number) => (cents -= fee))
  try {
    for (const question of ['lamp', 'desk']) await ctx.waitForSignal('approve', { question })
  } finally {
    await ctx.step('close ticket', () => {})
  }
})
const batch = workflow('batch', { shards: 1 }, async (ctx, count: number) => {
  for (let done = 0; done < count; done += 50)
    await Promise.all(Array.from({ length: 50 }, (_, index) => ctx.step(`item ${done + index + 1}`, () => index)))
})
const orderWith = (step: string) =>
  workflow('order', { shards: 1 }, async (ctx) => {
    await ctx.step('reserve', () => 'seat 7')
    await ctx.step(step, () => `${step} 12.50`)
    await ctx.waitForSignal('shipped')
  })

describe.skipIf(executablePath === undefined)('the page of a function (needs chromium)', () => {
  let cluster: LocalCluster
  let app: RunningApp
  let running: RunningConsole
  let browser: Browser
  let page: Page
  const problems: string[] = []
  beforeAll(async () => {
    cluster = await startLocalCluster({ nodes: 1 })
    app = await openApp(cluster, { modules: [support, refund, batch, orderWith('charge')] })
    const open = (name: string) => createApp(cluster.db, { name, ...LONG_WAIT })
    running = await startConsole({ db: cluster.db, open }, '127.0.0.1:0')
    browser = await chromium.launch({ executablePath: executablePath!, args: ['--disable-gpu'], ...LONG_WAIT })
    page = await browser.newPage({ viewport: { width: 1_360, height: 700 }, deviceScaleFactor: SCREENSHOTS ? 1 : 0.5 })
    page.setDefaultTimeout(LONG_WAIT.timeout)
    page.on('pageerror', (error) => problems.push(error.message))
  })
  afterEach(() => expect(problems.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser.close()
    running.close()
    await app.close()
    await cluster.stop()
  })

  const visit = (type: string, id: string) => page.goto(`${running.url}/workflows/shop/${type}/run?id=${id}`)
  const text = (selector = 'main') => page.locator(selector).innerText()
  const live = (selector?: string) => expect.poll(() => text(selector), { ...LONG_WAIT, interval: 200 })
  const click = (role: 'link' | 'button', name: string | RegExp) =>
    Promise.all([page.waitForEvent('load'), page.getByRole(role, { name }).first().click()])
  const screenshot = async (name: string) => {
    if (SCREENSHOTS) await page.screenshot({ path: join(SCREENSHOTS, `${name}.png`), fullPage: true })
  }

  it('follows the output, and shows the size of a large value', async () => {
    await app.start(support, 'Why was I charged twice?', { id: 'ann' })
    await visit('support', 'ann')
    await live().toContain('Your order <b>was charged</b> twice.')
    finishAnswer()
    await live('#section-output').toContain('twice. I can refund 12.50.')
    expect(await text('#section-steps')).toMatch(
      /fetch manual\s+inline step\s+completed\s+\S+ \S+Z\s+[\d.]+ m?s\s+.*2\b.*(MiB|bytes)/,
    )
  })

  it('says what the function waits for, without internal names', async () => {
    await live().toContain('summarize is waiting for the limit model.')
    expect(await text()).toMatch(/Sleeping in escalate until 20.*\s+Waiting for the signal approval\./)
    expect(await text()).not.toMatch(/\(\)@|\bround\b|function →|Override/)
  })

  it('sends a signal that is not awaited, and lists it as unread', async () => {
    await page.getByLabel('Name of the signal').fill('note')
    await page.getByLabel('Data of the signal').fill('"in a hurry"')
    await click('button', 'Queue signal')
    expect(await text('#section-unread-signals')).toMatch(/note\s+"in a hurry"/)
    await screenshot('function')
  })

  it('sends a signal for which the function waits a second time', async () => {
    const run = app.getRun(support, 'ann')
    await run.signal('approval', 1)
    await live().toContain('Waiting for the signal approval until')
    await page.getByLabel('Data of approval').fill('2')
    await click('button', 'Send signal approval')
    await expect
      .poll(async () => (await run.journal()).turns.at(-1)!.outcome, LONG_WAIT)
      .toMatchObject({ step: 'approval#2', value: 2 })
  })

  it('lists the signals that an ended run has not read', async () => {
    await app.getRun(support, 'ann').terminate()
    await visit('support', 'ann')
    expect(await text('#section-unread-signals')).toContain('"in a hurry"')
  })

  it('sends an update, and shows its answer and the published values', async () => {
    await app.start(refund, undefined, { id: 'bob' })
    await visit('refund', 'bob')
    await page.getByLabel('Data of deduct').fill('400')
    await click('button', 'Send update deduct')
    expect(await text()).toMatch(/Answer:\s+4500.*Published values.*cents\s+4500/s)
    await screenshot('update')
  })

  it('answers the question that it shows', async () => {
    await click('button', 'Send signal approve for lamp')
    await live().toContain('Waiting for the signal approve that answers desk.')
  })

  it('shows the warning of a cancelled run', async () => {
    await app.getRun(refund, 'bob').cancel()
    await live('#status').toBe('cancelled')
    expect(await text('div.note.warn')).toMatch(/close ticket.*nonCancellable/)
  })

  it('starts a cancelled run over', async () => {
    await page.getByText('Restart…').click()
    await page.getByLabel("This can't be undone").first().check()
    await screenshot('start-over')
    await click('button', 'Restart run')
    await live().toContain('Waiting for the signal approve that answers lamp.')
  })

  it('pages through more steps than a graph has', async () => {
    await app.invoke(batch, 1_200, { id: 'big' })
    await visit('batch', 'big')
    expect(await text('#pager')).toContain('Steps 1,101 to 1,200 of 1,200')
    await click('link', /^First$/)
    expect(await text('#section-steps')).toMatch(/Steps 1 to 100 of 1,200.*item 1\s.*item 100\s/s)
    await click('link', 'Later')
    expect(await text('#section-steps')).toMatch(/Steps 101 to 200 .*item 101\s.*item 200\s/s)
  })

  it('shows the newest steps first, and keeps that order on other pages', async () => {
    await click('link', 'Show newest first')
    expect(await text('#section-steps')).toMatch(/Steps 101 to 200 .*item 200\s.*item 101\s/s)
    await click('link', 'Later')
    expect(await text('#section-steps')).toMatch(/Steps 201 to 300 .*item 300\s.*item 201\s/s)
  })

  it('shows a divergence with its difference and its repairs', async () => {
    const run = await app.start('order', undefined, { id: 'old' })
    await expect.poll(async () => (await run.describe()).steps.at(-1)!.name, LONG_WAIT).toBe('shipped')
    await app.close()
    app = await openApp(cluster, { modules: [orderWith('bill')] })
    await app.getRun('order', 'old').signal('shipped', true)
    await visit('order', 'old')
    await live().toContain('The code no longer matches what this run has done after reserve.')
    expect(await text('.note.bad')).toMatch(/the inline step charge\s+the inline step bill\s+Roll the code back/)
    expect(await text('#section-actions')).toMatch(/^Actions\s+Retry the function\s+Queue signal/)
    await screenshot('divergence')
  })

  it('restarts the diverged run with the new code', async () => {
    await page.getByText('Restart…').click()
    await page.getByLabel('Step to restart from').fill('charge')
    await page.getByLabel('the steps of a diverged run').check()
    await page.locator('#restart').getByLabel("This can't be undone").first().check()
    await screenshot('restart')
    await click('button', 'Restart run')
    expect(await text()).toContain('Restarted from charge.')
    await live('#status').toBe('completed')
    expect(await text('#section-steps')).toMatch(/reserve.*"bill 12.50"\s+shipped/s)
    expect(await text('#section-steps')).not.toContain('charge')
  })
})
