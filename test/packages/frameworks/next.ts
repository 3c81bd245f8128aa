import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { choosePorts } from '../../../cli/dev/ports.js'
import { createProject } from '../../../cli/new/project.js'
import { TEMPLATES } from '../../../cli/new/templates.js'
import { NGINX } from '../../app/http/nginx.js'
import { ProductionFixture } from '../../deploy/production.js'
import { doubleClick, expectToFit, SCREENS } from '../../support/page-checks.js'
import { Project } from '../projects.js'
import { deploySite } from './next-production.js'
import { Site } from './site.js'
import { TARBALLS } from './tarballs.js'

const MORE_LOTS = ['Walnut armchair', 'Film camera, 1974', 'Road bicycle', 'Copper kettle', 'Star atlas', 'Floor lamp']
/** With these, the list is several screens long. They end after all others. */
const LATE_LOTS = Array.from({ length: 15 }, (_, at) => `Print ${at + 1}`)

/** Runs in a page, and keeps the titles of the list after each change of it. */
const RECORD_TITLES = `
window.seenTitles = []
new MutationObserver(() => seenTitles.push([...document.querySelectorAll('h3')].map((each) => each.textContent)))
  .observe(document.querySelector('main section'), { childList: true, subtree: true })`

/** Next.js loads the module of a dynamic route in a second process too, to look for static paths. */
const HOSTING_PAGE = `
import { connect } from 'holdfast'
import { createApp, fn } from 'holdfast/app'
await createApp(await connect(), { name: 'inside', workflows: [fn('ping', () => 'pong')] })
export default function Page() { return null }`

const POLL = { timeout: 30_000, interval: 100 }

const click = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click()
const textOf = (page: Page) => expect.poll(() => page.locator('body').innerText(), POLL)
const titlesOf = (page: Page) => expect.poll(() => page.locator('h3').allInnerTexts(), POLL)
const goHome = (page: Page) => page.getByRole('link', { name: 'Going Once' }).click()

const PASSWORD = 'going-twice'
const emailOf = (name: string) => `${name.toLowerCase()}@example.com`
const formWith = (page: Page, button: string) =>
  page.locator('form', { has: page.getByRole('button', { name: button, exact: true }) })
const invitationOf = async (page: Page) => (await page.getByText('Invitation link').getAttribute('href'))!

/** Founds the market `market`, or else uses the invitation at which the page is. */
async function submitSignUp(page: Page, name: string, market?: string, press = click): Promise<void> {
  const form = formWith(page, 'Sign up')
  if (market !== undefined) await form.getByLabel('Market').fill(market)
  await form.getByLabel('Your name').fill(name)
  await form.getByLabel('E-mail').fill(emailOf(name))
  await form.getByLabel('Password').fill(PASSWORD)
  await press(page, 'Sign up')
}

async function signUp(page: Page, name: string, market?: string): Promise<Page> {
  await submitSignUp(page, name, market)
  await page.getByText('Live', { exact: true }).waitFor()
  return page
}

async function submitLogIn(page: Page, name: string, password = PASSWORD, press = click): Promise<void> {
  const form = formWith(page, 'Log in')
  await form.getByLabel('E-mail').fill(emailOf(name))
  await form.getByLabel('Password').fill(password)
  await press(page, 'Log in')
}

/** Goes from the home page to that of a new auction. */
async function sell(page: Page, title: string, seconds: number, press = click): Promise<void> {
  await page.getByLabel('Title').fill(title)
  await page.getByLabel('Duration').fill(String(seconds))
  await press(page, 'Start the auction')
  await page.waitForURL('/auctions/*')
}

async function sellAnother(page: Page, title: string, seconds: number): Promise<void> {
  await goHome(page)
  await sell(page, title, seconds)
}

async function scrollTo(page: Page, title: string): Promise<void> {
  const scrollAndLook = async () => {
    await page.evaluate('scrollBy(0, 300)')
    return page.locator('h3').allInnerTexts()
  }
  await expect.poll(scrollAndLook, POLL).toContain(title)
}

async function bid(page: Page, dollars: number, press = click): Promise<void> {
  await page.getByLabel('Your bid').fill(String(dollars))
  await press(page, 'Place bid')
}

async function maybeScreenshot(page: Page, name: string): Promise<void> {
  const folder = process.env.HOLDFAST_SCREENSHOTS
  if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}.png`), animations: 'disabled' })
}

export function nextSuite(): void {
  let project: Project
  const run = (command: string) => project.run(`cd my-app; ${command}`, { NO_COLOR: '1' })

  beforeAll(async () => {
    project = new Project()
    await createProject(join(project.path, 'my-app'), TEMPLATES.auction, async () => TARBALLS)
    await run('npm install --engine-strict')
  })
  afterAll(() => project.remove())

  it('has no type errors', async () => {
    expect(await run('npm run -s typecheck || echo failed')).toBe('')
  })

  it('has tests that pass', async () => {
    expect(await run('npm test')).toMatch(/Tests +6 passed/)
  })

  describe.each([
    ['next dev', 'npm start --'],
    ['next build and next start', 'npm run preview --'],
  ])('under %s', (_, command) => {
    const site = new Site()
    beforeAll(() => site.start(project, command, /Ready in/))
    pageTests(site)

    it('stops Next.js on Ctrl-C', async () => {
      await site.stop()
      await expect(fetch(site.origin)).rejects.toThrow()
    })
  })

  describe.runIf(NGINX)('in production, behind nginx', () => {
    const fixture = new ProductionFixture()
    const site = new Site()
    beforeAll(() => deploySite(fixture, project, site), 300_000)
    afterAll(() => fixture.clear())
    pageTests(site)

    it('renders every page during a deploy and a rollback', async () => {
      const page = await site.visit()
      await submitLogIn(page, 'Bob')
      await page.getByText('Live', { exact: true }).waitFor()
      const file = join(project.path, 'my-app/backend/app.ts')
      appendFileSync(file, "console.log('second release')")
      let isDone = false
      const script = `holdfast deploy ${file} --app auction --min-healthy-time 0; holdfast rollback auction`
      const changed = fixture.shell(script).finally(() => {
        isDone = true
      })
      while (!isDone) expect(await (await page.request.get('/')).text()).toContain('<h3>Brass desk lamp</h3>')
      await changed
    })
  })

  it('says that the site is not available while its backend is down', async () => {
    const site = new Site()
    onTestFinished(() => site.stop())
    const [page, backend] = await choosePorts({ nodes: 2, port: 0 })
    site.origin = `http://127.0.0.1:${page!.port}`
    const variables = { PORT: String(page!.port), HOLDFAST_URL: `http://127.0.0.1:${backend!.port}` }
    // The tests above have built the site.
    await site.launch(project, 'npx --no-install next start -H 127.0.0.1', /Ready in/, variables)
    const visitor = await site.visit()
    await textOf(visitor).toContain('The site is not available.')
    await expectToFit(visitor, 'auction-down')
  })

  it('refuses a second host in a worker of Next.js', async () => {
    const site = new Site()
    onTestFinished(() => site.stop())
    project.write('my-app/app/hosting/[id]/page.tsx', HOSTING_PAGE)
    await site.start(project, 'npm start --', /Ready in/)
    await fetch(`${site.origin}/hosting/a`)
    await expect.poll(() => site.output, POLL).toContain('would become another host of inside')
  })
}

/** Each test continues where the one before it ended. */
function pageTests(site: Site): void {
  let ann: Page
  let bob: Page
  let lampUrl: string

  const post = (route: string, data: object) =>
    fetch(`${site.origin}/api/auth/${route}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', origin: site.origin },
      body: JSON.stringify(data),
    })

  beforeEach(({ onTestFailed }) => onTestFailed(() => console.error(site.output, site.pageErrors)))
  afterAll(() => site.stop())

  it('lists an auction as soon as a server action has started it', async () => {
    ann = await site.visit()
    await maybeScreenshot(ann, 'auction-login')
    await signUp(ann, 'Ann', 'acme')
    bob = await site.visit()
    await bob.goto(await invitationOf(ann))
    await signUp(bob, 'Bob')
    await sell(ann, 'Brass desk lamp', 1_800)
    lampUrl = ann.url()
    await titlesOf(bob).toEqual(['Brass desk lamp'])
  })

  it('has the list and the view in its HTML', async () => {
    expect(await (await bob.request.get('/')).text()).toContain('<h3>Brass desk lamp</h3>')
    expect(await (await bob.request.get(lampUrl)).text()).toContain('<h1>Brass desk lamp</h1>')
  })

  it('keeps a hydrated page live', async () => {
    await bob.goto(lampUrl)
    await bid(ann, 40)
    await textOf(bob).toMatch(/Ann\s+\$40/)
  })

  it('says why a bid is rejected', async () => {
    await bid(bob, 30)
    await textOf(bob).toContain('Bid more than $40.')
    await maybeScreenshot(bob, 'auction-bids')
  })

  it('lets the winner pay, also after a declined card', async () => {
    await sellAnother(ann, 'Chess set', 12)
    await bid(ann, 15)
    await ann.getByLabel('Card').selectOption('test-empty')
    await click(ann, 'Pay')
    await textOf(ann).toContain('Card declined')
    await ann.getByLabel('Card').selectOption('test-valid')
    await click(ann, 'Pay')
    await textOf(ann).toContain('Paid')
  })

  it('loads more auctions until the screen is full', async () => {
    for (const [at, title] of MORE_LOTS.entries()) {
      await sellAnother(ann, title, 2_400 * (at + 1))
      if (at % 2 === 0) await bid(ann, 180 - 35 * at)
    }
    await goHome(ann)
    await textOf(ann).toContain('h left')
    await titlesOf(ann).toEqual(['Brass desk lamp', ...MORE_LOTS])
    await textOf(ann).not.toContain('Open')
    await maybeScreenshot(ann, 'auction')
  })

  it('scrolls without end while auctions start and end', { timeout: 180_000 }, async () => {
    const lasting = ['Brass desk lamp', ...MORE_LOTS, ...LATE_LOTS]
    for (const [at, title] of LATE_LOTS.entries()) await sellAnother(ann, title, 20_000 + 1_000 * at)
    await bob.goto('/')
    await bob.getByText('Live', { exact: true }).waitFor()
    await bob.evaluate(RECORD_TITLES)
    await sellAnother(ann, 'Quick sale', 8)
    await titlesOf(bob).toContain('Quick sale')
    await titlesOf(bob).not.toContain('Print 15')
    await Promise.all([scrollTo(bob, 'Print 15'), sellAnother(ann, 'Quicker sale', 5)])
    await titlesOf(bob).toContain('Quicker sale')
    await titlesOf(bob).toEqual(lasting)
    const seen = await bob.evaluate<string[][]>('seenTitles')
    expect(seen.length).toBeGreaterThan(4)
    for (const titles of seen) {
      const others = titles.filter((title) => !title.startsWith('Quick'))
      expect(others).toEqual(lasting.slice(0, others.length))
      expect(new Set(titles).size).toBe(titles.length)
    }
  })

  it('searches as you type, and keeps the results live', async () => {
    const search = bob.getByLabel('Search')
    await search.pressSequentially('LA')
    await titlesOf(bob).toEqual(['Brass desk lamp', 'Floor lamp'])
    await sellAnother(ann, 'Lava lamp', 3_000)
    await titlesOf(bob).toEqual(['Brass desk lamp', 'Lava lamp', 'Floor lamp'])
    await search.pressSequentially('v')
    await titlesOf(bob).toEqual(['Lava lamp'])
    await search.fill('pr')
    await titlesOf(bob).toContain('Print 1')
    await scrollTo(bob, 'Print 15')
    await titlesOf(bob).toEqual(LATE_LOTS)
    await maybeScreenshot(bob, 'auction-search')
    await bob.goto(lampUrl)
  })

  it.each([
    ['only names the market', {}, 403],
    ['names it in capitals', { market: 'ACME' }, 403],
    ['guesses an invitation', { invitation: 'guess' }, 403],
    ['sets the stored field', { market: 'mine', tenant: 'acme' }, 400],
    ['puts the market into her name', { market: 'mine', name: 'Mal@acme' }, 400],
  ])('refuses the sign-up of a visitor who %s', async (_, fields, status) => {
    const data = { name: 'Mal', email: emailOf('Mal'), password: PASSWORD, market: 'acme', ...fields }
    expect((await post('sign-up/email', data)).status).toBe(status)
  })

  it('refuses a wrong password', async () => {
    expect((await post('sign-in/email', { email: emailOf('Ann'), password: 'not-her-password' })).status).toBe(401)
  })

  it('keeps a login for 30 days', async () => {
    const [cookie] = await bob.context().cookies()
    expect((cookie!.expires - Date.now() / 1_000) / 86_400).toBeCloseTo(30, 0)
  })

  it('takes an edited cookie for no login', async () => {
    const [cookie] = await bob.context().cookies()
    const visit = (value: string) => fetch(lampUrl, { headers: { cookie: `${cookie!.name}=${value}` } })
    expect(await (await visit(cookie!.value)).text()).toContain('Brass desk lamp')
    expect((await visit(`x${cookie!.value}`)).url).toBe(`${site.origin}/login`)
  })

  it('ends the session at a logout, and lets the user log in again', async () => {
    const [cookie] = await ann.context().cookies()
    await click(ann, 'Log out')
    await submitLogIn(ann, 'Ann')
    await textOf(ann).toContain('Ann at acme')
    const response = await fetch(lampUrl, { headers: { cookie: `${cookie!.name}=${cookie!.value}` } })
    expect(response.url).toBe(`${site.origin}/login`)
  })

  it('erases a user', async () => {
    await click(ann, 'Delete my account')
    await textOf(bob).toMatch(/Deleted user\s+\$40/)
    await ann.waitForURL('/login')
    expect((await post('sign-in/email', { email: emailOf('Ann'), password: PASSWORD })).status).toBe(401)
  })

  it("shows another tenant's user nothing, even in the same tab", async () => {
    const eve = await signUp(ann, 'Eve', 'other')
    expect((await eve.request.get(lampUrl)).status()).toBe(404)
    await sell(eve, 'Teapot', 600)
    await bid(eve, 3)
    await textOf(eve).toMatch(/Eve\s+\$3/)
    await goHome(eve)
    await titlesOf(eve).toEqual(['Teapot'])
  })

  it.each(SCREENS)('acts once for each double click on a $screen', async ({ screen, viewport }) => {
    const page = await site.visit()
    await page.setViewportSize(viewport)
    const posts: string[] = []
    page.on('request', (request) => request.method() === 'POST' && posts.push(new URL(request.url()).pathname))
    const press = (page: Page, name: string) => doubleClick(page.getByRole('button', { name, exact: true }))
    await expectToFit(page, 'auction-login')
    await submitSignUp(page, screen, screen, press)
    await page.getByText('Live', { exact: true }).waitFor()
    await expectToFit(page, 'auction-home')
    await sell(page, 'Vase', 12, press)
    await bid(page, 5, press)
    await textOf(page).toContain('Your bid is the highest.')
    await expectToFit(page, 'auction-lot')
    await press(page, 'Pay')
    await textOf(page).toContain('Paid')
    expect(await page.locator('main [role=alert]').count()).toBe(0)
    await press(page, 'Log out')
    await submitLogIn(page, screen, PASSWORD, press)
    await press(page, 'Delete my account')
    await page.waitForURL('/login')
    const routes = ['sign-up/email', 'sign-out', 'sign-in/email', 'delete-user'].map((route) => `/api/auth/${route}`)
    expect(posts).toEqual(routes.toSpliced(1, 0, '/'))
    await page.close()
  })

  it('has logged no error in a page, and no warning', () => {
    expect(site.pageErrors).toEqual([])
    expect(site.output).not.toMatch(/⚠|⨯|encountered \d+ warning|X-Forwarded-For/)
  })
}
