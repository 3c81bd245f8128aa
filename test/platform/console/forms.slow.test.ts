/** The console as an operator uses it: logged in, in one browser, on one cluster with TLS. */
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { serveConsole } from '../../../cli/admin/apps.js'
import { type App, consumer, graph, task } from '../../../src/app/index.js'
import { type DeadLetterMessage, keys, shardNumber } from '../../../src/app/model/entity/rows.js'
import { routes } from '../../../src/platform/console/console.js'
import { PATHS, urlOf } from '../../../src/platform/console/layout.js'
import { SESSION_NAME } from '../../../src/platform/console/logins.js'
import { errorOf, take, upTo } from '../../app/runtime/entities/fixtures.js'
import { PASSWORD, TlsFixture } from '../../common/security/fixture.js'
import { CHROMIUM, launchChromium } from '../../support/chromium.js'

import { WAIT } from '../../support/wait.js'

import * as chat from './chat.js'
import { Account, approval, charges, dunning, modules, pay, tick, yearlyWith } from './forms-app.js'

const SCREENSHOTS = process.env.HOLDFAST_SCREENSHOTS
const WIDTHS = [1_360, 390]
const MARKUP = '</textarea>"><b id=x>'
/** It gets stuck, with a step whose input can be overridden. */
const archive = graph('archive', { shards: 1 }, (w) => w.run(chat.upload, w.waitForSignal<string>('room')))
const note = task('note', (_, _text?: string) => {})
const revisable = graph('revisable', { shards: 1 }, (w) => w.run(note, w.restartInput<string>('text')))
const halfDone = graph('half-done', { shards: 1, onFailure: 'fail' }, (w) =>
  w.after(w.call(Account, 'booked').add(1)).run(chat.upload, 'lobby'),
)
/** Its child fails after a command that is not undone, so a retry needs force. */
const parent = graph('parent', { shards: 1 }, (w) => w.child(halfDone, undefined))

const fixture = new TlsFixture()
let app: App
let base: string
let browser: Browser
let page: Page
const scriptErrors: string[] = []

const pathOf = (pattern: string, type: string, params: Record<string, string> = {}) =>
  urlOf(pattern, { app: 'app', type, ...params })
const visit = (path: string) => page.goto(base + path)
const text = (selector: string) => page.locator(selector).innerText()
const button = (name: string) => page.locator('button', { hasText: name }).first()
const navigate = (act: () => Promise<unknown>) => Promise.all([page.waitForEvent('load'), act()])
const sessionId = () => page.evaluate<string>("localStorage.getItem('session')")
/** Sends a request with the browser's session. It is a POST if it has a body. */
const send = async (path: string, body?: string | URLSearchParams) =>
  fetch(new URL(path, base), {
    headers: { [SESSION_NAME]: await sessionId() },
    ...(body !== undefined && { method: 'POST', body }),
  })
const screenshot = async (name: string) => {
  if (SCREENSHOTS) await page.screenshot({ path: join(SCREENSHOTS, `${name}-${page.viewportSize()!.width}.png`) })
}

/** Opens the menu of a button's form, fills in the fields by name, and confirms. */
async function fillIn(label: string, fields: Record<string, string> = {}): Promise<void> {
  const form = page.locator('form', { has: button(label) }).first()
  const menu = page.locator('details.menu:not([open])', { has: button(label) })
  if ((await menu.count()) > 0) await menu.locator('summary').click()
  for (const [name, value] of Object.entries(fields)) await form.locator(`[name=${name}]`).fill(value)
  for (const box of await form.locator('[type=checkbox]').all()) await box.check()
}

async function submit(label: string, fields: Record<string, string> = {}): Promise<string> {
  await fillIn(label, fields)
  await navigate(() => button(label).click())
  return text('#notice')
}

async function logIn(user: string): Promise<void> {
  await visit(PATHS.login)
  await submit('Log in', { user, password: PASSWORD })
}

/** Shows a page that then stays as it is, like one in a tab that is hidden. */
async function visitAndLeaveOpen(path: string): Promise<void> {
  await page.route(/refresh=true/, (route) => route.abort())
  onTestFinished(() => page.unrouteAll())
  await visit(path)
}

async function payOnce(id: string): Promise<string> {
  await app.invoke(pay, id, { id, reuseId: 'ifEnded' })
  return pathOf(PATHS.run, 'pay', { id })
}

async function awaitApproval(id: string): Promise<string> {
  await app.start(approval, undefined, { id, reuseId: 'ifEnded' })
  return pathOf(PATHS.run, 'approval', { id })
}

async function getStuck(id: string): Promise<string> {
  const run = await app.start(archive, undefined, { id })
  await run.signal('room', 'lobby')
  await errorOf(run.result())
  return pathOf(PATHS.run, 'archive', { id })
}

async function awaitRoom(id: string): Promise<string> {
  await app.start(archive, undefined, { id })
  return pathOf(PATHS.run, 'archive', { id })
}

async function completeGraph(id: string): Promise<string> {
  await app.invoke(revisable, undefined, { id })
  return pathOf(PATHS.run, 'revisable', { id })
}

async function failChild(id: string): Promise<string> {
  await errorOf(app.invoke(parent, undefined, { id }))
  return pathOf(PATHS.run, 'parent', { id })
}

async function openAccount(id: string): Promise<string> {
  await app.entity(Account, id).add(1)
  return pathOf(PATHS.entity, 'account', { id })
}

async function failTimer(id: string): Promise<string> {
  await app.entity(chat.Room, id).remind()
  return pathOf(PATHS.entity, 'room', { id })
}

async function deadLetter(id: string): Promise<string> {
  await app.entity(chat.Room, id).notify(['ann'])
  return pathOf(PATHS.deadLetters, 'room')
}

/** No command fails with an unknown outcome at will, so this changes the code in the stored letter. */
async function doubtfulLetter(id: string): Promise<string> {
  const path = await deadLetter(id)
  const prefix = keys.index({ app: 'app', type: 'room', number: shardNumber(id, 4) }, 'deadLetters', id)
  const { key, value } = await vi.waitUntil(
    async () => (await take(1, fixture.root.scan<DeadLetterMessage>({ prefix })))[0],
    WAIT,
  )
  await fixture.root.put(key, { ...value, code: 'OUTCOME_UNKNOWN' })
  return path
}

async function missCommits(id: string): Promise<string> {
  await openAccount(id)
  await app.eraseHistory(Account, id)
  const late = consumer(id, { source: Account, partitions: 1 }, () => {})
  const host = await fixture.open(await fixture.as('host-app'), { modules: [late] })
  onTestFinished(() => host.close())
  return '/consumers'
}

async function failCommit(): Promise<string> {
  await chat.causes.failedCommit(app)
  return '/consumers'
}

async function retireConsumer(): Promise<string> {
  const retired = consumer('retired', { source: Account, partitions: 1 }, () => {})
  await (await fixture.open(await fixture.as('host-app'), { modules: [retired] })).close()
  return '/consumers'
}

/** The route of a form, the label of its button, what brings it onto a page, and its fields. */
type FormCase = [
  route: string,
  label: string,
  prepare: (id: string) => string | Promise<string>,
  fields?: Record<string, string>,
]

const FORMS: FormCase[] = [
  ['/schedules', 'Run now', () => '/schedules'],
  ['/schedules', 'Pause', () => '/schedules'],
  ['/schedules', 'Resume', () => '/schedules'],
  [PATHS.start, 'Start run', () => pathOf(PATHS.start, 'pay'), { input: '"from a form"' }],
  [PATHS.call, 'Call command', () => pathOf(PATHS.call, 'account'), { id: 'till', command: 'add', args: '[1]' }],
  [PATHS.runs, 'Retry the failed', (id) => getStuck(id).then(() => pathOf(PATHS.runs, 'archive', { status: 'stuck' }))],
  [PATHS.run, 'Retry upload', getStuck],
  [PATHS.run, 'Complete upload', getStuck, { data: 'null' }],
  [
    PATHS.run,
    'End grace now',
    (id) => app.start(dunning, undefined, { id }).then(() => pathOf(PATHS.run, 'dunning', { id })),
  ],
  [PATHS.run, 'Override room', getStuck, { data: '"sales"' }],
  [PATHS.run, 'Retry half-done', failChild],
  [PATHS.run, 'Send signal room', awaitRoom, { data: '"sales"' }],
  [PATHS.run, 'Restart from note', completeGraph, { data: '"sales"' }],
  [PATHS.run, 'Send signal approve', awaitApproval],
  [PATHS.run, 'Send update ask', awaitApproval],
  [PATHS.run, 'Queue signal', awaitApproval, { name: 'other' }],
  [PATHS.run, 'Cancel run', awaitApproval],
  [PATHS.run, 'Terminate run', awaitApproval],
  [PATHS.run, 'Restart run', payOnce],
  [
    PATHS.run,
    'Restart run',
    async (id) => {
      const path = await awaitApproval(id)
      await app.getRun(approval, id).terminate()
      return path
    },
  ],
  [PATHS.run, 'Delete run', payOnce],
  [PATHS.entity, 'Delete entity', openAccount],
  [PATHS.entity, 'Erase history', openAccount],
  [PATHS.entity, 'Retry now', failTimer],
  [PATHS.entities, 'Retry now', () => pathOf(PATHS.entities, 'room', { only: 'timer' })],
  [PATHS.index, 'Rebuild', () => pathOf(PATHS.index, 'account', { name: 'byCents' })],
  [PATHS.deadLetters, 'Resend', doubtfulLetter],
  [PATHS.deadLetters, 'Resend', deadLetter],
  [PATHS.deadLetters, 'Discard', deadLetter],
  ['/consumers', 'Retry all now', failCommit],
  ['/consumers', 'Skip revision', failCommit],
  ['/consumers', 'Delete app / retired', retireConsumer],
  ['/consumers', 'Acknowledge', missCommits],
  [PATHS.entities, 'Discard messages', () => pathOf(PATHS.entities, 'room', { only: 'outbox' })],
]

it('has a case for each route that takes a form', () => {
  const posting = [...routes].filter(([, { post }]) => post !== undefined).map(([path]) => path)
  expect(new Set(FORMS.map(([route]) => route))).toEqual(new Set(posting))
})

describe.skipIf(CHROMIUM === undefined)('the console with logins (needs chromium)', () => {
  beforeAll(async () => {
    await fixture.start(3, { ann: ['admin'], bob: ['monitor', 'inspect:app/*'], eve: ['monitor'] })
    for (const user of ['ann', 'bob', 'eve']) await fixture.root.auth.putUser(user, { password: PASSWORD })
    app = await fixture.open(await fixture.as('host-app'), {
      modules: [...chat.modules, ...modules, archive, note, revisable, halfDone, parent],
    })
    // An outbox counts as blocked only after a while.
    for (const suffix of ['early', 'late']) await app.entity(chat.Room, `blocked-${suffix}`).report()
    const served = await serveConsole(fixture.root, '127.0.0.1:0', {
      tls: null,
      connect: (login) => fixture.as('client', login),
    })
    fixture.onCleanup(async () => served.close())
    base = served.url
    browser = await launchChromium('--disable-gpu')
    page = await browser.newPage({ viewport: { width: 1_360, height: 800 }, deviceScaleFactor: SCREENSHOTS ? 1 : 0.5 })
    page.setDefaultTimeout(WAIT.timeout)
    page.on('pageerror', (error) => scriptErrors.push(error.message))
  })
  afterEach(() => expect(scriptErrors.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser.close()
    await fixture.clear()
  })

  // Each test continues on the page where the one before it ended.
  describe('a session', () => {
    it('is asked for on a page, which keeps the name after a wrong password', async () => {
      await visit('/workflows?from=link')
      expect(await submit('Log in', { user: 'ann', password: 'not the password' })).toMatch(/^UNAUTHENTICATED/)
      await screenshot('login')
      expect(await page.getByLabel('User').inputValue()).toBe('ann')
      expect(await page.content()).not.toContain('not the password')
    })

    it('begins on the page that was asked for, and shows its user', async () => {
      await fillIn('Log in', { password: PASSWORD })
      await navigate(() => button('Log in').dblclick())
      expect(page.url()).toBe(`${base}/workflows?from=link`)
      expect(await text('#account b')).toBe('ann')
    })

    it('does not reach another port of the host', async () => {
      await using other = createServer((incoming, response) => response.end(JSON.stringify(incoming.headers)))
      await once(other.listen(0, '127.0.0.1'), 'listening')
      const id = await sessionId()
      await page.goto(`http://127.0.0.1:${(other.address() as AddressInfo).port}`)
      expect(await text('body')).not.toMatch(new RegExp(`cookie|${id}`))
      expect(await sessionId()).toBeNull()
      other.closeAllConnections()
      await page.goBack()
      expect(await text('#account b')).toBe('ann')
    })

    it('keeps a live page current', async () => {
      await visit(await openAccount('live'))
      await openAccount('live')
      await expect.poll(async () => JSON.parse(await text('#state')).cents, WAIT).toBe(2)
    })

    it("is not locked out by strangers' unfinished logins", async () => {
      const headers = { 'content-length': 9, expect: '100-continue' }
      const logins = upTo(32).map(() => request(base + PATHS.login, { method: 'POST', headers }).on('error', () => {}))
      onTestFinished(() => logins.forEach((login) => void login.destroy()))
      await Promise.all(logins.map((login) => once(login, 'continue')))
      expect((await send('/data')).status).toBe(200)
    })

    it('ends on the server when its user logs out', async () => {
      const id = await sessionId()
      await navigate(() => button('Log out').dblclick())
      expect((await fetch(base, { headers: { [SESSION_NAME]: id } })).status).toBe(401)
      await visit('/')
      expect(await text('h1')).toBe('Log in')
    })

    it('has ended for a form in another tab, which says that nothing was done', async () => {
      await logIn('ann')
      await visit(pathOf(PATHS.call, 'account'))
      await send(PATHS.logout, '')
      const notice = await submit('Call command', { id: 'late', command: 'add', args: '[1]' })
      expect(notice).toMatch(/^Nothing was done, because your session has ended/)
      expect(await app.entity(Account, 'late').query('cents')).toBe(0)
    })

    it('ends when the password changes', async () => {
      await logIn('eve')
      await fixture.root.auth.putUser('eve', { password: `${PASSWORD}!` })
      await expect.poll(() => visit('/').then(() => text('h1')), WAIT).toBe('Log in')
    })

    it.each(['//localhost:1/', 'http://localhost:1/', '/.//localhost:1/'])('does not lead on to %s', async (next) => {
      const body = new URLSearchParams({ user: 'ann', password: PASSWORD })
      const response = await fetch(base + urlOf(PATHS.login, { next }), { method: 'POST', body })
      expect(await response.text()).toContain('data-next="/"')
    })

    it('is not needed by a script, which is challenged, and whose requests are all applied', async () => {
      expect((await fetch(base)).headers.get('www-authenticate')).toMatch(/^Basic /)
      const headers = { authorization: `Basic ${btoa(`ann:${PASSWORD}`)}` }
      const body = new URLSearchParams({ id: 'script', command: 'add', args: '[1]' })
      for (const _ of upTo(2)) await fetch(base + pathOf(PATHS.call, 'account'), { method: 'POST', headers, body })
      expect(await app.entity(Account, 'script').query('cents')).toBe(2)
    })
  })

  const pagesWithForms = new Set<string>()

  describe('each form', () => {
    beforeAll(() => logIn('ann'))

    it.each(FORMS.map((each, at) => [...each.slice(0, 2), at] as [string, string, number]))(
      '%s fits "%s" at each width, and applies it once after a double click, and when the browser sends it again',
      async (route, label, at) => {
        const [, , prepare, fields] = FORMS[at]!
        const path = await prepare(`form-${at}`)
        pagesWithForms.add(path)
        await vi.waitUntil(() => visit(path).then(() => button(label).count()), { ...WAIT, interval: 200 })
        expect(await page.locator('form[method=post]:not(:has([name=rendered]))').count()).toBe(0)
        await fillIn(label, fields)
        const form = page.locator('form', { has: button(label) }).first()
        // The click comes at the last width, a phone's, where a button is most likely to be out of reach.
        for (const width of WIDTHS) {
          await page.setViewportSize({ width, height: 800 })
          await screenshot(`form-${at}`)
          const box = (await form.boundingBox())!
          expect(box.x).toBeGreaterThanOrEqual(0)
          expect(box.x + box.width).toBeLessThanOrEqual(width)
        }

        using action = vi.spyOn(routes.get(route) as Required<NonNullable<ReturnType<typeof routes.get>>>, 'post')
        const posted = page.waitForRequest((each) => each.method() === 'POST')
        await navigate(() => button(label).dblclick())
        expect(await page.locator('#notice .good').count(), await text('#notice')).toBe(1)
        const first = await posted
        const again = await send(first.url(), first.postData()!)
        expect(await again.text()).toContain('was not applied again')
        expect(action).toHaveBeenCalledOnce()
      },
    )
  })

  describe('a form', () => {
    const call = { id: 'back', command: 'add', args: '[1]' }
    const cents = () => app.entity(Account, 'back').query('cents')

    it('has had its effect once for each double click', async () => {
      expect(await app.entity(Account, 'till').query('cents')).toBe(1)
      expect(charges.filter((order) => order === 'from a form')).toHaveLength(1)
      const restarted = `form-${FORMS.findIndex(([, label]) => label === 'Restart run')}`
      await expect.poll(() => charges.filter((order) => order === restarted), WAIT).toHaveLength(2)
    })

    it('is not applied again after Back and a reload', async () => {
      await visit(pathOf(PATHS.call, 'account'))
      await submit('Call command', call)
      await page.goBack()
      await page.reload()
      expect(await submit('Call command', call)).toMatch(/Called add.*was not applied again/s)
      await screenshot('repeated')
      expect(await cents()).toBe(1)
    })

    it('is applied again from the page with its outcome', async () => {
      await submit('Call command')
      expect(await cents()).toBe(2)
    })

    it('is applied after Back if its input has changed', async () => {
      await page.goBack()
      await submit('Call command', { ...call, args: '[10]' })
      expect(await cents()).toBe(12)
    })

    it.each<[string, FormCase[2], Record<string, string>]>([
      ['Restart run', payOnce, {}],
      ['Queue signal', awaitApproval, { name: 'other' }],
    ])('"%s" is not applied again after Back, although its page has changed', async (label, prepare, fields) => {
      await visit(await prepare('back'))
      await submit(label, fields)
      await page.goBack()
      await page.reload()
      expect(await submit(label, fields)).toContain('was not applied again')
    })

    it('is refused if another console process has shown it', async () => {
      const form = new URLSearchParams({ ...call, rendered: `other/${performance.now()}` })
      const response = await send(pathOf(PATHS.call, 'account'), form)
      expect(await response.text()).toContain('Nothing was done, because the console has restarted')
      expect(await cents()).toBe(12)
    })

    it('does not say that a run was started if it existed', async () => {
      await payOnce('twice')
      await visit(pathOf(PATHS.start, 'pay'))
      expect(await submit('Start run', { id: 'twice', input: '"twice"' })).toContain(
        'exists already, so nothing was started',
      )
      await page.getByLabel('Replace an ended run').selectOption('ifEnded')
      expect(await submit('Start run')).toBe('Started pay/twice.')
    })

    it.each<[string, () => string | Promise<string>, Record<string, string>]>([
      ['Complete upload', () => getStuck('typo'), { data: MARKUP }],
      ['Queue signal', () => awaitApproval('typo'), { name: 'other', data: MARKUP }],
      ['Restart run', () => payOnce('typo'), { name: MARKUP }],
      ['Search', () => '/runs', { labels: MARKUP }],
      ['Search', () => pathOf(PATHS.index, 'account', { name: 'byCents' }), { prefix: MARKUP }],
      ['Open', () => pathOf(PATHS.entities, 'account'), { id: MARKUP }],
      ['Show', () => openAccount('typo'), { revision: '-1' }],
    ])('keeps its page and its input if "%s" fails (%#)', async (label, prepare, fields) => {
      await app.index(Account, 'byCents').ready()
      await visit(await prepare())
      const title = await text('h1')
      await submit(label, fields)
      await screenshot(`failed-${label}`)
      expect(await page.locator('#notice .bad').count()).toBe(1)
      expect(await text('h1')).toBe(title)
      const form = page.locator('form', { has: button(label) }).first()
      for (const [name, value] of Object.entries(fields))
        expect(await form.locator(`[name=${name}]`).inputValue()).toBe(value)
      expect(await page.locator('#x').count()).toBe(0)
    })
  })

  describe('an old page', () => {
    const replaceApproval = (id: string) =>
      app
        .getRun(approval, id)
        .terminate()
        .then(() => awaitApproval(id))
    const replaceAccount = (id: string) => app.deleteEntity(Account, id).then(() => openAccount(id))
    const restartPayment = async (id: string) => {
      await app.getRun(pay, id).restart(undefined, { force: true })
      await app.getRun(pay, id).result()
    }
    const redefineSchedule = async () => {
      const host = await fixture.open(await fixture.as('host-app'), { modules: [tick, yearlyWith('second')] })
      await host.close()
    }
    const failAnew = async (id: string) => {
      await app.entity(chat.Room, id).forget()
      await failTimer(id)
    }

    it.each<[string, FormCase[2], (id: string) => Promise<unknown>]>([
      ['Delete run', payOnce, payOnce],
      ['Restart run', payOnce, payOnce],
      ['Restart run', payOnce, restartPayment],
      ['Cancel run', awaitApproval, replaceApproval],
      ['Terminate run', awaitApproval, replaceApproval],
      ['Send signal approve', awaitApproval, replaceApproval],
      ['Send update ask', awaitApproval, replaceApproval],
      ['Delete entity', openAccount, replaceAccount],
      ['Erase history', openAccount, replaceAccount],
      ['Retry now', failTimer, failAnew],
      ['Delete app / retired', retireConsumer, () => app.consumer('retired').delete().then(retireConsumer)],
      [
        'Rebuild',
        () => pathOf(PATHS.index, 'account', { name: 'byCents' }),
        () => app.index(Account, 'byCents').rebuild(),
      ],
      ['Run now', () => '/schedules', redefineSchedule],
    ])('refuses "%s" once what it shows has been replaced (%#)', async (label, prepare, replace) => {
      const id = crypto.randomUUID()
      const path = await prepare(id)
      await visitAndLeaveOpen(path)
      await vi.waitUntil(() => page.reload().then(() => button(label).count()), { ...WAIT, interval: 200 })
      await replace(id)
      expect(await submit(label)).toMatch(/^FAILED_PRECONDITION: .*nothing was done/)
    })

    it('deletes an entity that has only changed', async () => {
      await visitAndLeaveOpen(await openAccount('busy'))
      await openAccount('busy')
      expect(await submit('Delete entity')).toBe('Entity deleted.')
    })

    it('retries only the runs that were stuck by then', async () => {
      await visitAndLeaveOpen(pathOf(PATHS.runs, 'archive', { status: 'stuck' }))
      const { stuck } = await app.listRuns({ workflow: archive }).counts()
      await getStuck('later')
      expect(await submit('Retry the failed')).toBe(`Runs retried: ${stuck}.`)
    })

    it('discards only the messages that were waiting by then', async () => {
      const [waiting] = await take(1, app.listWaitingMessages(chat.Room))
      const id = waiting!.from
      const path = pathOf(PATHS.entity, 'room', { id })
      await vi.waitUntil(() => visit(path).then(() => button('Discard messages').count()), { ...WAIT, interval: 200 })
      await visitAndLeaveOpen(path)
      await app.entity(chat.Room, id).report()
      expect(await submit('Discard messages')).toBe('Messages discarded: 1.')
      expect(await take(2, app.listWaitingMessages(chat.Room, id))).toHaveLength(1)
    })
  })

  describe('reading', () => {
    const long = `${MARKUP}${'x'.repeat(30_000)}the end`

    it('shows all of a long state', async () => {
      await app.entity(Account, 'long').note(long)
      await visit(pathOf(PATHS.entity, 'account', { id: 'long' }))
      expect(JSON.parse(await text('#state')).memo).toBe(long)
    })

    it.each<[string, () => Promise<string>]>([
      ['a key', () => fixture.root.put('long', long).then(() => '/data?prefix=long')],
      ['a run', () => app.invoke(tick, long, { id: 'long' }).then(() => pathOf(PATHS.run, 'tick', { id: 'long' }))],
      ['an event', async () => pathOf(PATHS.entity, 'account', { id: 'long' })],
    ])('links to all of a long value of %s', async (_, prepare) => {
      await visit(await prepare())
      await visit((await page.locator('a', { hasText: 'Show all' }).first().getAttribute('href'))!)
      expect(await text('body')).toContain(JSON.stringify(long))
      await page.goBack()
    })

    it.each([['[draft] one'], ['"quoted"'], ['[1]'], [['user', 7]], [Uint8Array.of(255, 1)]])(
      'finds the key %j as it is listed',
      async (key) => {
        await fixture.root.put(key, 'wanted')
        onTestFinished(() => fixture.root.delete(key).then(() => {}))
        await visit('/data')
        const listed = await page.locator('tr', { hasText: 'wanted' }).locator('code').first().innerText()
        await submit('Show', { prefix: listed })
        expect(await text('tbody')).toContain('wanted')
      },
    )

    it('finds a key by text that only begins like a tuple', async () => {
      await fixture.root.put('[draft] one', 'wanted')
      await submit('Show', { prefix: '[draft] one' })
      expect(await text('tbody')).toContain('wanted')
    })

    it('does not skip a run that ends between two pages', async () => {
      await awaitApproval('oldest')
      await Promise.all(upTo(50).map((n) => awaitApproval(`newer-${n}`)))
      await visitAndLeaveOpen(pathOf(PATHS.runs, 'approval'))
      expect(await text('#content')).not.toContain('oldest')
      await app.getRun(approval, 'oldest').terminate()
      await awaitApproval('newest')
      await navigate(() => page.getByText('Older runs').click())
      expect((await text('#content')).match(/oldest|newer|newest/g)).toEqual(['oldest'])
    })
  })

  it('offers no action to a user who may only inspect', async () => {
    await Promise.all([deadLetter('last'), failCommit(), retireConsumer()])
    const paths = [await getStuck('last'), await awaitApproval('last'), await payOnce('last'), await failTimer('last')]
    await logIn('bob')
    const lists = ['/workflows', '/apps/app', pathOf(PATHS.entities, 'account')]
    for (const path of [...paths, ...lists, ...[...pagesWithForms].filter((each) => !each.includes('id=form'))]) {
      const markup = await (await send(path)).text()
      expect(markup.split('<main>')[1], path).not.toMatch(
        /method="post"|Cannot show|class="button primary"|>Start a run</,
      )
    }
  })

  it('says on each page that the cluster does not answer, once two of three nodes are down', async () => {
    await logIn('ann')
    await app.close()
    await Promise.all(fixture.nodes.slice(1).map((node) => node.stop()))
    onTestFinished(() =>
      Promise.all(fixture.nodes.slice(1).map((node) => node.start({ certs: fixture.certs('node-all') }))).then(
        () => {},
      ),
    )
    const pages = [...routes.keys()].map(async (pattern) => {
      const path = urlOf(pattern, { app: 'app', type: pattern.startsWith('/workflows') ? 'pay' : 'account', id: 1 })
      return [pattern, (await (await send(path)).text()).replaceAll(/<[^>]*>/g, ' ')] as const
    })
    // The clients of this test wait for two minutes, and would then fail with another message.
    for (const [pattern, shown] of await Promise.all(pages))
      expect.soft(shown, pattern).toMatch(/has not answered within|no node answered|no leader|1 of 3|Node 1 +up/)
    await visit('/runs')
    await screenshot('outage')
  })
})
