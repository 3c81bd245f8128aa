import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Holdfast } from '../../src/client/index.js'
import type { Scope } from '../runner/command.js'
import type { Build } from './builds.js'
import { STUCK_AFTER_MS } from './health.js'
import { waitUntil } from './processes.js'
import type { Checkout } from './projects.js'

export const TIMEOUT_MS = 60_000

/** A runner or a self-managed host. */
export class Service {
  readonly #child: ChildProcess

  constructor(child: ChildProcess) {
    this.#child = child
  }

  /** Stops the process gracefully. Throws if it has already ended. */
  async stop(): Promise<void> {
    const { exitCode, signalCode, spawnargs } = this.#child
    if (exitCode !== null || signalCode !== null) throw new Error(`${spawnargs.join(' ')} has ended by itself`)
    const exited = once(this.#child, 'exit')
    this.#child.kill('SIGTERM')
    await exited
  }
}

interface EnvironmentOptions {
  readonly scope: Scope
  readonly name: string
  /** Has the secrets key and the apps' certificates, and receives the logs. */
  readonly folder: string
  /** The folder of `holdfast cert create`. */
  readonly certs: string
  readonly endpoints: readonly string[]
}

/** Runs commands, clients, runners and hosts against one cluster, each as the user that it would be in production. */
export class Environment {
  readonly #options: EnvironmentOptions
  #services = 0

  constructor(options: EnvironmentOptions) {
    this.#options = options
  }

  /** Runs the command line tool in the project's folder, and returns its output. */
  async cli({ build, folder }: Checkout, args: readonly string[], { user = 'user-root', input = '' } = {}) {
    const command = [build.cliPath, ...args, '--timeout', `${TIMEOUT_MS}`]
    const running = promisify(execFile)(process.execPath, command, {
      cwd: folder,
      env: this.#variables(user),
      maxBuffer: 2 ** 26,
    })
    running.child.stdin!.end(input)
    return (await running).stdout
  }

  async connect({ build }: Checkout, user = 'user-root', login = {}): Promise<Holdfast> {
    const { certs, endpoints } = this.#options
    return (await build.sdk()).connect({ endpoints, certs: join(certs, user), timeout: TIMEOUT_MS, ...login })
  }

  startRunner({ cliPath }: Build, flags: readonly string[]): Promise<Service> {
    const { folder } = this.#options
    const args = [
      ...[cliPath, 'runner', ...flags, '--spares', '0'],
      ...['--app-certs', join(folder, 'apps'), '--secrets-key', join(folder, 'secrets.key')],
      ...['--timeout', `${TIMEOUT_MS}`],
    ]
    return this.#start('runner', args, this.#variables('host-runner'))
  }

  /** Starts a program that hosts the app `site`, and prints `"ready"`. */
  startHost(args: readonly string[], variables: NodeJS.ProcessEnv = {}): Promise<Service> {
    return this.#start('host', args, { ...this.#variables('host-site'), ...variables })
  }

  async #start(kind: string, args: readonly string[], env: NodeJS.ProcessEnv): Promise<Service> {
    const { scope, folder, name } = this.#options
    this.#services++
    const logFile = join(folder, `${name}-${this.#services}-${kind}.log`)
    const log = openSync(logFile, 'a')
    const child = spawn(process.execPath, args, { env, stdio: ['ignore', log, log] })
    closeSync(log)
    scope.defer(kind, () => child.kill('SIGKILL'))
    const isReady = () => readFileSync(logFile, 'utf8').includes('"ready"')
    await waitUntil(kind, STUCK_AFTER_MS, async () => isReady() || child.exitCode !== null || null)
    if (!isReady()) throw new Error(`${kind} did not start: ${readFileSync(logFile, 'utf8')}`)
    return new Service(child)
  }

  #variables(user: string): NodeJS.ProcessEnv {
    const { certs, endpoints } = this.#options
    return { ...process.env, HOLDFAST_ENDPOINTS: endpoints.join(), HOLDFAST_CERTS: join(certs, user) }
  }
}
