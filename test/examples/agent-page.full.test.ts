import { cpSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { CliProcess } from '../cli/cli-process.js'
import { root } from '../conventions/project.js'
import { CHROMIUM, launchChromium } from '../support/chromium.js'
import { doubleClick, expectOneSession, expectToFit, Outage, SCREENS } from '../support/page-checks.js'
import { ProjectFolder } from '../support/project-folder.js'

const LONG_WAIT = { timeout: 120_000 }
const SCREENSHOTS = process.env.HOLDFAST_SCREENSHOTS

/**
 * The example, with two probes. The model stops after eight tokens while the file `hold` exists, so that a fault
 * always comes in mid-sentence. The file `events` lists each such stop and each refund. On request, the model
 * asks for two refunds at once.
 */
const probedApp = (folder: string, release: number) => `
import { appendFileSync, existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { model } from './model.js'
import { tools } from './tools.js'
export { Conversation, turn, verifyTurn, default } from './app.js'

const record = (event) => appendFileSync(${JSON.stringify(join(folder, 'events'))}, event + '\\n')
const isHeld = () => existsSync(${JSON.stringify(join(folder, 'hold'))})
const tokens = new WeakMap()
model.pause = async (signal) => {
  tokens.set(signal, (tokens.get(signal) ?? 0) + 1)
  await sleep(5, undefined, { signal })
  if (tokens.get(signal) !== 9 || !isHeld()) return
  record('held in release ${release}')
  while (isHeld()) await sleep(20, undefined, { signal })
}
const { reply } = model
const refundOf = (input) => ({ id: 'call-' + input, tool: 'refund', input })
model.reply = async (messages, step) => {
  const { text } = messages.at(-1)
  return text === 'Refund both' ? { role: 'assistant', text, calls: ['7', '8'].map(refundOf) } : reply(messages, step)
}
const { refund } = tools
tools.refund = (...args) => {
  record('refund')
  return refund(...args)
}
`

/** Reports every text that the page shows as a draft. */
const WATCH_DRAFT = `addEventListener('DOMContentLoaded', () => {
  const draft = document.getElementById('draft')
  new MutationObserver(() => onDraft(draft.textContent)).observe(draft, { childList: true })
})`

// Each test continues where the one before it ended.
describe.skipIf(CHROMIUM === undefined)("the agent's page (needs Chromium)", () => {
  const drafts: string[] = []
  const pageErrors: Error[] = []
  let project: ProjectFolder
  let dev: CliProcess
  let browser: Browser
  let page: Page
  let url: string

  const events = () => readFileSync(join(project.path, 'events'), 'utf8').split('\n').slice(0, -1)
  const untilEvents = (count: number) => vi.waitUntil(() => events().length >= count, LONG_WAIT)
  const expectDraft = (text: string) => expect.poll(() => page.textContent('#draft'), LONG_WAIT).toBe(text)
  const hold = () => project.write('hold', '')
  const release = () => rmSync(join(project.path, 'hold'))
  const screenshot = async (name: string) => SCREENSHOTS && page.screenshot({ path: join(SCREENSHOTS, `${name}.png`) })

  beforeAll(async () => {
    project = new ProjectFolder()
    const folder = join(project.path, 'agent')
    cpSync(join(root, 'examples/agent'), folder, { recursive: true, filter: (path) => !path.endsWith('.holdfast') })
    cpSync(realpathSync(join(root, 'node_modules/zod')), join(folder, 'node_modules/zod'), { recursive: true })
    project.write('events', '')
    project.write('agent/probed.ts', probedApp(project.path, 1))
    dev = new CliProcess('dev probed.ts --nodes 1 --port 0'.split(' '), { cwd: folder })
    browser = await launchChromium()
    page = await browser.newPage({ viewport: { width: 760, height: 560 } })
    page.setDefaultTimeout(LONG_WAIT.timeout)
    page.on('pageerror', (error) => pageErrors.push(error))
    await page.exposeFunction('onDraft', (text: string) => drafts.push(text))
    await page.addInitScript(WATCH_DRAFT)
    url = (await dev.until(/agent serves HTTP at (\S+)/))[1]!
    await dev.until(/release 1 of agent is active/)
    await page.goto(url)
  })
  afterAll(async () => {
    await browser?.close()
    await dev.stop('SIGINT')
    project.remove()
  })

  it('is deployed with each definition listed once', () => {
    expect(dev.out).toMatch(/is active: conversation, turn, verify-turn\s/)
  })

  it('streams a reply, and shows the same words after a reload', async () => {
    hold()
    await page.click('#send')
    await expectDraft('I am sorry to hear that. Let me ')
    await page.reload()
    await expectDraft('I am sorry to hear that. Let me ')
    await screenshot('streaming')
  })

  it('says that the model hangs', () => page.locator('#slow').waitFor())

  it('goes on after a kill -9 in mid-sentence, up to the approval', async () => {
    await page.click('#kill')
    await untilEvents(2)
    release()
    await page.getByText('must approve refund(1042)').waitFor()
    await screenshot('agent')
    expect(events()).toEqual(['held in release 1', 'held in release 1'])
  })

  it("keeps other users from the conversation and the turn's output", async () => {
    const paths = ['conversation/ann%40acme/chat', '-/runs/turn/ann%40acme%2Fconversation%3Aturn-0~1/output']
    const responses = await Promise.all(paths.map((path) => fetch(`${url}/${path}?user=eve@acme`)))
    expect(responses.map(({ status }) => status)).toEqual([403, 404])
  })

  it('refunds once, although a kill -9 and a deploy follow in the same turn', async () => {
    hold()
    await page.click('#approve')
    await expectDraft('Done. The $49 are on their way back ')
    await page.click('#kill')
    await untilEvents(5)
    project.write('agent/probed.ts', probedApp(project.path, 2))
    await untilEvents(6)
    release()
    await page.locator('#send:enabled').waitFor()
    await screenshot('done')
    expect(events().slice(2)).toEqual(['refund', 'held in release 1', 'held in release 1', 'held in release 2'])
  })

  it('has neither lost nor doubled any text', async () => {
    const replies = await page.locator('li.assistant').allTextContents()
    expect(replies).toEqual([
      expect.stringMatching(/^I am sorry to hear that\. Let me look up order 1042, .* to your door\.$/),
      expect.stringMatching(/^I have read all 2\.0 MB of the delivery log, .* has to approve that\.$/),
      expect.stringMatching(/^Done\. The \$49 are on their way back to your card, .* for you\?$/),
    ])
    expect(await page.locator('li').count()).toBe(7)
    expect(await page.isHidden('#draft')).toBe(true)
    expect(drafts).toContain('Done. The $49 are on their way back ')
    expect(drafts.filter((draft) => !replies.some((reply) => reply.startsWith(draft)))).toEqual([])
    expect(pageErrors).toEqual([])
  })

  it('approves only the first of two refunds on a double click, although the second has appeared in between', async () => {
    await page.fill('#text', 'Refund both')
    await page.click('#send')
    await page.click('#approve')
    await page.getByText('must approve refund(8)').waitFor()
    await page.hover('#approve')
    await page.mouse.down({ clickCount: 2 })
    await page.mouse.up({ clickCount: 2 })
    await page.click('#decline')
    await page.locator('#send:enabled').waitFor()
    expect(events().slice(6)).toEqual(['refund'])
  })

  it.each(SCREENS)('asks and declines once for each double click on a $screen', async ({ screen, viewport }) => {
    await page.setViewportSize(viewport)
    await page.goto(`${url}/?user=${screen}@acme`)
    await doubleClick(page.locator('#send'))
    await page.locator('#decline').waitFor()
    expect(await page.textContent('#error')).toBe('')
    await expectToFit(page, 'agent')
    await doubleClick(page.locator('#decline'))
    await page.locator('#send:enabled').waitFor()
    expect(await page.locator('li.user').count()).toBe(1)
    expect(await page.textContent('#error')).toBe('')
  })

  it.each(SCREENS)('approves and kills once for each double click on a $screen', async ({ screen, viewport }) => {
    const before = events().length
    await page.setViewportSize(viewport)
    await page.goto(`${url}/?user=${screen}-buyer@acme`)
    await page.click('#send')
    await doubleClick(page.locator('#approve'))
    await page.locator('#send:enabled').waitFor()
    expect(events().slice(before)).toEqual(['refund'])
    expect(await page.textContent('#error')).toBe('')
    await page.evaluate('window.posts = []; window.fetch = (path) => posts.push(path)')
    await doubleClick(page.locator('#kill'))
    expect(await page.evaluate('posts')).toEqual(['/kill-host'])
  })

  it('logs two first tabs in one after the other', async () => {
    const visitor = await browser.newContext()
    onTestFinished(() => visitor.close())
    await expectOneSession(visitor, url)
  })

  it('says that the server is down, and sends a question once when it is back', async () => {
    const outage = await Outage.of(page)
    await outage.begin()
    await page.goto(`${url}/?user=patient@acme`)
    await page.getByText('The server cannot be reached.').waitFor()
    outage.end()
    await page.locator('#send:enabled').waitFor()
    await outage.begin()
    await page.getByText('Connecting…').waitFor()
    await page.fill('#text', 'Hello')
    for (const _ of [1, 2]) await page.press('#text', 'Enter')
    expect(await page.isDisabled('#send')).toBe(true)
    outage.end()
    await page.locator('li.assistant').waitFor()
    expect(await page.locator('li.user').allTextContents()).toEqual(['Hello'])
  })
})
