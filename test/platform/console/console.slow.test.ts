import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type Browser, chromium, type Locator, type Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { Counter } from '../../../docs/snippets/entities/counter.js'
import * as sellers from '../../../docs/snippets/workflows/sellers.js'
import { totals } from '../../../docs/snippets/workflows/totals.js'
import { type App, consumer, createApp, fn, limit } from '../../../src/app/index.js'
import { type DeadLetterMessage, keys, registryChange, shardNumber } from '../../../src/app/model/entity/rows.js'
import { registryOf } from '../../../src/app/runtime/host/app.js'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { connect, type Holdfast, HoldfastError } from '../../../src/client/index.js'
import { realClock } from '../../../src/client/real-ports.js'
import { APP_FORMAT } from '../../../src/common/base/library.js'
import { toLeveledLogger } from '../../../src/common/base/logger.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { type RunningConsole, startConsole } from '../../../src/platform/console/console.js'
import { bundleApp } from '../../../src/platform/deploy/bundle.js'
import { deploy, updateEnv } from '../../../src/platform/deploy/operations.js'
import { startRunnerService } from '../../../src/platform/runner/node/service.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { errorOf, List, take, upTo } from '../../app/runtime/entities/fixtures.js'
import { CliHarness } from '../../cli/harness.js'
import { WAIT } from '../../support/wait.js'
import * as chat from './chat.js'
import * as orders from './checkout.js'
import * as trips from './trip.js'

const LONG_WAIT = { timeout: 120_000 }
const SCREENSHOTS = process.env.HOLDFAST_SCREENSHOTS
const executablePath = process.env.PATH?.split(delimiter)
  .map((folder) => join(folder, 'chromium'))
  .find(existsSync)
const picky = consumer('picky', { source: Counter, partitions: 1, maxAttempts: 1 }, (batch) => {
  if (batch.some(({ id }) => id.startsWith('odd'))) throw new Error('not this one')
})
const daily = fn('daily', { shards: 1, limit: limit('once-a-day', { rate: { count: 1, per: '1d' } }) }, () => {})

let cluster: LocalCluster
let hostDb: Holdfast
let shop: App
let chatHost: App
let running: RunningConsole
const ports = () => ({
  db: cluster.db,
  open: (name: string) => createApp(cluster.db, { name, timeout: LONG_WAIT.timeout }),
})
beforeAll(async () => {
  cluster = await startLocalCluster()
  const settings = { timeout: LONG_WAIT.timeout, watchdogTimeout: 0, logger: toLeveledLogger(silentLogger) }
  // Hosts have their own client, so that a test can make the console's fail.
  hostDb = await connect({ endpoints: cluster.endpoints })
  shop = await createApp(hostDb, {
    name: 'shop',
    modules: [sellers, orders, trips, Counter, totals, picky, List, daily],
    ...settings,
  })
  chatHost = await createApp(hostDb, { name: 'chat', modules: chat.modules, ...settings })
  running = await startConsole(ports(), '127.0.0.1:0')
})
afterAll(async () => {
  running.close()
  await Promise.all([shop.close(), chatHost.close()])
  await hostDb.close()
  await cluster.stop()
})

/** Starts and approves a seller verification. A name that contains a space makes the run stuck. */
async function verify(id: string, name: string): Promise<void> {
  const run = await shop.start(sellers.verifySeller, name, { id })
  await Promise.all([run.signal('verdict', { ok: true }), errorOf(run.result())])
}

async function setShopFormat(format: number): Promise<void> {
  await hostDb.batch([{ put: keys.format('shop'), value: format }, registryChange('shop')], { codec: 'msgpack' })
  await vi.waitUntil(() => registryOf(shop).format === format, WAIT)
}

const deadLetters = async () => (await shop.consumer(picky).status()).deadLetters.length

describe.skipIf(executablePath === undefined)('the console in a browser (needs chromium)', () => {
  let browser: Browser
  let page: Page
  /** Script errors, violations of the content security policy, and requests to other sites. */
  const problems: string[] = []
  beforeAll(async () => {
    browser = await chromium.launch({
      executablePath: executablePath!,
      args: ['--disable-gpu', '--disable-software-rasterizer'],
      ...LONG_WAIT,
    })
    page = await browser.newPage({
      viewport: { width: 1_360, height: 570 },
      deviceScaleFactor: SCREENSHOTS ? 1.5 : 0.5,
    })
    page.setDefaultTimeout(LONG_WAIT.timeout)
    page.on('pageerror', (error) => problems.push(error.message))
    page.on('console', (line) => line.text().includes('Content Security Policy') && problems.push(line.text()))
    page.on('request', (request) => request.url().startsWith(running.url) || problems.push(request.url()))
    await page.goto(running.url)
  })
  afterEach(() => expect(problems.splice(0)).toEqual([]))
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
  /** Submits a form that needs a confirmation. */
  const confirm = async (button: string, within: Locator) => {
    await within.getByRole('checkbox').check()
    await Promise.all([page.waitForEvent('load'), within.getByRole('button', { name: button }).click()])
  }
  const screenshot = async (name: string, options: Parameters<Page['screenshot']>[0] = {}) => {
    if (SCREENSHOTS) await page.screenshot({ path: join(SCREENSHOTS, `${name}.png`), fullPage: true, ...options })
  }
  const screenshotAbove = async (heading: string, name: string) => {
    const { y } = (await page.getByRole('heading', { name: heading }).boundingBox())!
    await screenshot(name, { clip: { x: 0, y: 0, width: page.viewportSize()!.width, height: y - 4 } })
  }
  /** Polls the text without reloading the page. */
  const live = (selector?: string) => expect.poll(() => text(selector), { ...LONG_WAIT, interval: 500 })
  const stop = async (how: 'Cancel' | 'Terminate') => {
    await page.getByText(`${how}…`).click()
    await page.getByRole('checkbox').check()
    await click('button', `${how} run`)
  }

  it('says when nothing needs attention', async () => {
    await live().toContain('Nothing needs attention.')
    // An outbox counts as blocked only after a while, so the problems are caused now and examined later.
    await chatHost.entity(chat.Room, 'lobby').post('Welcome')
    for (const cause of Object.values(chat.causes)) await cause(chatHost)
  })

  it('shows nodes, ranges and hosts', async () => {
    await follow('cluster')
    expect(await text()).toMatch(/nodes are up.*the meta range/s)
    await follow('Node 1')
    expect(await text()).toMatch(/Node 1\s+up.*Peer address.*Throughput.*the meta range\s+(leader|follower)/s)
    await follow('hosts')
    expect(await text()).not.toMatch(/schema|holdfast\./)
    expect(await text()).toMatch(new RegExp(`${shop.host}.*verify-seller.*notify@1: 0 of 10`, 's'))
  })

  it('refreshes the placement page automatically, and explains a range', async () => {
    await follow('placement')
    await screenshot('placement')
    await cluster.db.cluster.configure({ deadAfter: 777_000 }, { timeout: LONG_WAIT.timeout })
    await live().toContain('dead after 777 s')
    await expect
      .poll(() => page.goto(`${running.url}/ranges/2`).then(() => text()), LONG_WAIT)
      .toMatch(/range 2: .*voters/)
  })

  // Each test continues on the page where the one before it ended.
  describe('a stuck run', () => {
    const stuckRun = () => shop.getRun(sellers.verifySeller, 's-3')

    it('is found by its status', async () => {
      await Promise.all([
        verify('s-1', 'ann'),
        verify('s-2', 'bob'),
        verify('s-3', 'van dam'),
        shop.start(sellers.verifySeller, 'eve', { id: 's-4' }),
      ])
      await follow('workflows', 'verify-seller')
      await page.getByLabel('Status').selectOption('stuck')
      await click('button', 'Search')
      expect((await text()).match(/\bs-\d/g)).toEqual(['s-3'])
    })

    it('is retried with all others', async () => {
      await click('button', 'Retry the failed tasks of all stuck runs (1)')
      expect(await text('[role=status]')).toBe('Runs retried: 1.')
      await errorOf(stuckRun().result())
    })

    it('shows the step that failed, its error and the stack trace', async () => {
      await page.reload()
      await follow('s-3')
      await screenshotAbove('Steps', 'run')
      expect(await page.locator('[data-node=notify] rect').getAttribute('stroke')).toBe('#cf222e')
      expect(await text('[role=alert]')).toMatch(/^notify: .*invalid email address/)
      expect(await page.locator('details', { hasText: 'Stack trace' }).first().textContent()).toMatch(
        /invalid email address.*\n +at /,
      )
    })

    it('rejects an override that is not JSON', async () => {
      await submit('New value of fetch-seller', '{oops', 'Override fetch-seller and retry notify')
      expect(await text()).toMatch(/data is "{oops"; expected JSON/)
    })

    it('completes after an override', async () => {
      await submit('New value of fetch-seller', '{"name":"v","email":"v@x"}', 'Override fetch-seller')
      expect(await stuckRun().result()).toMatch(/^to v@x/)
    })

    it('can then be run again from one of its steps', async () => {
      const run = stuckRun()
      await submit('Data of clause', '"no fees"', 'Restart from make-contract')
      await run.result()
      await page.reload()
      expect(await text()).toMatch(/verify-seller\/s-3\s+completed.*Result\s.*no fees.*overridden.*restart/s)
      expect((await run.history()).filter(({ type }) => type === 'restarted')).toHaveLength(1)
    })
  })

  it('draws every step of a run with its status', async () => {
    const run = await shop.start(
      orders.checkout,
      { customer: 'ann', items: ['kettle', 'teapot'] },
      { id: 'order-1042' },
    )
    await run.signal('approval', { by: 'bob' })
    await follow('workflows', 'checkout', run.id)
    await live('.graph').toMatch(
      /gift-wrap\s+skipped.*send-invoice\s+retrying\s+pack-parcel\s+running\s+ship\s+pending/s,
    )
    await screenshotAbove('Input', 'workflow-graph')
    await run.terminate()
  })

  it('terminates a run, shows a late signal as rejected, and escapes markup in data', async () => {
    const id = '"><b id=x>&/?#'
    const run = await shop.start(sellers.verifySeller, id, { id })
    await follow('workflows', 'verify-seller', id)
    await stop('Terminate')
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
    await expect.poll(() => shop.entity(Counter, 'all').query('count'), LONG_WAIT).toBe(35)
  })

  it('deletes an entity', async () => {
    await shop.entity(Counter, 'obsolete').add(2)
    await follow('entities', 'counter', 'obsolete')
    await page.getByLabel("This can't be undone").first().check()
    await click('button', 'Delete entity')
    expect(await text()).toMatch(/This entity was deleted.*operator\s+entity deleted/s)
    expect(await shop.entity(Counter, 'obsolete').query('count')).toBe(0)
  })

  it('erases the history of that entity', async () => {
    await confirm('Erase history', page.locator('main'))
    expect(await text()).toContain('History erased.')
    expect(await shop.entity(Counter, 'obsolete').stateAt()).toMatchObject({ revision: 0 })
  })

  it('deletes a run', async () => {
    await verify('obsolete', 'gone')
    await page.goto(new URL('/workflows/shop/verify-seller/run?id=obsolete', running.url).href)
    await page.getByText('Delete…').click()
    await confirm('Delete run', page.locator('#delete'))
    expect(await text()).toContain('Run deleted.')
    expect(await errorOf(shop.getRun(sellers.verifySeller, 'obsolete').describe())).toMatch(/^NOT_FOUND/)
  })

  it('skips a dead letter', async () => {
    await shop.entity(Counter, 'odd').add(1)
    await expect.poll(deadLetters, LONG_WAIT).toBe(1)
    await follow('consumers')
    expect(await text()).toMatch(/counter\/odd\s+Error: not this one/)
    await confirm('Skip revision 1', page.getByRole('row', { name: 'counter/odd' }))
    await expect.poll(deadLetters, LONG_WAIT).toBe(0)
  })

  // Each test continues on the page where the one before it ended.
  describe('a run that is started from a form', () => {
    it('keeps invalid input in the form, and says what is wrong', async () => {
      await follow('workflows', 'trip', 'Start a run')
      await page.getByLabel('Run ID').fill('trip-7')
      await submit('Input', '</textarea>', 'Start run')
      expect(await text('[role=alert]')).toContain('expected JSON')
      expect(await page.getByLabel('Input').inputValue()).toBe('</textarea>')
    })

    it('shows its failure without a reload', async () => {
      await submit('Input', '["Rome", "Oslo"]', 'Start run')
      await follow('trip/trip-7')
      await shop.getRun(trips.trip, 'trip-7').signal('visa', false)
      await live('#status').toBe('failed')
      await page.getByText('Stack trace').first().click()
      expect(await text('[role=alert]')).toMatch(/^issue-tickets: .*the visa was refused.*at .*trip\.[jt]s/s)
      await page.getByText('Stack trace').first().click()
    })

    it('shows a compensation after the step that it undoes', async () => {
      expect(await text('.timeline')).toMatch(/refund-flight undoes book-flight\s+completed/)
      const attempt = async (step: string) => (await page.locator(`[data-step=${step}] .attempt`).last().boundingBox())!
      expect((await attempt('refund-flight')).x).toBeGreaterThan((await attempt('book-flight')).x)
    })

    it('shows the progress of a map and the target of a command', async () => {
      expect(await text('#section-steps')).toMatch(/map of hotel.*2 of 2 completed.*command to counter\/trips/s)
      await screenshotAbove('History', 'saga')
    })

    it('links to its children, which link back', async () => {
      await follow('child #')
      expect(await text()).toMatch(/hotel\/\$.*Input\s+"Rome"/s)
      await follow('trip/trip-7')
      expect(await text('h1')).toBe('trip/trip-7')
    })
  })

  it.each([
    ['Cancel', 'cancelled', 1],
    ['Terminate', 'terminated', 0],
  ] as const)('%s ends a run as %s, with %i compensations', async (how, status, compensations) => {
    const { id } = await shop.start(trips.trip, ['Lima'], { id: `trip-${8 + compensations}` })
    await follow('runs', id)
    await live().toContain('1 of 1 completed')
    await stop(how)
    await live('#status').toBe(status)
    expect(await page.locator('[data-step=refund-flight]').count()).toBe(compensations)
  })

  it('keeps input and focus during a refresh, and says when it cannot refresh', async () => {
    const run = await shop.start(orders.checkout, { customer: 'bob', items: [] }, { id: 'order-1043' })
    await follow('runs', run.id)
    await page.getByLabel('Data of approval').fill('"half')
    await page.context().setOffline(true)
    await live().toMatch(/out of date.*Timeline/s)
    await page.context().setOffline(false)
    await errorOf(run.signal('unheard-of'))
    await live('#section-history').toContain('unheard-of')
    expect([await page.locator(':focus').inputValue(), await page.isVisible('#stale')]).toEqual(['"half', false])
  })

  it('lists the runs of all workflows with their start and duration, across pages', async () => {
    await follow('runs')
    expect(await text()).toMatch(/failed\s+trip-7\s+shop \/ trip\s+\d{4}-.*Z\s+[\d.]+ (ms|s|min).*visa was refused/)
    await screenshot('runs', { fullPage: false })
    await Promise.all(upTo(50).map((n) => shop.invoke(trips.hotel, 'Bern', { id: `stay-${n}` })))
    await follow('runs')
    const first = await text()
    await follow('Older runs')
    const ids = (first + (await text())).match(/\b(stay-\d+|trip-7|s-1)\t/g)!
    expect([ids.length, new Set(ids).size]).toEqual([52, 52])
  })

  it('calls a command from a form, and shows its reply or rejection', async () => {
    await follow('entities', 'counter', 'Call a command')
    await page.getByLabel('Entity ID').fill('likes')
    await page.getByLabel('Command').fill('add')
    await submit('Arguments', '[-1]', 'Call command')
    expect(await text('[role=alert]')).toContain('NOT_POSITIVE')
    await submit('Arguments', '[4]', 'Call command')
    expect(await text('[role=status]')).toBe('Called add on counter/likes. Reply: 4')
    await page.reload()
    expect(await shop.entity(Counter, 'likes').query('count')).toBe(4)
  })

  it('begins the overview with the apps, and charts their backlog', async () => {
    await follow('overview')
    // Packing never ends, so the runs beyond the task's concurrency of 10 stay queued.
    for (const n of upTo(14)) {
      const run = await shop.start(orders.checkout, { customer: `c-${n}`, items: [] })
      await Promise.all([run.signal('approval'), ...upTo(n).map((id) => shop.entity(Counter, `c-${id}`).add(1))])
      if (SCREENSHOTS) await page.waitForTimeout(2_000)
    }
    await live('#charts').toMatch(
      /Entity commits.*shop:?\s*\d.*in memory.*shop:?\s*[1-9].*Queued tasks.*shop:?\s*4.*lag.*shop:?\s*\d/s,
    )
    expect(await page.locator('canvas').count()).toBe(5)
    await live('#content > :first-child').toMatch(/^Apps.*shop\s+\w[\w ]*\s+[\d.]+\/(s|min)/s)
    await screenshot('overview')
    await shop.listRuns({ workflow: orders.checkout }).terminate()
  })

  it('charts the load of the store on the page of the cluster', async () => {
    await follow('cluster')
    await live('#charts').toMatch(/writes:?\s*[1-9].*p99:?\s*\d.*errors:?\s*\d.*n1:?\s*\d.*under-replicated:?\s*0/s)
    expect(await page.locator('canvas').count()).toBe(7)
  })

  it('opens the charts with their history in a tab that has none', async () => {
    await page.evaluate('sessionStorage.clear()')
    // A rate needs two samples, and no refresh may supply the second.
    await page.route(/refresh=true/, (route) => route.abort())
    await page.reload()
    await live('#charts').toMatch(/reads:?\s*\d/)
    await page.unrouteAll()
  })

  // Each test continues on the page where the one before it ended.
  describe('an app with problems', () => {
    beforeAll(() => follow('overview'))
    afterAll(() => chatHost.schedule(chat.nightly).delete())

    it.each([
      /1 entity with a failing timer\s+chat \/ room\s+lobby: .*the digest has no author/,
      /1 blocked outbox\s+chat \/ room\s+sales: messages to analytics\/daily are waiting/,
      /4 dead letters\s+chat \/ room\s+lobby: .*INBOX_FULL/,
      /1 stuck run\s+chat \/ export-room\s+export-7: upload: .*the bucket does not exist/,
      /1 commit that cannot be consumed\s+chat \/ search/,
      /1 failing schedule\s+chat \/ schedules\s+nightly/,
    ])('lists %s on the overview', async (problem) => {
      await live('#section-needs-attention').toMatch(problem)
    })

    it('is not green, and its counts are in the lists', async () => {
      await follow('apps')
      expect(await text()).toMatch(/chat\s+needs attention.*4 dead letters/s)
      await follow('entities')
      expect(await text()).toMatch(/room\s+1 entity with a failing timer\s+1 blocked outbox\s+4 dead letters/)
    })

    it("shows an entity's error and its repair first, and no internal names", async () => {
      await follow('1 entity with a failing timer', 'lobby')
      await screenshot('entity')
      expect(await text()).toMatch(/timer digest keeps failing: TypeError: the digest has no author.*expiry timer/s)
      expect(await text()).not.toContain(':expiry')
      expect(await page.locator('#content button').allInnerTexts()).toEqual([
        'Retry now',
        'Show',
        'Delete entity',
        'Erase history',
      ])
    })

    it('shows the repair of a timer, and a later error, without a reload', async () => {
      chat.bugs.isFixed = true
      await click('button', 'Retry now')
      await errorOf(chatHost.entity(chat.Room, 'lobby').pin(9))
      await live().toMatch(/Last error\s+the command "pin".*"digest"/s)
      chat.bugs.isFixed = false
      expect(await text()).not.toContain('keeps failing')
    })

    it.each(['all-r', 'export-all/all-rooms'])('finds a run by %s, with its children', async (query) => {
      await chatHost.start(chat.exportAll, ['sales', 'lobby'], { id: 'all-rooms' })
      await errorOf(chatHost.getRun(chat.exportAll, 'all-rooms').result())
      await expect
        .poll(async () => (await chatHost.getRun(chat.exportAll, 'all-rooms').describe()).steps[0]!.children!.completed)
        .toBe(1)
      await follow('runs')
      await submit('Run ID', query, 'Find')
      expect(await text('tbody')).toMatch(
        /^stuck\s+all-rooms\t.*\ncompleted\s+export-room #0\t.*\nstuck\s+export-room #1\t.*$/,
      )
    })

    it('nests the children of a run under it in the list', async () => {
      await follow('runs')
      expect(await text('tbody')).toMatch(/all-rooms\t.*\n\w+\s+export-room #0\t.*\n\w+\s+export-room #1\t/)
    })

    it('links a stuck run to the descendant that causes it, and repairs it from the top', async () => {
      await follow('all-rooms', 'a run of export-room', 'export-all/all-rooms')
      chat.bugs.isFixed = true
      await click('button', 'Retry export-room')
      await live('#status').toBe('completed')
      chat.bugs.isFixed = false
    })

    it('discards the messages of a blocked outbox', async () => {
      await follow('overview', 'Show the senders')
      await confirm('Discard messages to analytics/daily', page.getByRole('row', { name: 'sales' }))
      expect(await text()).toMatch(/Messages discarded: 1\..*None\./s)
    })

    it('deletes a consumer that has no host', async () => {
      const retired = consumer('retired', { source: chat.Room, partitions: 1 }, () => {})
      await (await createApp(hostDb, { name: 'chat', modules: [retired], watchdogTimeout: 0 })).close()
      await follow('consumers')
      await confirm('Delete chat / retired', page.locator('#section-consumers-without-a-host'))
      expect([await text('[role=status]'), await text('#content')]).toEqual([
        'Deleted retired.',
        expect.not.stringContaining('retired'),
      ])
    })

    it('has the same problems, and its host, in holdfast app list', async () => {
      expect((await holdfast('app list')).out).toMatch(/^chat +active +- +1 +[1-9]\s.*chat\/room: 4 dead letters/ms)
    })
  })

  it('shows the releases, hosts, schedules and logs of an app, and why it is awake, asleep or crashing', async () => {
    const { db } = cluster
    const settings = { apps: null, listen: '127.0.0.1', insecure: false, memoryMb: 2_048, spares: 0, maxGraceMs: 1_000 }
    const runner = await startRunnerService(db, { ...settings, http: new Map(), logger: silentLogger })
    onTestFinished(() => runner.close(0))
    const bundle = await bundleApp(fileURLToPath(new URL('reports.js', import.meta.url)))
    const context = { db, clock: realClock, app: 'reports', timeoutMs: LONG_WAIT.timeout }
    await deploy(context, { ...bundle, author: 'ann' }, { minHealthyTime: 0 })
    await follow('apps', 'reports')
    // The date decides what is due first: the schedule, or the cleanup of the scheduler's history.
    await live().toMatch(/asleep.*it will wake for [^\n]*schedule.*wakes at.*No host.*1\s+active.*ann.*Europe\/Berlin/s)

    const reports = await ports().open('reports')
    onTestFinished(() => reports.close())
    await reports.start('busy')
    await click('button', 'Run now')
    await click('button', 'Pause')
    expect(await text('#content')).toMatch(/annual.*paused/s)
    await follow('apps', 'reports')
    await live().toMatch(/awake.*[Aa]wake: \w.*host-\d+\s+ready\s+1.*completed.*sent to <sales@example.com>/s)
    await screenshot('app')
    const [name] = /host-\d+/.exec(await text('#section-hosts'))!
    expect(await (await fetch(`${running.url}/hosts`)).text()).toContain(`>${name}<`)
    await follow('completed')
    expect(await text()).toMatch(/Parent\s+A schedule/)
    await follow('Show logs')
    expect(await page.locator('.logs tbody tr').count()).toBe(3)

    // A single crash is shown only until the host is replaced, which can happen between two refreshes of the page.
    await expect(updateEnv({ ...context, timeoutMs: 0 }, { CRASH: { value: 'always' } })).rejects.toThrow('is stored')
    await follow('apps')
    await live().toMatch(/reports\s+crashing.*a host of release 1 exited.*holdfast logs reports/s)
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

describe('the console', () => {
  const missingRun = '/workflows/shop/verify-seller/run?id=nobody'

  it('shows the limit that a step waits for', async () => {
    const page = async (id: string) => (await fetch(new URL(`/workflows/shop/daily/run?id=${id}`, running.url))).text()
    await shop.invoke(daily)
    const { id } = await shop.start(daily)
    expect(await page(id)).toContain('Waiting for the limit once-a-day')
  })

  it.each(['/', '/entities/shop/list?only=size', '/entities/shop/list/entity?id=large'])(
    'warns at %s of an entity that has passed half of a limit',
    async (path) => {
      await shop.entity(List, 'large').add('x'.repeat(500_000))
      onTestFinished(() => shop.deleteEntity(List, 'large').then(() => {}))
      const page = async () => (await fetch(new URL(path, running.url))).text()
      await expect.poll(page, WAIT).toContain('its state has reached 50% of the limit of 900 KiB')
    },
  )

  it.each(['/', '/entities/shop/list?only=nan', '/entities/shop/list/entity?id=nan'])(
    'warns at %s of an entity that has stored NaN',
    async (path) => {
      // NaN can only be stored until the upgrade from 0.8.0 is finalized.
      await setShopFormat(9)
      await shop.entity(List, 'nan').add(Number.NaN)
      await setShopFormat(APP_FORMAT)
      onTestFinished(() => shop.deleteEntity(List, 'nan').then(() => {}))
      const page = async () => (await fetch(new URL(path, running.url))).text()
      await expect.poll(page, WAIT).toContain('[0] is NaN')
    },
  )

  it('listens only on loopback', async () => {
    expect(await errorOf(startConsole(ports(), '0.0.0.0:0'))).toMatch(/^INVALID_ARGUMENT/)
  })

  it('rejects an action from another origin', async () => {
    const init = { method: 'POST', headers: { origin: 'http://example.com' } }
    expect((await fetch(`${running.url}${missingRun}&action=terminate`, init)).status).toBe(403)
  })

  it.each([
    ['the nodes', () => vi.spyOn(cluster.db.cluster, 'status'), /could not be checked.*the cluster.*no answer/s],
    [
      'the list of apps',
      () => vi.spyOn(HoldfastClient.coreOf(cluster.db)!, 'scanner'),
      /could not be checked.*all apps.*no answer.*Nodes up/s,
    ],
  ])('says on the overview that %s cannot be read, and shows the rest', async (_, spyOn, shown) => {
    const spy = spyOn().mockImplementation((): never => {
      throw new HoldfastError('UNAVAILABLE', 'no answer')
    })
    onTestFinished(() => spy.mockRestore())
    const response = await fetch(running.url)
    expect([response.status, await response.text()]).toEqual([200, expect.stringMatching(shown)])
  })

  it('allows only its own scripts', async () => {
    const policy = (await fetch(running.url)).headers.get('content-security-policy')
    expect(policy).toMatch(/^default-src 'none'; script-src 'self';/)
  })

  it.each([
    ['/assets/..%2f..%2fpackage.json', 404],
    ['/nodes/99', 404],
    [missingRun, 404],
    ['/nowhere', 404],
    ['/workflows/shop/verify-seller/run', 400],
    ['/data?start=[', 400],
    ['/data?prefix=[]', 200],
  ])('answers %s with status %i', async (path, status) => {
    expect((await fetch(running.url + path)).status).toBe(status)
  })
})

it('the Data page lists string and tuple keys across pages, without the internal rows of apps', async () => {
  await shop.entity(Counter, 'hidden').add(1)
  await cluster.db.batch(upTo(60).map((n) => ({ put: `text-${n}`, value: n })))
  await cluster.db.put(['user', 42, 'cart'], [])
  let pages = ''
  for (let path: string | undefined = '/data'; path !== undefined;) {
    const page: string = await (await fetch(running.url + path)).text()
    pages += page.replaceAll('&quot;', '"')
    path = /href="([^"]*)">More keys/.exec(page)?.[1]
  }
  expect(pages.match(/"text-\d+"/g)).toHaveLength(60)
  expect(pages).toContain('["user",42,"cart"]')
  expect(pages).not.toContain('"shop"')
})

const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
const holdfast = (line: string) => cli.run([...line.split(' '), '--timeout', '120000'])

// Each test continues where the one before it ended.
describe('dead-lettered messages', () => {
  const url = () => `${running.url}/dead-letters/shop/list`
  const post = async (action: string, id: string) =>
    (await fetch(url(), { method: 'POST', body: new URLSearchParams({ action, id }) })).text()
  const reasons = async () => (await take(9, shop.listDeadLetters(List))).map(({ reason }) => reason)
  beforeAll(async () => {
    await shop.entity(List, 'a').tell('b', 'reject', ['w', 'x', 'y', 'z'])
    await vi.waitFor(async () => expect(await reasons()).toHaveLength(4), WAIT)
  })

  it('are listed by the console', async () => {
    expect(await (await fetch(url())).text()).toMatch(/list\/a#1.0.*reject to list\/b.*NO: w.*Resend.*Discard/s)
  })

  it('are the last error on the page of their sender', async () => {
    const response = await fetch(`${running.url}/entities/shop/list/entity?id=a`)
    expect(await response.text()).toMatch(/Last error.*the message reject to list\/b failed: NO: z/s)
  })

  it('are listed by the command line', async () => {
    expect((await holdfast('dead-letter list --limit 1 --app shop')).out).toMatch(
      /^list\/a#1.0 +\S+Z +reject to list\/b +NO: w\n$/,
    )
  })

  it('are resent and discarded by the console', async () => {
    expect(await post('resend', 'list/a#1.1')).toContain('Message resent.')
    expect(await post('discard', 'list/a#1.2')).toContain('Message discarded.')
  })

  it('are resent and discarded by the command line, which names those that it does not find', async () => {
    expect((await holdfast('dead-letter resend list/a#1.0')).out).toBe('resent list/a#1.0\n')
    expect(await holdfast('dead-letter discard list/a#1.2 list/a#1.3')).toMatchObject({
      exit: 1,
      out: 'not found: list/a#1.2\ndiscarded list/a#1.3\n',
    })
  })

  it('return if they were resent and fail again', async () => {
    await expect.poll(reasons, LONG_WAIT).toEqual(['NO: x', 'NO: w'])
  })

  describe('whose outcome is unknown', () => {
    let ids: string[]
    beforeAll(async () => {
      const prefix = keys.index({ app: 'shop', type: 'list', number: shardNumber('a', 4) }, 'deadLetters')
      const rows = await take(2, cluster.db.scan<DeadLetterMessage>({ prefix }))
      for (const { key, value } of rows)
        await cluster.db.put(key, { ...value, code: 'OUTCOME_UNKNOWN' }, { codec: 'msgpack' })
      ids = rows.map(({ value }) => value.message.id)
    })

    it('are resent by the console only after a confirmation', async () => {
      expect(await post('resend', ids[0]!)).toContain('may already have run')
      const form = /action="([^"]*force=true[^"]*)".*?required> It may have run already/s
      const target = form.exec(await (await fetch(url())).text())![1]!.replaceAll('&amp;', '&')
      expect(await (await fetch(new URL(target, url()), { method: 'POST' })).text()).toContain('Message resent.')
    })

    it('are resent by the command line only with --force', async () => {
      expect((await holdfast(`dead-letter resend ${ids[1]}`)).exit).toBe(5)
      expect((await holdfast(`dead-letter resend ${ids[1]} --force`)).out).toBe(`resent ${ids[1]}\n`)
    })
  })
})

// Each test continues where the one before it ended.
describe('holdfast workflow', () => {
  const run = (line: string) => holdfast(line.replace(/^\w+/, 'workflow $& verify-seller/c-1'))

  it('history exits with 1 for a run that never started', async () => {
    expect(await run('history')).toMatchObject({ exit: 1, err: expect.stringContaining('never started') })
  })

  it('describe shows what a started run waits for', async () => {
    await holdfast('workflow start verify-seller "a\\u0020b" --id c-1')
    expect((await run('describe')).out).toMatch(/is running.*verdict +signal +pending/s)
  })

  it('signal --wait reports that the run got stuck', async () => {
    expect(await run('signal verdict {"ok":false} --wait')).toMatchObject({
      exit: 5,
      err: expect.stringMatching(/^rejected: STUCK: notify/),
    })
  })

  it.each([
    [
      'list --status stuck --since 1h --app shop',
      /^\S+ +stuck +verify-seller\/c-1 +notify: .*invalid email address.*\n$/,
    ],
    ['count', /shop +verify-seller +\d +1 /],
    ['tasks', /notify@1/],
  ])('%s shows the stuck run', async (line, output) => {
    expect((await holdfast(`workflow ${line}`)).out).toMatch(output)
  })

  it.each(['terminate verify-seller --all', 'override verify-seller/c-1 verdict'])(
    '%s is a usage error',
    async (line) => {
      expect((await holdfast(`workflow ${line}`)).exit).toBe(2)
    },
  )

  it('complete --wait repairs the run and prints its result', async () => {
    expect((await run('complete notify 7 --wait')).json).toEqual([7])
  })

  it('history shows how each step changed', async () => {
    expect((await run('history')).out).toMatch(/skipped approve\n.*\n +notify → running/)
  })

  it('describe --format draws the run', async () => {
    expect((await run('describe --format svg')).out).toMatch(/^<svg /)
  })
})

it('holdfast consumer lists a dead letter and skips it', async () => {
  await shop.entity(Counter, 'odd#2').add(1)
  await expect
    .poll(async () => (await holdfast('consumer list')).out, LONG_WAIT)
    .toMatch(/picky +odd#2#1 +Error: not this one/)
  await holdfast('consumer skip picky odd#2#1')
  await expect.poll(deadLetters, LONG_WAIT).toBe(0)
})
