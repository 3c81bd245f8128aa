// Takes the shop through its life in production, on the built image and the Compose file, with commands that it reads
// from the guides. Each test continues where the one before it ended.
//
// The cluster has TLS and roles, and the image is built on Debian 12 with the Node.js that runs the test. The steps
// are:
//
// 1. `holdfast new`, a deploy, and a purchase in Chromium.
// 2. A deploy and a rollback under load, without a failed request.
// 3. A dead runner, and its alert in a real Prometheus.
// 4. A staging copy with pending charges, which never calls production's provider.
// 5. The loss of everything except the encrypted backups and the keys, and a restore. Four orders repeat their charges,
//    and a provider that honours idempotency keys still charges each once.
// 6. One customer brought back from a backup, and one erased.
//
// The other templates are deployed and used in Chromium too.
import { appendFileSync, cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { queryFolder, queryOfGuide } from '../cli/export/duckdb.js'
import { root } from '../conventions/project.js'
import { freeAddress } from '../server/support.js'
import { CHROMIUM, launchChromium } from '../support/chromium.js'
import { WAIT } from '../support/wait.js'
import { buildImage, canBuildImage } from './image/image.js'
import { Customer, PASSWORD } from './lifecycle/customer.js'
import { guide, Section } from './lifecycle/guides.js'
import { LOGS, Machine, NODES } from './lifecycle/machine.js'
import { Provider } from './lifecycle/provider.js'
import { OTHER_TEMPLATES } from './lifecycle/templates.js'
import type { Terminal } from './lifecycle/terminal.js'
import { hasPrometheus, startPrometheus } from './prometheus.js'

const BUILD_TIMEOUT_MS = 1_800_000
/** For checks that start a process. */
const RARELY = { interval: 2_000 }
const canRun = canBuildImage && hasPrometheus && CHROMIUM !== undefined

let folder: string
let machine: Machine
let operator: Terminal
let browser: Browser
let profile: BrowserContext

const provider = new Provider('live-key-4711')
const shop = () => ({
  host: machine.runnerAddress,
  port: 7800,
  servername: 'localhost',
  ca: readFileSync(machine.path('holdfast-ca.crt')),
})
const ann = new Customer('ann', shop)
const bob = new Customer('bob', shop)
const cy = new Customer('cy', shop)
const acme = new Customer('acme', shop)
const zenobia = new Customer('zenobia', shop)
const confirmedOrders = () => [ann, bob, cy, acme, zenobia].flatMap(({ confirmed }) => [...confirmed]).sort()

const shopReadme = (customer: Customer) =>
  new Section('examples/shop/README.md', 'In production', { ann: customer.name })
const deployCommand = (app: string) => guide('deploy', 'Deploying with Compose').block('admin deploy', { shop: app })

async function up(): Promise<void> {
  await operator.run(guide('deploy', 'Compose').command('compose up'))
  await machine.waitUntilUp()
}

/** Tries to deploy an app that lacks permissions, and follows the advice of the error. */
async function grantAsAdvised(app: string): Promise<void> {
  const roles = await operator.run('holdfast role list')
  const error = await operator.run(`! ${deployCommand(app)}`)
  expect(await operator.run('holdfast role list')).toBe(roles)
  await operator.run(/`(holdfast user grant .*?)`/.exec(error)?.[1] ?? expect.unreachable(error))
}

async function openPage(app: string): Promise<Page> {
  const page = await profile.newPage()
  onTestFinished(() => page.close())
  await page.goto(machine.urlOf(app))
  return page
}

/** Waits until the continuous backup has all that has happened so far, and returns a time that includes it. */
async function waitForBackup(location: string): Promise<string> {
  const nowMs = Date.now()
  const newest = async (): Promise<string> =>
    JSON.parse(await operator.run(`holdfast backup list ${location} --json`)).restorable.at(-1).to
  await expect.poll(async () => Date.parse(await newest()), RARELY).toBeGreaterThan(nowMs)
  return newest()
}

/** Gives Bob an order that has been charged, although the shop does not know it, and keeps trying. */
async function leaveChargeUnanswered(order: string): Promise<void> {
  provider.unanswered.add(bob.addressOf(order))
  await bob.place(order)
  await bob.confirm(order)
  await expect.poll(() => provider.ledger('charge')).toContain(bob.addressOf(order))
}

describe.skipIf(!canRun)('the life of the shop (needs root, buildah, debootstrap, Chromium and Prometheus)', () => {
  let failedStep: string | undefined

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-lifecycle-'))
    machine = new Machine(await buildImage(folder), folder)
    operator = machine.openTerminal('operator')
    browser = await launchChromium(`--host-resolver-rules=MAP localhost ${machine.runnerAddress}`)
    // The guide says to accept the browser's warning. `Customer` verifies the certificate.
    profile = await browser.newContext({ ignoreHTTPSErrors: true })
    profile.setDefaultTimeout(WAIT.timeout)
  }, BUILD_TIMEOUT_MS)
  afterAll(async () => {
    await browser?.close()
    await machine?.close()
    provider.close()
    rmSync(folder, { recursive: true, maxRetries: 5 })
  })
  beforeEach(({ skip }) => skip(failedStep !== undefined, `it builds on "${failedStep}"`))
  afterEach(({ task }) => {
    if (task.result?.state !== 'fail') return
    failedStep = task.name
    console.error(`${LOGS} has the output of all commands and services`)
  })

  describe('the image', () => {
    it('runs as an unprivileged user', async () => {
      expect(await machine.runInImage('id', '-u')).toBe('10001')
    })

    it('can use its working directory as an arbitrary user in group 0, as on OpenShift', async () => {
      const script = 'holdfast env create-key trial.key > /dev/null && stat -c %u trial.key && rm trial.key'
      expect(await machine.runInImageAs('1000680000:0', 'sh', '-c', script)).toBe('1000680000')
    })

    it('has the AWS SDK, for backups to S3', async () => {
      const script = "typeof require('/opt/holdfast/node_modules/@aws-sdk/client-s3').S3Client"
      expect(await machine.runInImage('node', '--print', script)).toBe('function')
    })

    it.each(['typescript', 'vitest'])('does not have the development dependency %s', (name) => {
      expect(readdirSync(join(machine.image.rootfs, 'opt/holdfast/node_modules'))).not.toContain(name)
    })
  })

  describe('going live', () => {
    it('creates the project, and connects it to a provider', async () => {
      await machine.createProject('shop')
      expect(readdirSync(machine.path('shop/vendor'))).toHaveLength(2)
      cpSync(join(root, 'test/deploy/lifecycle/payments.ts'), machine.path('shop/payments.ts'))
      appendFileSync(machine.path('shop/app.ts'), "export { charge } from './payments.js'\n")
      machine.edit('shop/checkout.ts', {
        'import { Stock }': "import { charge } from './payments.js'\nimport { Stock }",
        '// A cancel can': 'await ctx.run(charge, order.address)\n// A cancel can',
      })
      // All customers come from one address, and two of them will buy without a pause.
      machine.edit('shop/quota.ts', { 'USES_MAX = 60': 'USES_MAX = 60_000' })
      machine.edit('shop/stock.ts', { 'INITIAL_STOCK = 20': 'INITIAL_STOCK = 10_000' })
      machine.edit('shop/carrier.ts', {
        'import { hash }': "import { callProvider } from './payments.js'\nimport { hash }",
        'return hash(': "await callProvider({ kind: 'label', idempotencyKey: reference, address })\nreturn hash(",
      })
    })

    it('starts three nodes that pass their health checks', async () => {
      await operator.run(guide('deploy', 'Compose').block('compose up'))
      await machine.waitUntilUp()
      for (const node of NODES) {
        const [, ...command] = machine.compose.services[node]!.healthcheck!.test
        await expect.poll(() => machine.compose.run(node, { entrypoint: [], command }), RARELY).toBe(0)
      }
    })

    it('exports the keys and the certificate of the CA', async () => {
      await operator.run(guide('deploy', 'Compose').block('holdfast-keys.tar'))
      await operator.run(guide('deploy', 'Deploying with Compose').block('ca.crt'))
      expect(await operator.run('stat --format %a ~/holdfast-keys.tar')).toBe('600')
    })

    it('sets a variable and a secret', async () => {
      const section = guide('serverless', 'Setting variables and secrets')
      writeFileSync(machine.path('deploy/key.txt'), `${provider.secret}\n`)
      await operator.run(section.command('env set', { 'CURRENCY=EUR': `PAYMENTS_URL=${await provider.listen()}` }))
      await operator.run(section.command('--secret'))
      expect(await operator.run(section.command('env list'))).toContain('API_KEY')
    })

    it('deploys, after the one grant that the first attempt asks for', async () => {
      await grantAsAdvised('shop')
      expect(await operator.run(deployCommand('shop'))).toContain('is active')
    })

    it('sells to a user in Chromium', async () => {
      const page = await openPage('shop')
      for (const [field, value] of Object.entries({ name: ann.name, email: ann.email, password: PASSWORD }))
        await page.fill(`#signup [name=${field}]`, value)
      await page.click('#signup button')
      await page.click('#products li:has-text("mug") button')
      await page.fill('#address', ann.addressOf('cart-1'))
      await page.click('#pay')
      await page.getByText('Accept terms and confirm').click()
      ann.confirmed.add(ann.addressOf('cart-1'))
      await page.getByText('Tracking:').waitFor()
      expect(provider.ledger('charge')).toEqual(confirmedOrders())
      expect(await profile.cookies()).toMatchObject([{ name: 'shop-session', secure: true }])
    })
  })

  describe('in service', () => {
    it('lets the operator add credit', async () => {
      for (const customer of [bob, cy]) {
        await customer.signUp()
        await operator.run(`holdfast entity call account/${customer.name} credit 10000000`)
      }
      expect(await bob.overview()).toHaveProperty('balance', 10_010_000)
    })

    it('deploys and rolls back under load, and fails no request', async () => {
      let isDone = false
      const keepBuying = async (customer: Customer) => {
        for (let n = 1; !isDone; n++) await customer.buy(`load-${n}`)
      }
      const waitForEdition = (edition: string) =>
        expect.poll(() => provider.requests.slice(-10)).toMatchObject(Array(10).fill({ edition }))
      const deployAndRollBack = async () => {
        await waitForEdition('first edition')
        machine.edit('shop/payments.ts', { 'first edition': 'second edition' })
        await operator.run(deployCommand('shop'))
        await waitForEdition('second edition')
        await operator.run(guide('serverless', 'The basics').command('rollback'))
        await waitForEdition('first edition')
      }
      const changes = deployAndRollBack().finally(() => {
        isDone = true
      })
      await Promise.all([changes, keepBuying(bob), keepBuying(cy)])
      expect(provider.ledger('charge')).toEqual(confirmedOrders())
    })

    it('fires an alert while the runner is dead, and sells again after the next `up`', async () => {
      const section = guide('deploy', 'Monitoring with Compose')
      await operator.run(section.block('user-prometheus'))
      const rows = [...section.text.matchAll(/^\| `(.+?)` \| `(.+)` \|$/gm)]
      const targets = Object.fromEntries(rows.map(([, job, list]) => [job!, list!.split('`, `')]))
      const prometheus = await startPrometheus(machine.path('prometheus'), targets, { prefix: machine.networkPrefix })
      onTestFinished(() => prometheus.close())
      const firing = () => expect.poll(prometheus.firing, { interval: 250 })
      await expect.poll(() => prometheus.query('up == 1', 'instance'), { interval: 250 }).toHaveLength(5)
      await firing().not.toContain('HoldfastNoRunner')
      await machine.compose.kill(['runner'])
      await firing().toContain('HoldfastNoRunner')
      await up()
      await firing().not.toContain('HoldfastNoRunner')
      await bob.buy('after-outage')
    })
  })

  describe('a staging copy', () => {
    const sandbox = new Provider('test-key-0815')
    let staging: Terminal
    let steps: Section

    afterAll(async () => {
      await staging?.close()
      sandbox.close()
    })

    it("starts beside production, and answers queries about production's data", async () => {
      await leaveChargeUnanswered('pending')
      await leaveChargeUnanswered('unwanted')
      await waitForBackup('/backups/first')
      steps = guide('staging', 'Making a staging copy', {
        '127.0.0.1:8400': await freeAddress(),
        '127.0.0.1:8500': await freeAddress(),
        '127.0.0.1:8600': await freeAddress(),
        'shop=8800': 'shop=0',
        's3://backups/shop': join(machine.volume('backups'), 'first'),
        'https://sandbox.example.com': await sandbox.listen(),
        'order/1042': 'checkout/bob/unwanted',
        'app.ts': 'shop/app.ts',
        // The shop has no schedule.
        'holdfast schedule pause reports': '',
      })
      staging = machine.openTerminal('staging')
      await staging.run('tar -xOf holdfast-keys.tar etc/holdfast/saver/backup.key > backup.key')
      await staging.start(steps.block('holdfast start'), /"listening"/)
      await staging.start(steps.block('holdfast runner'), /"ready"/)
      expect(await staging.run('holdfast entity query account/ann balance --timeout 1m')).toMatch(/^8200$/m)
    })

    it('takes new secrets, repairs and a deploy, and starts no work', async () => {
      writeFileSync(machine.path('test-key.txt'), sandbox.secret)
      await staging.run(steps.block('env set'))
      expect(await staging.run(steps.block('app resume'), { exit: 5 })).toContain('checkout')
      await staging.run(steps.block('terminate'))
      expect(sandbox.requests).toEqual([])
    })

    it('sends the remaining charge to the sandbox once it is resumed', async () => {
      await staging.run(steps.block('--yes'))
      await staging.run('holdfast workflow result checkout/bob/pending --timeout 2m')
      expect(sandbox.ledger('charge')).toEqual([bob.addressOf('pending')])
    })

    it("has touched neither production's orders nor its provider", async () => {
      provider.unanswered.clear()
      for (const order of ['pending', 'unwanted']) await bob.waitFor(order, 'confirmed')
      expect(provider.requests.filter(({ cluster }) => !cluster.includes('holdfast-0'))).toEqual([])
    })
  })

  describe('a total loss', () => {
    const REPEATED = ['charging', 'unconfirmed', 'unknown', 'cart-1']
    const restoring = () => guide('backup', 'Restoring a cluster')
    let requestsBeforeLoss: number

    /** What Bob does after the last backup, and does again when he finds that the shop has forgotten it. */
    async function finishOrders(): Promise<void> {
      await bob.waitFor('charging', 'confirmed')
      await bob.confirm('unconfirmed')
      await bob.waitFor('unconfirmed', 'confirmed')
      expect(await bob.statusOf('unknown')).toBeUndefined()
      await bob.buy('unknown')
      await bob.buy('cart-1')
    }

    it('comes after charges that no backup knows of', async () => {
      await leaveChargeUnanswered('charging')
      await bob.place('unconfirmed')
      await bob.waitFor('unconfirmed', 'ready')
      await waitForBackup('/backups/first')
      await machine.compose.kill(['backup-follow', 'backup'])
      provider.unanswered.clear()
      await finishOrders()
      await machine.loseAllButBackups()
      requestsBeforeLoss = provider.requests.length
      expect(provider.ledger('charge')).toEqual(confirmedOrders())
    })

    it('leaves backups that are useless without their key', async () => {
      const verify = `holdfast backup verify ${join(machine.volume('backups'), 'first')}`
      expect(await machine.openTerminal('thief').run(verify, { exit: 5 })).toContain('are encrypted with the key')
    })

    it('is restored from the backups and the exported keys, with the shop paused', async () => {
      machine.edit('deploy/compose.yaml', { '/backups/first': '/backups/second' })
      await operator.run(guide('deploy', 'Restoring with Compose').block('backup restore'))
      await machine.waitUntilUp()
      await operator.run(restoring().command('app check'))
      await expect(bob.overview()).rejects.toThrow('status 503')
      expect(await operator.run(restoring().command('app resume'), { exit: 5 })).toContain('API_KEY')
      expect(provider.requests).toHaveLength(requestsBeforeLoss)
    })

    it('repeats those charges after the resume, and the provider recognizes each', async () => {
      await operator.run(restoring().command('--yes'))
      await finishOrders()
      const repeated = provider.requests.slice(requestsBeforeLoss).filter(({ kind }) => kind === 'charge')
      expect(new Set(repeated.map(({ address }) => address))).toEqual(
        new Set(REPEATED.map((order) => bob.addressOf(order))),
      )
      expect(provider.ledger('charge')).toEqual(confirmedOrders())
    })

    it('books no parcel twice', () => {
      expect(provider.ledger('label')).toEqual(confirmedOrders())
    })

    it('leaves the user in Chromium logged in, with her order', async () => {
      const page = await openPage('shop')
      expect(await page.textContent('#orders li')).toMatch(/ann\/cart:cart-1.*confirmed/)
    })
  })

  describe('a tenant that was erased by mistake', () => {
    let before: unknown
    let steps: Section

    it('is gone, also after a dry run that asks for --include-erased', async () => {
      await acme.signUp()
      await acme.buy('cart-1')
      await acme.fillCart()
      before = await acme.overview()
      const heading = 'Bringing back one tenant'
      const [selectors] = /--prefix .*/.exec(guide('backup', heading).block('--dry-run'))!
      steps = guide('backup', heading, {
        './backups': '/backups/second',
        '2027-01-31T12:00:00Z': await waitForBackup('/backups/second'),
        [selectors]: shopReadme(acme).block('--table'),
      })
      await operator.run(shopReadme(acme).block('erase-customer'))
      await operator.run(steps.block('backup list'))
      const plan = await operator.run(steps.block('--dry-run'), { exit: 1 })
      expect(plan).toMatch(/erased.*--include-erased.*dry run: 2 restored.* 2 in conflict/s)
      await expect(acme.logIn()).rejects.toThrow('status 401')
    })

    it("comes back with its login, orders, cart and credit, and undoes nobody's later order", async () => {
      await cy.buy('meanwhile')
      const other = await cy.overview()
      await operator.run(steps.block('app check', { '--at': '--include-erased --at' }))
      await acme.logIn()
      expect(await acme.overview()).toEqual(before)
      expect(await cy.overview()).toEqual(other)
    })

    it('has its unique e-mail address again', async () => {
      await expect(new Customer('eve', shop).signUp(acme.email)).rejects.toThrow('status 409')
    })

    it('can order again', async () => {
      await acme.buy('cart-2')
      expect(provider.ledger('charge')).toEqual(confirmedOrders())
    })
  })

  describe('a user who asks to be erased', () => {
    /** Her name is also in her e-mail address, her addresses and the ids of her runs. */
    async function rowsWithHerName(): Promise<string[]> {
      await operator.run('holdfast export --include-internal > ~/rows.jsonl')
      const rows = readFileSync(machine.path('rows.jsonl'), 'utf8').split('\n')
      const decoded = rows.map((row) => row.replaceAll(/(?<="\$?bytes":")[^"]*/g, (base64) => atob(base64)))
      return decoded.filter((row) => row.includes(zenobia.name))
    }

    it('is logged out, and her open order gives its stock back', async () => {
      const stock = () => operator.run('holdfast entity query stock/pencils available')
      await zenobia.signUp()
      await zenobia.buy('cart-1')
      const available = await stock()
      await zenobia.place('open')
      await zenobia.waitFor('open', 'ready')
      expect(await rowsWithHerName()).not.toEqual([])
      await operator.run(shopReadme(zenobia).block('erase-customer'))
      await expect(zenobia.overview()).rejects.toThrow('status 401')
      expect(await stock()).toBe(available)
    })

    it('leaves only the ids of her runs in the log, as the guide says', async () => {
      // These two would expire by themselves after a minute.
      await operator.run('holdfast workflow delete erase-customer --all --status completed')
      await operator.run(`holdfast delete --prefix '["shop","attempts"]'`)
      const rows = await rowsWithHerName()
      expect(rows.filter((row) => !row.startsWith('{"key":[["$app","$logs"'))).toEqual([])
      expect(rows.join().replaceAll(`checkout/${zenobia.name}/`, '')).not.toContain(zenobia.name)
    })
  })

  describe('the other templates', () => {
    it('get users and ports from the next `up`', async () => {
      const apps = Object.keys(OTHER_TEMPLATES)
      const ports = apps.map((_, index) => 7801 + index)
      const append = (item: string, more: string[]) => ({ [item]: [item, ...more].join('\n      - ') })
      machine.edit('deploy/compose.yaml', {
        'APPS: shop': `APPS: shop ${apps.join(' ')}`,
        '--apps=shop': `--apps=shop,${apps.join()}`,
        ...append(
          '--http=shop=7800',
          apps.map((app, index) => `--http=${app}=${ports[index]}`),
        ),
        ...append(
          '127.0.0.1:7800:7800',
          ports.map((port) => `127.0.0.1:${port}:${port}`),
        ),
      })
      await up()
      expect((await operator.run('holdfast user list')).split(/\s+/)).toEqual(expect.arrayContaining(apps))
    })

    it.each(Object.entries(OTHER_TEMPLATES))('%s works in Chromium', async (app, { expectToWork }) => {
      await machine.createProject(app, '--omit=dev')
      expect(await operator.run(deployCommand(app))).not.toContain('warning')
      await expectToWork(await openPage(app), operator)
    })
  })

  describe("the shop's last day", () => {
    const query = (sql: string) => queryFolder(machine.path('shop-export'), sql)
    /** The confirmed orders of all except the erased user. */
    const keptOrders = () => confirmedOrders().filter((address) => !zenobia.confirmed.has(address))

    it('ends with an export that has each confirmed order, and no other', async () => {
      await operator.run(guide('export', 'Exporting with Compose').block('holdfast export'))
      const orders = await query(`select address from 'tables/orders.jsonl' where status = 'confirmed'`)
      expect(orders.map(({ address }) => address).sort()).toEqual(keptOrders())
    })

    it('has the checkout of each order in that export, with its tracking numbers', async () => {
      const runs = await query(`
        select runs.input.address from 'runs/checkout.jsonl' as runs
        join 'tables/orders.jsonl' as orders on orders.runId = runs.id and orders.trackingNumbers = runs.result`)
      // The tenant that was erased by mistake got its rows and entities back, but not its run.
      const expected = keptOrders().filter((address) => address !== acme.addressOf('cart-1'))
      expect(runs.map(({ address }) => address).sort()).toEqual(expected)
    })

    it('has balances in that export that match the orders', async () => {
      const rows = await query(queryOfGuide())
      const granted = rows.map(({ customer, spent, credit }) => [customer, Number(spent) + Number(credit)])
      expect(Object.fromEntries(granted)).toEqual({ ann: 10_000, acme: 10_000, bob: 10_010_000, cy: 10_010_000 })
    })
  })

  describe("the tutorial's app", () => {
    it('takes the place of the shop, whose user is back to what the Compose file grants', async () => {
      await operator.run('holdfast app delete shop --yes --timeout 2m')
      await operator.run('holdfast user delete shop')
      await operator.run('holdfast role delete shop')
      await up()
      expect(await operator.run('holdfast role list')).not.toContain('"$table","orders"')
    })

    it('deploys without a grant or a warning', async () => {
      // The tutorial starts from the template `minimal`.
      cpSync(join(root, 'docs/snippets/tutorial'), machine.path('minimal'), { recursive: true })
      const steps = new Section('docs/tutorial.md', '9. Deploy it', { '~/shop': '~/minimal' })
      expect(await operator.run(steps.block('admin deploy'))).not.toContain('warning')
    })

    it("completes an anonymous customer's order", async () => {
      const page = await openPage('shop')
      const order = await page.evaluate(async () => (await fetch('/product/lamp/buy', { method: 'POST' })).json())
      const ship = () => operator.run(`holdfast workflow signal order/${order} shipped '"TRACK-1"' --wait`)
      await expect.poll(ship, RARELY).toContain('paid $40, shipped as TRACK-1')
    })
  })

  describe('in the end', () => {
    it('the daily job has backed up both clusters', () => {
      expect(readFileSync(join(LOGS, 'backup.log'), 'utf8').match(/deleted 0 backups/g)).toHaveLength(2)
    })

    it('the provider has charged each confirmed order once, and no other', () => {
      expect(provider.ledger('charge')).toEqual(confirmedOrders())
    })
  })
})
