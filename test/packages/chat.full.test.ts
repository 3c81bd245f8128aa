// Uses the template chat in Chromium: first with its scripted model, and then with a provider's own package.
import { randomUUID } from 'node:crypto'
import type { Browser, BrowserContext } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { upTo } from '../app/runtime/entities/fixtures.js'
import { CHROMIUM, launchChromium } from '../support/chromium.js'
import { doubleClick, expectOneSession, expectToFit, Outage, SCREENS } from '../support/page-checks.js'
import { Deployment } from './chat/deployment.js'
import { API_KEY, type ModelCall, Provider, RETRY_AFTER_SECONDS } from './chat/provider.js'
import { PATIENCE, Tab } from './chat/tab.js'
import { removeProjects } from './projects.js'

/** Makes a page's next request for output name a run that does not exist. The server answers as if the start were late. */
const MISS_FIRST_OUTPUT = `{
  const { send } = WebSocket.prototype
  WebSocket.prototype.send = function (text) {
    if (!text.includes('"op":"output"')) return send.call(this, text)
    WebSocket.prototype.send = send
    globalThis.hasMissedOutput = text.includes('turn-0')
    send.call(this, text.replace('turn-0', 'turn-9'))
  }
}`

// The tests share one cluster, and each continues where the one before it ended.
describe.runIf(CHROMIUM !== undefined)('the template chat (needs Chromium)', () => {
  const provider = new Provider()
  let providerUrl: string
  let deployment: Deployment
  let browser: Browser
  let ann: BrowserContext
  let tab: Tab

  beforeAll(async () => {
    providerUrl = await provider.listen()
    deployment = new Deployment()
    await deployment.start({ TRUSTED_PROXIES: '127.0.0.1', ANTHROPIC_BASE_URL: providerUrl })
    browser = await launchChromium()
    ann = await browser.newContext({ viewport: { width: 1000, height: 730 } })
    tab = await Tab.open(ann, deployment.url)
  })
  afterAll(async () => {
    await browser?.close()
    provider.close()
    await deployment.stop()
    removeProjects()
  })

  const lastCall = (question: string) => provider.callsFor(question).at(-1)!
  const completedWith = (...calls: ModelCall[]) => ({ status: 'completed', texts: calls.map(({ text }) => text) })
  const openCalls = (question: string) => provider.callsFor(question).filter(({ isOpen }) => isOpen)

  /** Waits until a call for the question is in mid-reply, and the tabs show its latest words. */
  async function streamingCall(question: string, tabs = [tab]): Promise<ModelCall> {
    const call = await vi.waitUntil(() => openCalls(question).findLast(({ text }) => text !== ''), PATIENCE)
    for (const each of tabs) await each.sees(call.text.trim())
    return call
  }

  /** Lets all calls for the question end, also those that are yet to come, until the tab has its answer. */
  async function finalAnswerOf(question: string) {
    const timer = setInterval(() => {
      for (const call of openCalls(question)) call.mayEnd = true
    }, 100)
    return tab.finalAnswer().finally(() => clearInterval(timer))
  }

  describe('with its scripted model', () => {
    it('answers without a key, and runs a tool that needs no approval', async () => {
      await tab.sees('How can I help?')
      await tab.screenshot('chat-welcome')
      expect(await tab.page.getByRole('alert').textContent()).toBe('')
      await tab.click('What is the weather in Oslo?')
      expect(await tab.finalAnswer()).toMatchObject({ status: 'completed' })
      expect(await tab.answer.locator('.tool').textContent()).toMatch(/weatherDone.*Oslo.*21/)
    })

    it('does not send an email that the user denies', async () => {
      await tab.ask('Send Bob an email about lunch')
      await tab.sees('Needs your approval')
      await tab.screenshot('chat')
      await tab.click('Deny')
      expect((await tab.finalAnswer()).texts.at(-1)).toBe('All right, that was not done.')
      expect(await deployment.run('npx --no-install holdfast logs chat')).not.toContain('mail sent')
    })

    it('blames the length only for a question that is too long', async () => {
      const other = await Tab.open(ann, `${deployment.url}/#${'x'.repeat(300)}`)
      await other.sees('The question or the address of this page is not valid.')
      await other.openNewChat()
      await other.submit('x'.repeat(8_001))
      await other.sees('A question can have up to 8,000 characters.')
      await other.page.close()
    })

    it('keeps a draft in a new chat', async () => {
      const other = await Tab.open(ann, tab.page.url())
      await other.finalAnswer()
      await other.field.fill('A draft')
      await other.openNewChat()
      expect(await other.field.inputValue()).toBe('A draft')
      await other.page.close()
    })

    it('shows an answer whose run has not started when the page first asks for it', async () => {
      const otherGuest = await browser.newContext()
      const other = await Tab.open(otherGuest, deployment.url)
      await other.sees('How can I help?')
      await other.page.evaluate(MISS_FIRST_OUTPUT)
      await other.ask('An email from a busy app')
      await other.sees('Needs your approval')
      expect(await other.page.evaluate('hasMissedOutput')).toBe(true)
      expect(await other.page.getByRole('alert').textContent()).toBe('')
      await otherGuest.close()
    })

    it.each(SCREENS)('acts once for each double click on a $screen', async ({ viewport }) => {
      const guest = await browser.newContext({ viewport })
      onTestFinished(() => guest.close())
      const calls: string[] = []
      const other = await Tab.open(guest, deployment.url, async (page) =>
        page.on('websocket', (socket) =>
          socket.on('framesent', ({ payload }) =>
            calls.push(...(String(payload).match(/(?<=")(ask|regenerate|stop|approve)(?=")/g) ?? [])),
          ),
        ),
      )
      const press = (name: string) => doubleClick(other.page.getByRole('button', { name, exact: true }))
      await press('What is the weather in Oslo?')
      await other.finalAnswer()
      await press('Regenerate')
      await other.field.fill('An email')
      await press('Send')
      await other.sees('Needs your approval')
      await expectToFit(other.page, 'chat')
      await press('Deny')
      await other.finalAnswer()
      await other.ask('Another email')
      await other.sees('Needs your approval')
      await press('Stop')
      await other.finalAnswer()
      expect(calls).toEqual(['ask', 'regenerate', 'ask', 'approve', 'ask', 'stop'])
      expect(await other.page.getByRole('alert').textContent()).toBe('')
    })

    it('gives two first tabs one session', async () => {
      const guest = await browser.newContext()
      onTestFinished(() => guest.close())
      await expectOneSession(guest, deployment.url)
    })

    it('says that the server is down, and gives back a question although another chat has been opened', async () => {
      const guest = await browser.newContext()
      onTestFinished(() => guest.close())
      let outage!: Outage
      const other = await Tab.open(guest, deployment.url, async (page) => {
        await page.clock.install()
        outage = await Outage.of(page)
        await outage.begin()
      })
      await other.sees('The server cannot be reached.')
      await other.screenshot('chat-down')
      outage.end()
      await other.click('What is the weather in Oslo?')
      await other.finalAnswer()
      await outage.begin()
      await other.sees('Waiting for the server…')
      await other.ask('Is anybody there?')
      await other.click('New chat')
      await other.page.locator('article').first().waitFor({ state: 'detached' })
      await other.sees('Waiting for the server…')
      await other.page.clock.fastForward('01:01')
      await other.sees('so that was not sent')
      await other.screenshot('chat-unsent')
      expect(await other.field.inputValue()).toBe('Is anybody there?')
    })

    it('gives back a question after reloads in an outage, and forgets it once it is sent', async () => {
      const guest = await browser.newContext()
      onTestFinished(() => guest.close())
      let outage!: Outage
      const other = await Tab.open(guest, deployment.url, async (page) => {
        outage = await Outage.of(page)
      })
      await other.click('What is the weather in Oslo?')
      await other.finalAnswer()
      await outage.begin()
      await other.ask('Is anybody there?')
      await other.page.reload()
      await other.sees('The server cannot be reached.')
      outage.end()
      await other.sees('Your question may not have arrived.')
      await other.page.reload()
      expect(await other.field.inputValue()).toBe('Is anybody there?')
      await other.ask('Is anybody there?')
      await other.finalAnswer()
      await other.page.reload()
      await other.finalAnswer()
      expect(await other.page.locator('article.user').count()).toBe(2)
      expect(await other.field.inputValue()).toBe('')
    })

    it("keeps a user's conversations apart, and lists the latest first", async () => {
      await tab.openNewChat()
      await tab.ask('An email, please')
      await tab.sees('Needs your approval')
      const links = tab.page.getByRole('link')
      await expect
        .poll(() => links.allTextContents(), PATIENCE)
        .toEqual(['An email, please', 'What is the weather in Oslo?'])
      await links.last().click()
      await tab.sees('All right, that was not done.')
      expect(await tab.page.locator('article').count()).toBe(4)
      await links.first().click()
      await tab.sees('Needs your approval')
      expect(await tab.page.locator('article').count()).toBe(2)
    })
  })

  describe("with a provider's package", () => {
    it('takes the change in the README and a secret, while an approval waits', async () => {
      deployment.switchToRealModel()
      await deployment.run(`echo ${API_KEY} | npx --no-install holdfast env set chat ANTHROPIC_API_KEY --secret`)
      await deployment.deploy()
      await tab.click('Approve')
      expect(await tab.finalAnswer()).toEqual({
        status: 'completed',
        texts: ['One moment, please.', lastCall('An email, please').text],
      })
      expect((await deployment.run('npx --no-install holdfast logs chat')).match(/mail sent/g)).toHaveLength(1)
    })

    it('does not offer to regenerate an answer with an approved call', async () => {
      expect(await tab.page.getByRole('button', { name: 'Regenerate' }).count()).toBe(0)
    })

    it('goes on with an answer after a reload, and shows it in a second tab', async () => {
      const second = await Tab.open(ann, tab.page.url())
      await second.finalAnswer()
      await tab.ask('endless reload')
      await streamingCall('endless reload')
      await tab.page.reload()
      const call = await streamingCall('endless reload', [tab, second])
      expect(await finalAnswerOf('endless reload')).toEqual(completedWith(call))
      expect(await second.finalAnswer()).toEqual(completedWith(call))
      expect(provider.callsFor('endless reload')).toHaveLength(1)
      await second.page.close()
    })

    it('starts a reply again in place after a kill -9 of one of its two hosts', async () => {
      await expect.poll(() => deployment.hosts(), PATIENCE).toHaveLength(2)
      await tab.ask('endless crash')
      const killed = await streamingCall('endless crash')
      process.kill(killed.pid, 'SIGKILL')
      await vi.waitUntil(() => !killed.isOpen, PATIENCE)
      const repeated = await streamingCall('endless crash')
      expect(repeated.pid).not.toBe(killed.pid)
      expect(await finalAnswerOf('endless crash')).toEqual(completedWith(repeated))
    })

    it('finishes an answer that a deploy interrupts', async () => {
      await tab.ask('endless deploy')
      await streamingCall('endless deploy')
      deployment.edit('assistant.ts', 'a helpful assistant', 'a brief assistant')
      await deployment.deploy()
      expect(await finalAnswerOf('endless deploy')).toEqual(completedWith(lastCall('endless deploy')))
    })

    it('stops an answer, hangs up on the provider, and keeps the text through a reload', async () => {
      await tab.ask('endless stop')
      const call = await streamingCall('endless stop')
      const shown = (await tab.answer.locator('p').textContent())!
      await tab.click('Stop')
      const stopped = await tab.finalAnswer()
      expect(stopped).toEqual({ status: 'stopped', texts: [expect.stringContaining(shown)] })
      await vi.waitUntil(() => !call.isOpen, PATIENCE)
      await tab.page.reload()
      expect(await tab.finalAnswer()).toEqual(stopped)
    })

    it('regenerates an answer in its place', async () => {
      const messages = await tab.page.locator('article').count()
      await tab.click('Regenerate')
      const call = await streamingCall('endless stop')
      expect(await finalAnswerOf('endless stop')).toEqual(completedWith(call))
      expect(await tab.page.locator('article').count()).toBe(messages)
    })

    it('sends a history that the provider accepts after a stop during an approval', async () => {
      await tab.ask('email to stop')
      await tab.sees('Needs your approval')
      await tab.click('Stop')
      await tab.sees('Interrupted before the tool ran.')
      await tab.ask('hello')
      expect(await tab.finalAnswer()).toEqual(completedWith(lastCall('hello')))
    })

    it.each([
      ['an error in mid-stream', 'overload'],
      ['a stream that hangs', 'hang'],
      ['a response that ends too early', 'cut'],
      ['a connection that breaks', 'reset'],
    ])('shows only the second attempt after %s', async (_, question) => {
      await tab.ask(question)
      expect(await tab.finalAnswer()).toEqual(completedWith(lastCall(question)))
      expect(provider.callsFor(question)).toHaveLength(2)
      expect(openCalls(question)).toEqual([])
    })

    it('would get half an answer without an error from textStream, as the guide warns', async () => {
      const program = `
        import { anthropic } from '@ai-sdk/anthropic'
        import { streamText } from 'ai'
        const { textStream } = streamText({ model: anthropic('claude-sonnet-4-6'), prompt: 'outage unnoticed' })
        for await (const delta of textStream) process.stdout.write(delta)`
      const variables = `ANTHROPIC_API_KEY=${API_KEY} ANTHROPIC_BASE_URL=${providerUrl}`
      const text = await deployment.run(`${variables} node --input-type=module -e "${program}"`)
      expect(text).toBe(lastCall('outage unnoticed').text)
    })

    it('says that the provider hangs', async () => {
      await tab.ask('hang and say so')
      await tab.sees('The model is slow to answer.')
      await tab.screenshot('chat-slow')
      await tab.finalAnswer()
    })

    it('says that the provider has answered nothing, and takes the next question', async () => {
      await tab.ask('nothing')
      await tab.sees('The model has answered nothing.')
      await tab.ask('and now?')
      expect(await tab.finalAnswer()).toEqual(completedWith(lastCall('and now?')))
    })

    it.each(['throttle', 'date', 'milliseconds'])(
      'waits for as long as a 429 asks, and says so: %s',
      async (question) => {
        await tab.ask(question)
        await tab.sees('The model is at its limit.')
        expect(await tab.finalAnswer()).toEqual(completedWith(lastCall(question)))
        const [refused, served] = provider.callsFor(question)
        expect(served!.startedMs - refused!.startedMs).toBeGreaterThan(1_000 * RETRY_AFTER_SECONDS - 100)
      },
    )

    it.each([
      { when: 'every attempt fails', question: 'outage', status: 'failed', calls: 3 },
      { when: 'the provider refuses the request', question: 'invalid', status: 'failed', calls: 1 },
      { when: 'the reply reaches its length', question: 'long', status: 'truncated', calls: 1 },
      { when: 'the model keeps calling tools', question: 'loop', status: 'truncated', calls: 5 },
      { when: 'the model corrects an invalid tool call', question: 'nonsense', status: 'completed', calls: 2 },
    ])('ends an answer as $status if $when', async ({ question, status, calls }) => {
      await tab.ask(question)
      expect(await tab.finalAnswer()).toMatchObject({ status })
      expect(provider.callsFor(question)).toHaveLength(calls)
    })

    it('says when a limit delays an answer', async () => {
      for (const _ of upTo(3)) {
        await tab.openNewChat()
        await tab.ask('endless ahead')
        await tab.sees('word1')
      }
      await tab.openNewChat()
      await tab.ask('the fourth')
      await tab.sees('Yours is waiting for its turn.')
      await tab.screenshot('chat-queued')
      expect(provider.callsFor('the fourth')).toEqual([])
      for (const call of openCalls('endless ahead')) call.mayEnd = true
      expect(await tab.finalAnswer()).toEqual(completedWith(lastCall('the fourth')))
    })

    it('has never shown text twice, nor thrown an error', () => {
      const fromProvider = [...Tab.shownTexts].filter((shown) => shown.startsWith('call'))
      expect(fromProvider.length).toBeGreaterThan(50)
      expect(fromProvider.filter((shown) => !provider.calls.some(({ text }) => text.startsWith(shown)))).toEqual([])
      expect(Tab.errors).toEqual([])
    })
  })

  describe('when one guest attacks it', () => {
    const guests: { user: string; cookie: string }[] = []

    /** Each request comes from another address of one IPv6 /64. */
    async function post(path: string, cookie: string, body?: unknown) {
      const address = `2001:db8:0:66::${randomUUID().slice(0, 4)}`
      const headers = { cookie, 'x-forwarded-for': address, 'content-type': 'application/json' }
      const response = await fetch(deployment.url + path, { method: 'POST', headers, body: JSON.stringify(body) })
      const fields = (await response.json()) as { user: string; code?: string }
      return { ...fields, isOk: response.ok, cookie: response.headers.get('set-cookie')?.split(';')[0] ?? '' }
    }

    async function ask({ user, cookie }: { user: string; cookie: string }): Promise<string> {
      const path = `/chat/${encodeURIComponent(`${user}:${randomUUID()}`)}/ask`
      return (await post(path, cookie, ['q1', 'endless attack'])).code ?? 'accepted'
    }

    /** Makes 300 requests, ten at a time, and counts their outcomes. */
    async function tally(request: (n: number) => Promise<string>): Promise<Record<string, number>> {
      const counts: Record<string, number> = {}
      for (const batch of upTo(30)) {
        const outcomes = await Promise.all(upTo(10).map((n) => request(10 * batch + n)))
        for (const outcome of outcomes) counts[outcome] = (counts[outcome] ?? 0) + 1
      }
      return counts
    }

    it('takes no question with a made-up cookie', async () => {
      const outcomes = await tally((n) => ask({ user: `eve${n}@guests`, cookie: `chat=${randomUUID()}` }))
      expect(outcomes).toEqual({ PERMISSION_DENIED: 300 })
    })

    it('admits only 100 guests from its network', async () => {
      const outcomes = await tally(async () => {
        const guest = await post('/login', '')
        if (guest.isOk) guests.push(guest)
        return guest.isOk ? 'admitted' : 'refused'
      })
      expect(outcomes).toEqual({ admitted: 100, refused: 200 })
    })

    it('takes only 100 questions from all those guests', async () => {
      expect(await tally((n) => ask(guests[n % guests.length]!))).toEqual({ accepted: 100, PERMISSION_DENIED: 200 })
    })

    it('answers a guest from another address, while the attacker gets three calls at a time', async () => {
      await streamingCall('endless attack', [])
      await tab.ask('still there?')
      expect(await tab.finalAnswer()).toEqual(completedWith(lastCall('still there?')))
      expect(provider.callsFor('endless attack')).toHaveLength(3)
    })

    it('says why it refuses a question, and keeps its text', async () => {
      const context = await browser.newContext({ viewport: { width: 390, height: 700 }, colorScheme: 'dark' })
      const [name, value] = guests[0]!.cookie.split('=')
      await context.addCookies([{ name: name!, value: value!, url: deployment.url }])
      const refused = await Tab.open(context, deployment.url)
      await refused.submit('One more question')
      await refused.sees('has used up its questions for today')
      await refused.sees('How can I help?')
      await refused.screenshot('chat-refused')
      expect(await refused.field.inputValue()).toBe('One more question')
    })
  })
})
