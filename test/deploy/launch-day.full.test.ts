// A ticket sale on the machines of docs/guides/production.md gets three times the visitors that it can serve. Meanwhile its
// provider slows down, a mailing runs, a patch is deployed, and a machine loses power for good.
//
// The app has the default settings, and its capacity is measured first. The app must recover by itself, sell no seat
// twice, and agree with the provider's own ledger. The console must name the overload and the lost machine, and the
// alerts also the slow task.
//
// The test is scaled down in two ways. A login takes 50 ms of CPU, so the hosts are overloaded and the store is not.
// And the alerts do not wait for minutes before they fire.
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Browser } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { root } from '../conventions/project.js'
import { CHROMIUM, launchChromium } from '../support/chromium.js'
import type { CrowdReport } from './launch-day/crowd.js'
import { type Books, type OrderRow, SHOW } from './launch-day/model.js'
import { openConsole, type ReadAlerts, type ReadConsole, watchAlerts } from './launch-day/monitoring.js'
import type { Ledger } from './launch-day/provider.js'
import { PROVIDER_URL, World } from './launch-day/world.js'
import { eventually } from './machines/eventually.js'
import { allPacketsOf } from './machines/faults.js'
import { canBootMachines, type Machine } from './machines/rack.js'
import { Site, step } from './machines/site.js'
import { hasPrometheus } from './prometheus.js'

const LOGS = join(root, 'dist/launch-day-logs')
const SETUP_TIMEOUT_MS = 1_800_000
/** How long each level of load lasts at least. */
const STAGE_MS = 15_000
const RARELY = { interval: 3_000 }

/** The last step needs no patch, as no open run has got that far. It shows which runs the new code has finished. */
const PATCH = `sed -i shop/sale.ts \\
  -e "/let hasTicket/i if (ctx.patched('screening', order)) await ctx.step('screen', () => callProvider('screen', order))" \\
  -e "/return hasTicket/i await ctx.step('archive', () => callProvider('archive', order))"`

let site: Site
let browser: Browser
let world: World
let readConsole: ReadConsole
let readAlerts: ReadAlerts

function note(text: string): void {
  const line = `${new Date().toISOString()} ${text}\n`
  process.stdout.write(line)
  appendFileSync(join(LOGS, 'timeline.log'), line)
}

const ticketsIn = ({ orders }: Books) => orders.filter(({ status }) => status === 'sold')
const idsOf = (orders: readonly OrderRow[]) => orders.map(({ id }) => id).sort()
const buyersIn = (books: Books) => ticketsIn(books).map(({ user }) => user)
const without = (all: readonly string[], others: readonly string[]) => all.filter((each) => !others.includes(each))

// Each test continues where the one before it ended.
describe.skipIf(!canBootMachines || !hasPrometheus || CHROMIUM === undefined)(
  'launch day (needs root, systemd-nspawn, debootstrap, nft, prometheus and chromium)',
  () => {
    let capacityPerSecond: number
    let earlyBuyers: string[]
    let lost: Machine

    async function holdLoad(timesCapacity: number): Promise<void> {
      const perSecond = timesCapacity * capacityPerSecond
      note(`${perSecond.toFixed(1)} visitors arrive per second, ${timesCapacity} times the capacity`)
      await world.call('arrive', perSecond)
      await sleep(STAGE_MS)
    }

    beforeAll(async () => {
      const prepare = `
        holdfast env set shop PROVIDER_URL=${PROVIDER_URL}
        openssl rand -hex 32 | holdfast env set shop SESSION_KEY --secret`
      const app = { files: 'test/deploy/launch-day/{app,model,sale}.ts', probePath: `/show/${SHOW}/free` }
      site = await Site.create({ app, logs: LOGS })
      await site.operator.run(prepare)
      browser = await launchChromium('--disable-gpu')
      readConsole = await openConsole(site, browser)
      readAlerts = await watchAlerts(site)
      world = new World(site)
      // The new variables replace the hosts.
      await eventually(() => world.call('books'))
      await site.waitUntilHealthy()
    }, SETUP_TIMEOUT_MS)
    afterAll(() => Promise.all([browser?.close(), site?.close()]))
    afterEach(({ task }) => {
      if (task.result?.state === 'fail') console.error(`${LOGS} has the visits, journals and screenshots`)
    })

    describe('before the rush', () => {
      it('has nothing that needs attention', async () => {
        await expect.poll(() => readConsole('/', 'before'), RARELY).toContain('Nothing needs attention')
      })

      it('sells tickets', async () => {
        await world.call('openPages')
        // The first measurement only warms up the hosts.
        await world.call('measureCapacity', STAGE_MS)
        capacityPerSecond = await world.call('measureCapacity', STAGE_MS)
        await holdLoad(0.5)
        earlyBuyers = buyersIn(await eventually(() => world.call('books')))
        expect(earlyBuyers).not.toEqual([])
      })
    })

    describe('during the rush', () => {
      beforeAll(async () => {
        await world.call('setProvider', 'slow')
        await holdLoad(1)
        await holdLoad(3)
      })

      it('shows the overload in the console', async () => {
        await expect.poll(() => readConsole('/', 'overload'), RARELY).toMatch(/Overloaded\s+shop/)
      })

      it('starts the mailing', async () => {
        note('the mailing starts')
        // An overloaded app may refuse a start, and the id makes it safe to repeat.
        const output = await eventually(() => site.operator.run('holdfast workflow start mailing --id doors'))
        expect(output).toContain('mailing/doors')
      })

      it('deploys a patched workflow', async () => {
        note('the deploy starts')
        await site.operator.run(PATCH)
        expect(await site.operator.run(step('4. Deploy the app').command('holdfast deploy'))).toContain('is active')
      })

      it('keeps taking payments after a machine with a host loses power', async () => {
        const { hosts } = await eventually(() => site.appStatus())
        const { runner } = hosts.find(({ phase }) => phase === 'ready')!
        lost = site.machines.find(({ name }) => runner.startsWith(name))!
        note(`${lost.name} loses power`)
        await site.rack.drop(...allPacketsOf(lost))
        await lost.cutPower()
        await holdLoad(3)
        const countPayments = async () => (await world.call('report')).paid.length
        await expect.poll(countPayments, RARELY).toBeGreaterThan(await countPayments())
      })

      it('shows the lost machine in the console', async () => {
        await expect
          .poll(() => readConsole('/', 'lost-machine'), RARELY)
          .toMatch(new RegExp(`is unreachable\\s+${lost.address}`))
      })
    })

    describe('after the rush, with no operator', () => {
      it('serves every visitor again', async () => {
        await world.call('setProvider', 'fast')
        await holdLoad(0.3)
        await expect.poll(async () => (await world.call('report')).servedInARow, RARELY).toBeGreaterThan(50)
      })

      it('finishes every visit, run and hold', async () => {
        note('no more visitors arrive')
        await world.call('stopArriving')
        await expect.poll(() => world.call('report'), RARELY).toHaveProperty('openVisits', 0)
        const findUnfinished = async () => {
          const books = await world.call('books')
          const held = books.orders.filter(({ status }) => status === 'held')
          return [...books.incompleteRuns, ...idsOf(held), ...without(books.seated, idsOf(ticketsIn(books)))]
        }
        await expect.poll(findUnfinished, RARELY).toEqual([])
        note('all work is done')
      })

      it('no longer shows an overload in the console', async () => {
        await expect
          .poll(() => readConsole('/', 'after'), RARELY)
          .not.toMatch(/overloaded|could not be checked|cannot show/i)
      })
    })

    describe('the alerts', () => {
      const fired = (alert: string, label: string) =>
        expect.poll(() => readAlerts(`alertname="${alert}"`, label), RARELY)
      afterAll(async () => note(`alerts: ${await readAlerts('', 'alertname')}`))

      it('have named the overloaded app', async () => {
        await fired('HoldfastAppOverloaded', 'app').toEqual(['shop'])
      })

      it('have named the task that calls the slow provider', async () => {
        await fired('HoldfastTasksSlow', 'task').toContain('charge@1')
      })

      it('have named the lost machine', async () => {
        await fired('HoldfastNodeDown', 'instance').toContain(`${lost.address}:7600`)
        await fired('HoldfastRunnerDown', 'instance').toContain(`${lost.address}:7900`)
      })
    })

    describe('the audit', () => {
      let books: Books
      let ledger: Ledger
      let crowd: CrowdReport
      let tickets: OrderRow[]
      const charges = (status: Ledger['charges'][string]) =>
        Object.keys(ledger.charges).filter((order) => ledger.charges[order] === status)

      beforeAll(async () => {
        books = await world.call('books')
        ledger = await world.call('ledger')
        crowd = await world.call('report')
        tickets = ticketsIn(books)
        note(`visits: ${JSON.stringify(crowd.outcomes)}`)
      })

      it('finds no seat sold twice', () => {
        expect(new Set(tickets.map(({ seat }) => seat)).size).toBe(tickets.length)
        expect(books.seated.toSorted()).toEqual(idsOf(tickets))
      })

      it('finds a ticket for every charge that was not refunded, and no other ticket', () => {
        expect(idsOf(tickets)).toEqual(charges('charged').sort())
      })

      it('finds every hold and payment that was acknowledged', () => {
        expect(without(crowd.held, idsOf(books.orders))).toEqual([])
        expect(without(crowd.paid, Object.keys(ledger.charges))).toEqual([])
      })

      it('finds that all early buyers have got the mail, and only buyers', () => {
        expect(without(earlyBuyers, ledger.requests.mail)).toEqual([])
        expect(without(ledger.requests.mail, buyersIn(books))).toEqual([])
      })

      it('finds every live list current', async () => {
        const shown = async () => new Set(Object.values((await world.call('report')).lists).flat())
        await expect.poll(shown, RARELY).toEqual(new Set(books.orders.filter(({ user }) => user.startsWith('fan-'))))
      })

      it('finds that every case of the scenario has occurred', () => {
        const expiredSeats = books.orders.filter(({ status }) => status === 'expired').map(({ seat }) => seat)
        const { archive, screen, mail } = ledger.requests
        const counts = {
          tickets: tickets.length,
          'visitors refused for overload': crowd.outcomes.OVERLOADED ?? 0,
          'visitors whose seat was taken': crowd.outcomes.SEAT_TAKEN ?? 0,
          'seats sold after a hold expired': tickets.filter(({ seat }) => expiredSeats.includes(seat)).length,
          'declined cards': charges('declined').length,
          refunds: charges('refunded').length,
          mails: mail.length,
          'rows in live lists': Object.values(crowd.lists).flat().length,
          'runs on the old side of the patch': without(archive, screen).length,
          'runs on the new side of the patch': new Set(screen).size,
        }
        note(JSON.stringify(counts))
        for (const [name, count] of Object.entries(counts)) expect(count, name).toBeGreaterThan(0)
      })
    })
  },
)
