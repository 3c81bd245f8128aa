/**
 * Upgrades from the previous release, on a cluster with TLS. The old build runs one project both as a deployed app and
 * on self-managed hosts, leaves every kind of work open (`open-work.ts`), and takes a full and an incremental backup.
 * The nodes are replaced one by one, then the runner and the host, and no call may fail. The old release must keep
 * serving without a deploy, and again after finalizing and a rollback. Then changed code is deployed. Keys, tables,
 * buckets, entities and indexes must be intact, and all open runs must finish. The same must hold after the new build
 * has restored the old backups, both as they were and after it has extended them.
 */
import assert from 'node:assert/strict'
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import type { Holdfast } from '../../../src/client/index.js'
import { freePorts } from '../../../src/common/process/free-ports.js'
import { type Build, THIS_BUILD } from '../../cluster/builds.js'
import { Environment } from '../../cluster/environment.js'
import { differingDigests, STUCK_AFTER_MS, waitUntilHealthy, waitUntilReady } from '../../cluster/health.js'
import { NodeProcess, ProcessCluster, runCli } from '../../cluster/processes.js'
import type { Scope } from '../../runner/command.js'
import { APPS, Caller } from './caller.js'
import { Checks } from './checks.js'
import { checkHttp, checkSocket } from './gateway.js'
import { type Installation, install } from './installation.js'
import { type Machine, SECRET, startMachine, stopMachine } from './machine.js'
import { ENTITIES, RUNS } from './open-work.js'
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
const CREATE_BACKUP = ['backup', 'create', '--backup-key', 'none']
const LOCK = ['work', 'lock']

interface Options {
  readonly scope: Scope
  readonly nodes: number
  readonly oldBuild: Build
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
    old: await install(oldBuild, join(folder, 'old'), 'app.js'),
    unchanged: await install(THIS_BUILD, join(folder, 'unchanged'), 'app.js'),
    new: await install(THIS_BUILD, join(folder, 'new'), 'next.js'),
  }
  const violations = await new AppUpgrade({ ...options, ...installations, folder, cluster }).run()
  hasPassed = violations.length === 0
  return violations
}

interface Setup extends Options {
  readonly old: Installation
  /** The old release's code on the new SDK. */
  readonly unchanged: Installation
  readonly new: Installation
  readonly folder: string
  readonly cluster: ProcessCluster
}

/** Work is opened in two batches, `old` and `new`, which are named after the release that opens them. */
class AppUpgrade {
  readonly #setup: Setup
  readonly #checks = new Checks()
  readonly #environment: Environment
  readonly #backups: string
  #root!: Holdfast
  #oldCallers: Caller[] = []
  #expiresAt = 0

  constructor(setup: Setup) {
    this.#setup = setup
    this.#environment = this.#environmentOf('upgraded', setup.cluster)
    this.#backups = join(setup.folder, 'backups')
  }

  async run(): Promise<string[]> {
    const oldMachine = await this.#installOldRelease()
    await this.#writeWithOldRelease()
    const traffic = this.#oldCallers.map((caller) => new Traffic(caller))
    await this.#upgradeNodes(traffic)
    const machine = await this.#upgradeMachine(oldMachine, traffic)
    await this.#checks.run('the traffic', () => Promise.all(traffic.map((each) => each.finish())))
    for (const caller of this.#oldCallers) await caller.close()
    await this.#finalize(machine)
    await stopMachine(machine)
    await this.#upgradeApps()
    await this.#stopNodes()
    await this.#restoreOldBackup()
    await this.#restoreExtendedBackup()
    this.#checks.begin('done')
    return this.#checks.violations
  }

  async #installOldRelease(): Promise<Machine> {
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
    const machine = await startMachine(environment, old)
    await environment.cli(old, ['env', 'set', 'shop', 'API_KEY', '--secret'], { ...AS_CI, input: SECRET })
    await environment.cli(old, ['deploy', 'app.js', '--app', 'shop'], AS_CI)
    this.#oldCallers = await Caller.ofApps(environment, old)
    return machine
  }

  async #writeWithOldRelease(): Promise<void> {
    const { old } = this.#setup
    const callers = this.#oldCallers
    this.#checks.begin('writing data and backups with the old release')
    await this.#checks.work('open', ENTITIES, callers, 'old')
    await this.#environment.cli(old, [...CREATE_BACKUP, this.#backups], AS_SAVER)
    for (const { app } of callers) await app.schedule('yearly').pause()
    await this.#checks.work('open', RUNS, callers, 'old')
    this.#expiresAt = await writeRows(callers[0]!)
    await writeBucket(callers[0]!)
    // A copy of the location keeps the chain as the old build has left it.
    await this.#environment.cli(old, [...CREATE_BACKUP, this.#backups], AS_SAVER)
    await cp(this.#backups, `${this.#backups}-old`, { recursive: true })
  }

  async #upgradeNodes(traffic: readonly Traffic[]): Promise<void> {
    const checks = this.#checks
    checks.begin('upgrading the nodes')
    const { db } = this.#oldCallers[0]!
    const lock = await db.lock(LOCK, { ttl: '1m' })
    for (const node of this.#setup.cluster.nodes) {
      await node.kill('SIGTERM')
      node.build = THIS_BUILD
      node.start()
      await waitUntilReady(node)
      await this.#checkProgress(traffic)
    }
    await checks.run('a lock that the old build holds', async () => {
      assert.equal(await this.#root.tryLock(LOCK), undefined)
      await db.batch([lock.guard, { put: ['work', 'guarded'], value: true }])
      const [next] = await Promise.all([this.#root.lock(LOCK), lock.release()])
      assert.ok(next.token > lock.token, 'the fencing token has not grown')
      await next.release()
    })
  }

  /** Replaces the runner and the host. Nothing is deployed, so the old release must keep serving. */
  async #upgradeMachine(oldMachine: Machine, traffic: readonly Traffic[]): Promise<Machine> {
    this.#checks.begin('upgrading the runner and the host')
    const machine = await startMachine(this.#environment, this.#setup.unchanged)
    await this.#checkProgress(traffic)
    await stopMachine(oldMachine)
    await this.#checkProgress(traffic)
    await this.#checkOldReleaseServes(this.#environment, machine)
    return machine
  }

  async #finalize(machine: Machine): Promise<void> {
    const { unchanged } = this.#setup
    const environment = this.#environment
    this.#checks.begin('finalizing, and rolling back to the old release')
    await environment.cli(unchanged, ['node', 'finalize-upgrade'])
    for (const app of APPS) await environment.cli(unchanged, ['app', 'finalize-upgrade', app])
    await this.#deploy(environment, unchanged)
    await environment.cli(unchanged, ['rollback', 'shop'], AS_CI)
    await this.#checkOldReleaseServes(environment, machine)
  }

  #checkProgress(traffic: readonly Traffic[]): Promise<void> {
    return this.#checks.run('progress', () => Promise.all(traffic.map((each) => each.waitForProgress())))
  }

  /** Checks that the release which the old build has deployed serves requests, and pages of the old build. */
  async #checkOldReleaseServes(environment: Environment, { url }: Machine): Promise<void> {
    const checks = this.#checks
    await checks.run('HTTP of the old release', () => checkHttp(url))
    await checks.run('a socket of the old release', () => checkSocket(url, this.#setup.old.build))
    await checks.run('the old release is active', async () => {
      const status = await environment.cli(this.#setup.new, ['app', 'status', 'shop', '--json'])
      assert.equal(JSON.parse(status).release, 1)
    })
  }

  async #upgradeApps(): Promise<void> {
    const { new: current, folder } = this.#setup
    const environment = this.#environment
    const checks = this.#checks
    checks.begin('changing the code of the apps, and extending the backup')
    const machine = await startMachine(environment, current)
    await this.#deploy(environment, current)
    const callers = await Caller.ofApps(environment, current)
    await checks.work('open', RUNS, callers, 'new')
    await checks.run('an incremental backup', async () => {
      assert.match(await environment.cli(current, [...CREATE_BACKUP, this.#backups], AS_SAVER), /incremental/)
      await runCli(['backup', 'verify', this.#backups])
    })
    for (const caller of callers) await caller.close()
    await this.#finishWork(environment, machine, ['old', 'new'])
    await writeFile(join(folder, 'shop.log'), await environment.cli(current, ['logs', 'shop', '--tail', '2000']))
  }

  async #stopNodes(): Promise<void> {
    const { cluster } = this.#setup
    const { violations } = this.#checks
    await waitUntilHealthy(cluster, this.#root, STUCK_AFTER_MS)
    violations.push(...(await differingDigests(this.#root)))
    await this.#root.close()
    for (const node of cluster.nodes) await node.close()
    violations.push(...cluster.nodes.flatMap((node) => node.unexpectedExits.map((exit) => exit.description)))
  }

  async #restoreOldBackup(): Promise<void> {
    this.#checks.begin('restoring the backup of the old release')
    const { cluster, environment, machine } = await this.#startRestored(`${this.#backups}-old`)
    await this.#checkOldReleaseServes(environment, machine)
    await this.#deploy(environment, this.#setup.new)
    await this.#finishWork(environment, machine, ['old'])
    await cluster.stop()
  }

  async #restoreExtendedBackup(): Promise<void> {
    this.#checks.begin('restoring the backup that the new release has extended')
    const { cluster, environment, machine } = await this.#startRestored(this.#backups)
    await this.#finishWork(environment, machine, ['old', 'new'])
    await cluster.stop()
  }

  /** Restores a backup to one node, and resumes its apps on the new release. */
  async #startRestored(location: string) {
    const name = `restored-${basename(location)}`
    const cluster = await this.#restore(location, name)
    const environment = this.#environmentOf(name, cluster)
    for (const app of APPS) await environment.cli(this.#setup.new, ['app', 'resume', app, '--yes'])
    return { cluster, environment, machine: await startMachine(environment, this.#setup.new) }
  }

  /** Finishes the open work with the new release, checks all that the old one has stored, and stops the machine. */
  async #finishWork(environment: Environment, machine: Machine, batchesOfRuns: readonly string[]): Promise<void> {
    const callers = await Caller.ofApps(environment, this.#setup.new)
    await this.#checks.work('finish', ENTITIES, callers, 'old')
    for (const batch of batchesOfRuns) await this.#checks.work('finish', RUNS, callers, batch)
    await this.#checkEverythingElse(environment, callers, machine)
    for (const caller of callers) await caller.close()
    await stopMachine(machine)
  }

  async #restore(location: string, name: string): Promise<ProcessCluster> {
    const { scope, folder, cluster: original } = this.#setup
    const [listen, peerListen, http] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`) as [
      string,
      string,
      string,
    ]
    const directory = join(folder, name)
    await runCli([
      'backup',
      'restore',
      location,
      '--backup-key',
      'none',
      '--data-dir',
      directory,
      '--peers',
      peerListen,
      '--name',
      name,
    ])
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
      checks.run('a socket', () => checkSocket(url, current.build)),
      checks.forEach(callers, 'schedules', checkSchedules),
    ])
    for (const app of APPS)
      await checks.run(`app check ${app}`, () =>
        environment.cli(current, ['app', 'check', app, '--modules', 'next.js']),
      )
  }

  #deploy(environment: Environment, installation: Installation): Promise<string> {
    const args = ['deploy', installation.entry, '--app', 'shop', '--min-healthy-time', '0']
    return environment.cli(installation, args, AS_CI)
  }

  #environmentOf(name: string, { endpoints }: ProcessCluster): Environment {
    const { scope, folder, cluster } = this.#setup
    return new Environment({ scope, name, folder, certs: cluster.certs!, endpoints })
  }
}
