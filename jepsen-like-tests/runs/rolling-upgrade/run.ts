/**
 * Upgrades three nodes, two runners and two self-managed hosts, over TLS. The made-up next version has a new field in
 * requests and a new form of stored runs. All processes go forward, back and forward again, and then the test deploys,
 * finalizes and rolls back. Meanwhile callers keep runs open, a consumer adds up deposits, and pages of the old version
 * watch a list. A few hundred jobs wait under two limits that other jobs share, an ordered queue grows, and a run
 * continues as new. Once the upgrade is finalized, a release stores the forms that need that. No call or watch may fail, no watch may go back, no limit may be exceeded, and all counts must be
 * exact.
 */
import assert from 'node:assert/strict'
import { cp, glob, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { App } from '../../../src/app/index.js'
import type { Build } from '../../cluster/builds.js'
import { Environment } from '../../cluster/environment.js'
import { STUCK_AFTER_MS, waitUntilReady } from '../../cluster/health.js'
import { type NodeProcess, ProcessCluster, runCli, waitUntil } from '../../cluster/processes.js'
import type { Scope } from '../../runner/command.js'
import { Backend, closeCaller, openCaller } from './backend.js'
import { startBalancer } from './balancer.js'
import { Failures } from './failures.js'
import { Machine } from './machine.js'
import { NEW_TYPES, NewForms } from './new-forms.js'
import { Page } from './page.js'
import { APPS, type AppName, installProject, type Project } from './project.js'
import { deployTemplates, listTemplates, startTemplates, type Template } from './templates.js'

const MACHINES = 2
/** After each step, every page and backend must make so many more calls. */
const CALLS_PER_STEP = 2

interface Options {
  readonly scope: Scope
  readonly oldBuild: Build
  readonly newBuild: Build
  /** The timeout of each call. */
  readonly timeoutMs: number
  /** Takes only one node back, and skips the templates, the deploy before the way back, and the new stored forms. */
  readonly isShort: boolean
  /** How a planted fault shows. A call may only time out because of it, so a violation also quotes such a line of the logs. */
  readonly symptom: RegExp | undefined
}

/** Follows the guide to upgrades forward, back and forward again, while two apps are in use. Returns the violations. */
export async function runRollingUpgrade(options: Options): Promise<string[]> {
  const { scope, oldBuild, newBuild, isShort } = options
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-rolling-upgrade-'))
  let hasPassed = false
  scope.defer(folder, () => (hasPassed ? rm(folder, { recursive: true }) : console.log(`the logs are in ${folder}`)))
  const cluster = await ProcessCluster.start({
    build: oldBuild,
    hasTls: true,
    hasSeparateHosts: true,
    onCreated: (created) => scope.defer('nodes', () => created.stop()),
  })
  const environment = new Environment({
    scope,
    name: 'machine',
    folder,
    certs: cluster.certs!,
    endpoints: cluster.endpoints,
  })
  const old = await installProject(oldBuild, { oldBuild, folder: join(folder, 'old') })
  const next = await installProject(newBuild, { oldBuild, folder: join(folder, 'next') })
  const templates = isShort ? [] : await listTemplates(oldBuild)
  const upgrade = new RollingUpgrade({ ...options, folder, cluster, environment, old, next, templates })
  const violation = await Promise.race([upgrade.run(), upgrade.failures.first])
  hasPassed = violation === undefined
  if (violation === undefined) return []
  const line = options.symptom && (await findInLogs(folder, options.symptom))
  return [line === undefined ? violation : `${violation}; the logs have ${line}`]
}

async function findInLogs(folder: string, pattern: RegExp): Promise<string | undefined> {
  for await (const file of glob(join(folder, '*.log'))) {
    const line = (await readFile(file, 'utf8')).split('\n').find((each) => pattern.test(each))
    if (line !== undefined) return line
  }
  return undefined
}

interface Setup extends Options {
  readonly folder: string
  readonly cluster: ProcessCluster
  readonly environment: Environment
  readonly old: Project
  readonly next: Project
  readonly templates: readonly Template[]
}

/** Those who use one of the apps. */
interface Users {
  readonly app: AppName
  readonly page: Page
  readonly backend: Backend
}

class RollingUpgrade {
  readonly failures = new Failures()
  readonly #setup: Setup
  readonly #startedAt = performance.now()
  readonly #machines: Machine[] = []
  readonly #users: Users[] = []

  constructor(setup: Setup) {
    this.#setup = setup
  }

  async run(): Promise<undefined> {
    const { cluster, environment, old, next, templates, isShort } = this.#setup
    await this.#step('installing the old version', () => this.#install())
    await this.#step('deploying its templates', () => deployTemplates(environment, old, templates))
    await this.#step('opening pages', () => this.#startUsers())
    const journal = await environment.cli(old, ['workflow', 'journal', 'order/order-0', '--app', 'shop'])

    await this.#switchNodes(cluster.nodes, next)
    await this.#switchMachines(this.#machines.slice(0, 1), next)
    await this.#step('finalizing too early', () => this.#expectEarlyStepsRefused())
    await this.#switchMachines(this.#machines.slice(1), next)
    if (!isShort) await this.#tryNewVersionAndUndo()

    const someOf = <T>(all: readonly T[]) => (isShort ? all.slice(0, 1) : all)
    await this.#switchMachines(this.#machines, old)
    await this.#switchNodes(someOf(cluster.nodes), old)
    await this.#switchNodes(someOf(cluster.nodes), next)
    await this.#switchMachines(this.#machines, next)

    await this.#switchCallers(next)
    await this.#step('deploying with the new version', () => this.#deploy(next))
    const hasNewFormat = await this.#step('finalizing', () => this.#finalize())
    const newForms = isShort ? undefined : await this.#storeNewForms()
    await this.#step('rolling back to a release of the old version', () =>
      environment.cli(next, ['rollback', 'shop', '1', '--drop', NEW_TYPES.join()]),
    )
    if (hasNewFormat) await this.#step('using the old version', () => this.#expectOldVersionRefused())
    if (newForms !== undefined)
      await this.#step('reading the new forms', () => this.#withNewForms((app) => newForms.check(app)))

    await this.#finishUsers()
    await this.#step('checking the stored data', () => this.#checkData(journal))
    await this.#step('starting the templates', () => startTemplates(environment, next, templates))
    assert.deepEqual(
      cluster.nodes.flatMap((node) => node.unexpectedExits),
      [],
    )
  }

  /** Takes a step of the operator, and then waits until all users have been served again. */
  async #step<T>(description: string, action: () => Promise<T>): Promise<T> {
    this.failures.step = description
    console.log(`${Math.round((performance.now() - this.#startedAt) / 1_000)} s: ${description}`)
    const result = await action()
    const countCalls = () => this.#users.flatMap(({ page, backend }) => [page.deposits, backend.rounds])
    const before = countCalls()
    const haveProgressed = async () => countCalls().every((calls, at) => calls >= before[at]! + CALLS_PER_STEP) || null
    await waitUntil(`calls after ${description}`, STUCK_AFTER_MS, haveProgressed)
    return result
  }

  async #install(): Promise<void> {
    const { cluster, environment, folder, old, templates } = this.#setup
    const deployed = ['shop', ...templates.map(({ name }) => name)]
    const hosts = ['runner', 'site', ...deployed].flatMap((name) => ['--host', `${name}=127.0.0.1`])
    const apps = ['site', ...deployed].join()
    await runCli(['cert', 'create', cluster.certs!, '--apps', apps, ...hosts, '--user', 'backend'], old.build)
    for (const app of deployed)
      await cp(join(cluster.certs!, `host-${app}`), join(folder, 'apps', app), { recursive: true })
    await runCli(['env', 'create-key', join(folder, 'secrets.key')], old.build)
    const permissions: [user: string, permissions: string[]][] = [
      ['runner', ['runner:*']],
      ['backend', APPS.flatMap((app) => [`call:${app}/*`, `view:${app}/*`, `inspect:${app}/*`])],
      ...APPS.map((app): [string, string[]] => [app, [`host:${app}`]]),
      ...templates.map(({ name }): [string, string[]] => [name, [`host:${name}`, 'read:*', 'write:*']]),
    ]
    const root = await environment.connect(old)
    for (const [user, granted] of permissions) {
      await root.auth.putRole(user, granted)
      await root.auth.putUser(user, { roles: [user] })
    }
    await root.close()
    while (this.#machines.length < MACHINES) this.#machines.push(await Machine.create(environment))
    await Promise.all(this.#machines.flatMap((machine) => [machine.startRunner(old), machine.startHost(old)]))
    await this.#deploy(old)
  }

  async #startUsers(): Promise<void> {
    const { scope, environment, old, timeoutMs } = this.#setup
    const { failures } = this
    for (const app of APPS) {
      const url = await startBalancer(
        scope,
        this.#machines.map(({ ports }) => ports[app]),
      )
      const backend = new Backend({ name: app, environment, timeoutMs, failures })
      await backend.start(old)
      this.#users.push({ app, backend, page: await Page.open(old.build, { url, timeoutMs, failures }) })
    }
  }

  async #switchNodes(nodes: readonly NodeProcess[], project: Project): Promise<void> {
    for (const node of nodes) {
      await this.#step(`restarting a node with ${this.#nameOf(project)}`, async () => {
        await node.kill('SIGTERM')
        node.build = project.build
        node.start()
        await waitUntilReady(node)
      })
    }
  }

  async #switchMachines(machines: readonly Machine[], project: Project): Promise<void> {
    for (const machine of machines)
      await this.#step(`restarting a runner and a host with ${this.#nameOf(project)}`, () => machine.switchTo(project))
  }

  async #switchCallers(project: Project): Promise<void> {
    await this.#step(`restarting the callers with ${this.#nameOf(project)}`, () =>
      Promise.all(this.#users.map(({ backend }) => backend.restart(project))),
    )
  }

  /** Takes the last step that can be undone, and undoes it. */
  async #tryNewVersionAndUndo(): Promise<void> {
    const { environment, old, next } = this.#setup
    await this.#switchCallers(next)
    await this.#step('deploying with the new version', () => this.#deploy(next))
    await this.#step('rolling that deploy back', () => environment.cli(next, ['rollback', 'shop']))
    await this.#switchCallers(old)
  }

  async #expectEarlyStepsRefused(): Promise<void> {
    const { environment, next } = this.#setup
    const finalize = (app: AppName) => environment.cli(next, ['app', 'finalize-upgrade', app])
    await Promise.all([
      assert.rejects(finalize('shop'), /not finalized: the runner .* has Holdfast/),
      assert.rejects(finalize('site'), /not finalized: the host .* has Holdfast/),
      assert.rejects(this.#deploy(next), /some runners of shop are older/),
    ])
  }

  /** Returns whether the new version has another format. A real release may have none. */
  async #finalize(): Promise<boolean> {
    const { environment, next } = this.#setup
    await environment.cli(next, ['node', 'finalize-upgrade'])
    const outputs = await Promise.all(
      APPS.map((app) => environment.cli(next, ['app', 'finalize-upgrade', app, '--json'])),
    )
    return outputs.map((output) => JSON.parse(output)).some(({ previousFormat, format }) => format > previousFormat)
  }

  /** Every process is restarted afterwards, so that what is read later comes from the disks. */
  async #storeNewForms(): Promise<NewForms> {
    const { cluster, next } = this.#setup
    const newForms = new NewForms()
    await this.#step('storing the new forms', () => this.#withNewForms((app) => newForms.write(app)))
    await this.#switchNodes(cluster.nodes, next)
    await this.#switchMachines(this.#machines, next)
    return newForms
  }

  /** Deploys the release that has the new forms, and calls it as the administrator. */
  async #withNewForms(action: (app: App) => Promise<void>): Promise<void> {
    const { environment, next, timeoutMs } = this.#setup
    await this.#deploy(next, 'new-forms.js')
    await using db = await environment.connect(next)
    const { createApp } = await next.build.app()
    await using app = await createApp(db, { name: 'shop', timeout: timeoutMs })
    await action(app)
  }

  /** The errors of the old caller also show that the new form of runs is in use by now. */
  async #expectOldVersionRefused(): Promise<void> {
    const { environment, old } = this.#setup
    const machine = await Machine.create(environment)
    await assert.rejects(machine.startHost(old), /site has format \d+.*upgrade Holdfast in this process/)
    for (const { backend } of this.#users) {
      const caller = await openCaller(old, backend.options)
      const history = caller.app.getRun('order', backend.orders.at(-1)!).history()
      await assert.rejects(history, /stored in format \d+.*upgrade Holdfast in this process/)
      await closeCaller(caller)
    }
    await machine.startRunner(old)
    const readStatus = () => environment.cli(this.#setup.next, ['app', 'status', 'shop'])
    assert.match(await readStatus(), /can start no host of shop, .*has been finalized/)
    assert.equal(await machine.isRunnerReady(), false)
    await machine.stopRunner()
  }

  async #finishUsers(): Promise<void> {
    this.failures.step = 'finishing the open runs'
    for (const { app, page, backend } of this.#users.splice(0)) {
      await page.finish()
      await backend.finish({ pageDeposits: page.deposits })
      const runs = `${backend.orders.length} orders, ${backend.waitingWork.jobCount} jobs under limits`
      console.log(`${app}: ${page.deposits} deposits of a page, ${backend.rounds} of a caller, ${runs}`)
    }
  }

  /** `journal` is the output of the old version's `holdfast workflow journal`. */
  async #checkData(journal: string): Promise<void> {
    const { environment, next } = this.#setup
    for (const app of APPS) await environment.cli(next, ['app', 'check', app, '--modules', 'new-forms.js'])
    const { checkReplay } = await next.build.testing()
    await checkReplay(next.definitions.order, journal)
  }

  #deploy(project: Project, entry = 'app.js'): Promise<string> {
    return this.#setup.environment.cli(project, ['deploy', entry, '--app', 'shop'])
  }

  #nameOf(project: Project): string {
    return project === this.#setup.old ? 'the old version' : 'the new version'
  }
}
