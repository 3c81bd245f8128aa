import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, cpSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, vi } from 'vitest'
import { root } from '../../conventions/project.js'
import { WAIT } from '../../support/wait.js'
import { outputOf } from '../image/base.js'
import { Compose } from '../image/compose.js'
import { type Image, runArguments } from '../image/image.js'
import { type Replacements, replaceIn } from './guides.js'
import { Terminal } from './terminal.js'

export const NODES = ['holdfast-0', 'holdfast-1', 'holdfast-2']
/** The output of every terminal and service stays here until the next run. */
export const LOGS = join(root, 'dist/lifecycle-logs')
const DOCKER = fileURLToPath(new URL('../image/docker.js', import.meta.url))
const RUNNER_METRICS_PORT = 7900

/** An operator's machine, with the image, a stand-in for `docker`, and a home folder that has `deploy/compose.yaml`. */
export class Machine {
  readonly image: Image
  readonly compose: Compose
  /** The address at which the ports that the runner publishes on localhost are. */
  readonly runnerAddress: string
  readonly #folder: string
  readonly #env: NodeJS.ProcessEnv
  readonly #terminals: Terminal[] = []

  constructor(image: Image, folder: string) {
    this.image = image
    this.#folder = folder
    // The ports are fixed, so each run takes other addresses of loopback.
    const subnet = `127.${randomInt(1, 255)}.${randomInt(256)}`
    const hosts = [...NODES, 'runner', 'backup-follow'].map((name, index) => [name, `${subnet}.${index + 1}`] as const)
    writeFileSync(join(image.rootfs, 'etc/hosts'), hosts.map(([name, address]) => `${address} ${name}\n`).join(''))
    const settings = { image, folder, file: this.path('deploy/compose.yaml'), addresses: Object.fromEntries(hosts) }
    this.runnerAddress = settings.addresses.runner!
    this.compose = new Compose(settings)

    cpSync(join(root, 'deploy/compose.yaml'), settings.file)
    // The image's user creates projects here.
    chmodSync(this.path(), 0o777)
    rmSync(LOGS, { recursive: true, force: true })
    mkdirSync(LOGS)
    symlinkSync(LOGS, join(folder, 'logs'))
    writeFileSync(join(folder, 'docker'), `#!/bin/sh\nexec node "${DOCKER}" "$@"\n`, { mode: 0o755 })
    const PATH = [folder, this.path('shop/node_modules/.bin'), process.env.PATH].join(':')
    this.#env = { PATH, HOME: this.path(), TMPDIR: folder, COMPOSE_SETTINGS: JSON.stringify(settings) }
  }

  /** A command prefix that lets a program resolve the names of the services. */
  get networkPrefix(): string[] {
    const script = 'mount --bind "$0" /etc/hosts && exec "$@"'
    return ['unshare', '--mount', 'sh', '-c', script, join(this.image.rootfs, 'etc/hosts')]
  }

  /** Returns the path of a file in the home folder. */
  path(file = ''): string {
    return join(this.#folder, 'home', file)
  }

  volume(name: string): string {
    return join(this.#folder, 'volumes', name)
  }

  edit(file: string, replacements: Replacements): void {
    writeFileSync(this.path(file), replaceIn(readFileSync(this.path(file), 'utf8'), replacements))
  }

  openTerminal(name: string): Terminal {
    const terminal = new Terminal({ cwd: this.path(), env: this.#env, log: join(LOGS, `terminal-${name}.log`) })
    this.#terminals.push(terminal)
    return terminal
  }

  /** Runs a program of the image in the home folder. */
  runInImage(...program: string[]): Promise<string> {
    return outputOf('buildah', ...runArguments(this.image, [`--volume=${this.path()}:/var/lib/holdfast`], program))
  }

  /** Runs a program in the image without any volume, as `user`, which is `UID:GID`. */
  runInImageAs(user: string, ...program: string[]): Promise<string> {
    return outputOf('buildah', ...runArguments(this.image, [`--user=${user}`], program))
  }

  /** Creates and installs a project that is named like its template. The image has the packed packages. */
  async createProject(template: string, ...npmFlags: string[]): Promise<void> {
    await this.runInImage('holdfast', 'new', template, '--template', template)
    await outputOf('npm', 'install', '--prefer-offline', '--no-audit', '--prefix', this.path(template), ...npmFlags)
  }

  /** Returns the URL of an app, if the Compose file gives it a port and publishes that. */
  urlOf(app: string): string {
    const { command = [], ports } = this.compose.services.runner!
    const port = command.find((flag) => flag.startsWith(`--http=${app}=`))?.split('=')[2]
    expect(ports).toContain(`127.0.0.1:${port}:${port}`)
    return `https://localhost:${port}`
  }

  /** Waits until the services that set the cluster up have succeeded, and the runner listens. */
  async waitUntilUp(): Promise<void> {
    const check = async () => {
      expect(['admin', 'users'].filter((name) => this.compose.isRunning(name))).toEqual([])
      const socket = connect(RUNNER_METRICS_PORT, this.runnerAddress)
      await once(socket, 'connect')
      socket.destroy()
    }
    await vi.waitFor(check, { ...WAIT, interval: 200 })
  }

  async loseAllButBackups(): Promise<void> {
    await this.compose.kill()
    const lost = readdirSync(join(this.#folder, 'volumes')).filter((name) => name !== 'backups')
    for (const name of lost) rmSync(this.volume(name), { recursive: true, maxRetries: 5 })
  }

  async close(): Promise<void> {
    for (const terminal of this.#terminals) await terminal.close()
    await this.compose.kill()
  }
}
