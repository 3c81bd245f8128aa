import assert from 'node:assert/strict'
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Holdfast } from '../../../src/client/index.js'
import { freePorts } from '../../../src/common/process/free-ports.js'
import { type Build, THIS_BUILD } from '../../cluster/builds.js'
import { differingDigests, STUCK_AFTER_MS, waitUntilHealthy } from '../../cluster/health.js'
import { NodeProcess, ProcessCluster, runCli, waitUntil } from '../../cluster/processes.js'
import type { Scope } from '../../runner/command.js'
import { APPS, becomes, Caller } from './caller.js'
import { Checks } from './checks.js'
import { Environment, type Machine, SECRET, stopMachine } from './environment.js'
import { checkHttp, checkSocket } from './gateway.js'
import { type Installation, install } from './installation.js'
import { DURABLE_RUN } from './open-work.js'
import {
  checkBucket,
  checkLogin,
  checkSchedules,
  checkTable,
  checkTtls,
  createUsers,
  writeBucket,
  writeRows,
} from './stored-data.js'
import { Traffic } from './traffic.js'

const AS_CI = { user: 'user-ci' }
const AS_SAVER = { user: 'user-saver' }
const LOCK = ['work', 'lock']

interface Options {
  readonly scope: Scope
  readonly nodes: number
  readonly oldBuild: Build
  /** This checkout, with a retention that lets ranges merge within seconds. */
  readonly mergingBuild: Build
}

/** Follows the operations guide's upgrade with two apps in use, and then restores their backups. Returns the violations. */
export async function runAppUpgrade(options: Options): Promise<string[]> {
  const { scope, nodes, oldBuild } = options
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-upgrade-'))
  let hasPassed = false
  scope.defer(folder, () => (hasPassed ? rm(folder, { recursive: true }) : console.log(`the logs are in ${folder}`)))
  const cluster = await ProcessCluster.start({
    nodes,
    build: oldBuild,
    hasTls: true,
    onCreated: (created) => scope.defer('nodes', () => created.stop()),
  })
  const installations = {
    old: await install(oldBuild, join(folder, 'old')),
    new: await install(THIS_BUILD, join(folder, 'new')),
  }
  const violations = await new AppUpgrade({ ...options, ...installations, folder, cluster }).run()
  hasPassed = violations.length === 0
  return violations
}

interface Setup extends Options {
  readonly old: Installation
  readonly new: Installation
  readonly folder: string
  readonly cluster: ProcessCluster
}

/**
 * Work is opened in batches, which are named after the moment at which they are finished. The old build opens `mixed`
 * and `last` before anything is upgraded, and `soon` just before the hosts are. The new build opens `later` on hosts of
 * both builds.
 */
class AppUpgrade {
  readonly #setup: Setup
  readonly #checks = new Checks()
  readonly #environment: Environment
  readonly #backups: string
  #root!: Holdfast
  #oldCallers: Caller[] = []
  #newCallers: Caller[] = []
  #machines: Machine[] = []
  #traffic: Traffic[] = []
  #expiresAt = 0

  constructor(setup: Setup) {
    this.#setup = setup
    this.#environment = this.#environmentOf('upgraded', setup.cluster)
    this.#backups = join(setup.folder, 'backups')
  }

  async run(): Promise<string[]> {
    await this.#installOldRelease()
    await this.#writeWithOldRelease()
    const lock = await this.#oldCallers[0]!.db.lock(LOCK, { ttl: '1m' })
    await this.#upgradeNodes()
    await this.#upgradeFirstMachine()
    await this.#upgradeSecondMachine()
    await this.#checks.run('a lock that the old build holds', async () => {
      const { db } = this.#newCallers[0]!
      assert.equal(await db.tryLock(LOCK), undefined)
      await this.#oldCallers[0]!.db.batch([lock.guard, { put: ['work', 'guarded'], value: true }])
      const [next] = await Promise.all([db.lock(LOCK), lock.release()])
      assert.ok(next.token > lock.token, 'the fencing token has not grown')
      await next.release()
    })
    await this.#finalize()
    await this.#useNewFeatures()
    await this.#mergeRanges()
    await this.#restoreOldBackup()
    await this.#restoreExtendedBackup()
    this.#checks.begin('done')
    return this.#checks.violations
  }

  async #installOldRelease(): Promise<void> {
    const { old, folder, cluster } = this.#setup
    const environment = this.#environment
    this.#checks.begin('installing the old release')
    const hosts = ['runner', ...APPS].flatMap((name) => ['--host', `${name}=127.0.0.1`])
    const users = ['ci', 'saver', 'backend'].flatMap((name) => ['--user', name])
    await runCli(['cert', 'create', cluster.certs!, ...hosts, ...users], old.build)
    await cp(join(cluster.certs!, 'host-shop'), join(folder, 'apps/shop'), { recursive: true })
    await runCli(['env', 'create-key', join(folder, 'secrets.key')], old.build)
    const root = await environment.connect(old)
    await createUsers(root)
    await root.close()
    this.#root = await environment.connect(this.#setup.new)
    this.#machines = await Promise.all([environment.startMachine(old), environment.startMachine(old)])
    await environment.cli(old, ['env', 'set', 'shop', 'API_KEY', '--secret'], { ...AS_CI, input: SECRET })
    await environment.cli(old, ['deploy', 'app.js', '--app', 'shop'], AS_CI)
    this.#oldCallers = await Caller.ofApps(environment, old)
  }

  async #writeWithOldRelease(): Promise<void> {
    const { old } = this.#setup
    const callers = this.#oldCallers
    this.#checks.begin('writing data and backups with the old release')
    await this.#checks.open(callers, 'mixed')
    await this.#environment.cli(old, ['backup', 'create', this.#backups], AS_SAVER)
    for (const { app } of callers) await app.schedule('yearly').pause()
    await this.#checks.open(callers, 'last')
    this.#expiresAt = await writeRows(callers[0]!)
    // A copy of the location keeps the chain as the old build has left it.
    await this.#environment.cli(old, ['backup', 'create', this.#backups], AS_SAVER)
    await cp(this.#backups, `${this.#backups}-old`, { recursive: true })
    this.#traffic = callers.map((caller) => new Traffic(caller))
  }

  async #upgradeNodes(): Promise<void> {
    this.#checks.begin('upgrading the nodes')
    await this.#restartNodes(THIS_BUILD)
    await this.#expectHosts(this.#setup.old)
    await this.#checks.open(this.#oldCallers, 'soon')
  }

  async #upgradeFirstMachine(): Promise<void> {
    const { old, new: current } = this.#setup
    const checks = this.#checks
    checks.begin('running runners and hosts of both releases')
    this.#newCallers = await Caller.ofApps(this.#environment, current)
    for (const [index, caller] of this.#oldCallers.entries()) caller.inspector = this.#newCallers[index]!.app
    this.#traffic.push(...this.#newCallers.map((caller) => new Traffic(caller)))
    await this.#expectHosts(old)
    await this.#replaceOldestMachine()
    await this.#expectHosts(old, current)
    await Promise.all([checks.finish(this.#oldCallers, 'mixed'), checks.open(this.#newCallers, 'later')])
    for (const { url } of this.#machines) await checks.run('HTTP', () => checkHttp(url))
    await checks.run('a deploy by the new release', () =>
      assert.rejects(this.#deployNextRelease(this.#environment), /upgrade the runners/),
    )
    await checks.run('a deploy by the old release', () =>
      this.#environment.cli(old, ['deploy', 'app.js', '--app', 'shop'], AS_CI),
    )
  }

  async #upgradeSecondMachine(): Promise<void> {
    const checks = this.#checks
    checks.begin('running the old code on runners and hosts of the new release')
    await this.#replaceOldestMachine()
    await this.#expectHosts(this.#setup.new)
    await checks.finish(this.#oldCallers, 'soon')
    await checks.forEach(this.#oldCallers.slice(0, 1), 'the table', checkTable)
    await checks.run('a socket', () => checkSocket(this.#machines[0]!.url))
  }

  async #finalize(): Promise<void> {
    this.#checks.begin('finalizing, and deploying the next release')
    await this.#environment.cli(this.#setup.new, ['node', 'finalize-upgrade'])
    await this.#switchToNextRelease(this.#environment, this.#machines)
    const finish = (traffic: Traffic) => this.#checks.forEach([traffic.caller], 'the traffic', () => traffic.finish())
    await Promise.all(this.#traffic.map(finish))
    for (const caller of this.#oldCallers) await caller.close()
  }

  async #useNewFeatures(): Promise<void> {
    const checks = this.#checks
    const callers = this.#newCallers
    checks.begin('using new features, and extending the backup')
    await checks.forEach(callers, 'a durable run', (caller) => DURABLE_RUN.open(caller, `durable-${caller.name}`))
    await writeBucket(callers[0]!)
    await checks.run('an incremental backup', async () => {
      const output = await this.#environment.cli(this.#setup.new, ['backup', 'create', this.#backups], AS_SAVER)
      assert.match(output, /incremental/)
      await runCli(['backup', 'verify', this.#backups])
    })
    await this.#finishLastWork(callers)
    await this.#checkEverythingElse(this.#environment, callers, this.#machines[0]!)
    await checks.run('a rollback to a release of the old build', async () => {
      await this.#environment.cli(this.#setup.new, ['rollback', 'shop', '--drop', 'archive,checkout'], AS_CI)
      await checkHttp(this.#machines[0]!.url)
    })
    const logs = await this.#environment.cli(this.#setup.new, ['logs', 'shop', '--tail', '2000'])
    await writeFile(join(this.#setup.folder, 'shop.log'), logs)
    await this.#stopApps(callers, this.#machines)
  }

  async #mergeRanges(): Promise<void> {
    const { cluster, mergingBuild } = this.#setup
    const db = this.#root
    this.#checks.begin('merging ranges')
    await this.#environment.cli(this.#setup.new, ['placement', 'configure', '--merge-ranges', 'on'])
    await this.#restartNodes(mergingBuild)
    await this.#checks.run('a merge', async () => {
      const keys = ['queue/1', 'queue/2']
      for (const key of [...keys, 'queue0']) await db.cluster.split(key)
      const before = (await db.cluster.ranges()).length
      for (const key of keys) await db.put(key, true)
      for (const key of keys) await db.delete(key)
      await becomes(async () => (await db.cluster.ranges()).length, before - 1)
    })
    await waitUntilHealthy(cluster, db, STUCK_AFTER_MS)
    this.#checks.violations.push(...(await differingDigests(db)))
    await db.close()
    for (const node of cluster.nodes) await node.close()
    this.#checks.violations.push(
      ...cluster.nodes.flatMap((node) => node.unexpectedExits.map((exit) => exit.description)),
    )
  }

  async #restoreOldBackup(): Promise<void> {
    this.#checks.begin('restoring the backup of the old release')
    await this.#withRestored(`${this.#backups}-old`, 'app.js', async (environment, callers, machine) => {
      await this.#checks.finish(callers, 'mixed', 'last')
      await this.#switchToNextRelease(environment, [machine])
      await this.#checks.finishUnderNextRelease(callers, 'mixed', 'last')
      await this.#checks.forEach(callers, 'a durable run', async (caller) => {
        await DURABLE_RUN.open(caller, `durable-${caller.name}`)
        await DURABLE_RUN.finish(caller, `durable-${caller.name}`)
      })
      await writeBucket(callers[0]!)
    })
  }

  async #restoreExtendedBackup(): Promise<void> {
    this.#checks.begin('restoring the backup that the new release has extended')
    await this.#withRestored(this.#backups, 'next.js', (_, callers) => this.#finishLastWork(callers))
  }

  /** Restores a backup to one node, resumes its apps on one machine, and checks them after `finishWork`. */
  async #withRestored(
    location: string,
    module: string,
    finishWork: (environment: Environment, callers: Caller[], machine: Machine) => Promise<void>,
  ): Promise<void> {
    const name = `restored-${module.replace('.js', '')}`
    const cluster = await this.#restore(location, name)
    const environment = this.#environmentOf(name, cluster)
    for (const app of APPS) await environment.cli(this.#setup.new, ['app', 'resume', app])
    const machine = await environment.startMachine(this.#setup.new, module)
    const callers = await Caller.ofApps(environment, this.#setup.new)
    await finishWork(environment, callers, machine)
    await this.#checkEverythingElse(environment, callers, machine)
    await this.#stopApps(callers, [machine])
    await cluster.stop()
  }

  async #restore(location: string, name: string): Promise<ProcessCluster> {
    const { scope, folder, cluster: original } = this.#setup
    const [listen, peerListen, http] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`) as [
      string,
      string,
      string,
    ]
    const directory = join(folder, name)
    await runCli(['backup', 'restore', location, '--data-dir', directory, '--peers', peerListen, '--name', name])
    const node = new NodeProcess({
      addresses: { listen, peerListen, http },
      directory,
      logFile: `${directory}.log`,
      join: [peerListen],
      flags: ['--certs', join(original.certs!, 'node-all')],
    })
    scope.defer(name, () => node.close())
    node.start()
    await waitUntilReady(node)
    return new ProcessCluster([node])
  }

  /** Finishes what was open when the new build took its backup. */
  async #finishLastWork(callers: readonly Caller[]): Promise<void> {
    await Promise.all([
      this.#checks.finish(callers, 'last', 'later'),
      this.#checks.finishUnderNextRelease(callers, 'mixed', 'soon', 'last', 'later'),
      this.#checks.forEach(callers, 'a durable run', (caller) => DURABLE_RUN.finish(caller, `durable-${caller.name}`)),
    ])
  }

  async #checkEverythingElse(environment: Environment, callers: readonly Caller[], { url }: Machine): Promise<void> {
    const { new: current } = this.#setup
    const checks = this.#checks
    const [caller] = callers as [Caller]
    await Promise.all([
      checks.run('the table', () => checkTable(caller)),
      checks.run('TTLs', () => checkTtls(caller, this.#expiresAt)),
      checks.run('a bucket', () => checkBucket(caller)),
      checks.run('a password', () => checkLogin(environment, current)),
      checks.run('HTTP', () => checkHttp(url)),
      checks.run('a socket', () => checkSocket(url)),
      checks.forEach(callers, 'schedules', checkSchedules),
    ])
    for (const app of APPS)
      await checks.run(`app check ${app}`, () =>
        environment.cli(current, ['app', 'check', app, '--modules', 'next.js']),
      )
  }

  async #restartNodes(build: Build): Promise<void> {
    for (const node of this.#setup.cluster.nodes) {
      await node.kill('SIGTERM')
      node.build = build
      node.start()
      await waitUntilReady(node)
    }
  }

  async #replaceOldestMachine(): Promise<void> {
    this.#machines.push(await this.#environment.startMachine(this.#setup.new))
    await stopMachine(this.#machines.shift()!)
  }

  /** Waits until every caller has been answered by hosts of each of these releases, and of no other. */
  async #expectHosts(...installations: Installation[]): Promise<void> {
    const versions = installations.map(({ version }) => version)
    const expect = (traffic: Traffic) =>
      this.#checks.forEach([traffic.caller], 'the hosts', () => traffic.expectHosts(...versions))
    await Promise.all(this.#traffic.map(expect))
  }

  async #switchToNextRelease(environment: Environment, machines: readonly Machine[]): Promise<void> {
    await this.#deployNextRelease(environment)
    for (const machine of machines) {
      const earlier = machine.host
      machine.host = await environment.startHost(this.#setup.new, 'next.js')
      await earlier.stop()
    }
  }

  #deployNextRelease(environment: Environment): Promise<string> {
    return environment.cli(this.#setup.new, ['deploy', 'next.js', '--app', 'shop', '--min-healthy-time', '0'], AS_CI)
  }

  async #stopApps(callers: readonly Caller[], machines: readonly Machine[]): Promise<void> {
    for (const caller of callers) await caller.close()
    await Promise.all(machines.map(stopMachine))
  }

  #environmentOf(name: string, { endpoints }: ProcessCluster): Environment {
    const { scope, folder, cluster } = this.#setup
    return new Environment({ scope, name, folder, certs: cluster.certs!, endpoints })
  }
}

async function waitUntilReady(node: NodeProcess): Promise<void> {
  await waitUntil('/readyz', STUCK_AFTER_MS, async () => !node.isUp || (await node.isReady()) || null)
  if (!node.isUp) throw new Error(`a node ${node.unexpectedExits.at(-1)?.description}`)
}
