import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parse } from 'yaml'
import { PID_NAMESPACE_PREFIX } from '../../support/pid-namespace.js'
import type { Service } from '../manifests.js'
import { type Image, runArguments } from './image.js'

/** Where the image's user can write. Buildah has no `read_only`, so these are mounted read-only instead. */
const WRITABLE_FOLDERS = [
  '/tmp',
  '/var/tmp',
  '/var/lib/holdfast',
  '/backups',
  '/etc/holdfast/certs',
  '/etc/holdfast/runner',
  '/etc/holdfast/saver',
]

/** Killing a command with this prefix ends all of its processes. The time limit ends those of a test that was killed. */
export const BACKGROUND_PREFIX = [...PID_NAMESPACE_PREFIX, 'timeout', '--foreground', '30m']
const RESTART_ON_FAILURE = ['sh', '-c', 'until "$@"; do sleep 2; done', 'sh']

export interface ComposeSettings {
  readonly image: Image
  readonly file: string
  /** Holds the volumes, logs and process ids, so that several processes can control the services. */
  readonly folder: string
  /** The loopback address of each service that listens. It takes the place of 0.0.0.0 and 127.0.0.1. */
  readonly addresses: Readonly<Record<string, string>>
}

/** What the arguments of `docker compose run` can replace or add. */
type Overrides = Partial<Pick<Service, 'entrypoint' | 'command' | 'volumes'>>

/** Runs the services of a Compose file under chroot, with their commands, environments and volumes. */
export class Compose {
  readonly #settings: ComposeSettings

  constructor(settings: ComposeSettings) {
    this.#settings = settings
  }

  get services(): Record<string, Service> {
    return parse(readFileSync(this.#settings.file, 'utf8').replaceAll('$$', '$'), { merge: true }).services
  }

  /** Runs a service to its end with the standard streams of this process, and returns its exit code. */
  run(name: string, overrides: Overrides = {}): number {
    const command = [...PID_NAMESPACE_PREFIX, ...this.#commandOf(name, overrides)]
    return spawnSync('env', command, { stdio: 'inherit' }).status ?? 1
  }

  /** Starts the services that are not running or have changed. It waits for those that have no restart policy. */
  async up(): Promise<void> {
    for (const [name, { restart }] of Object.entries(this.services)) {
      if (restart !== undefined) await this.#start(name)
      else if (this.run(name) !== 0) throw new Error(`the service ${name} failed`)
    }
  }

  async kill(names = Object.keys(this.services)): Promise<void> {
    for (const name of names) {
      const running = this.#processOf(name)
      if (running !== null) process.kill(running.pid, 'SIGKILL')
    }
    while (names.some((name) => this.isRunning(name))) await sleep(20)
  }

  isRunning(name: string): boolean {
    return this.#processOf(name) !== null
  }

  async #start(name: string): Promise<void> {
    const { folder } = this.#settings
    const command = [...BACKGROUND_PREFIX, ...RESTART_ON_FAILURE, ...this.#commandOf(name, {})]
    if (this.#processOf(name)?.commandLine === `${command.join('\0')}\0`) return
    await this.kill([name])
    const log = openSync(join(folder, 'logs', `${name}.log`), 'a')
    const child = spawn('env', command, { stdio: ['ignore', log, log] })
    writeFileSync(join(folder, `${name}.pid`), String(child.pid))
    child.unref()
  }

  #processOf(name: string): { pid: number; commandLine: string } | null {
    const { folder } = this.#settings
    try {
      const pid = Number(readFileSync(join(folder, `${name}.pid`), 'utf8'))
      const commandLine = readFileSync(`/proc/${pid}/cmdline`, 'utf8')
      // Another program may have got the id of a service that has ended.
      return commandLine.includes(`TMPDIR=${folder}`) ? { pid, commandLine } : null
    } catch {
      return null
    }
  }

  #commandOf(name: string, overrides: Overrides): string[] {
    const { image, folder, addresses, file } = this.#settings
    const service = this.services[name]
    if (service === undefined) throw new Error(`${file} has no service ${name}`)
    const { entrypoint = image.entrypoint, command = image.command } = { ...service, ...overrides }
    const readdress = (text: string) => text.replaceAll(/0\.0\.0\.0|127\.0\.0\.1/g, addresses[name] ?? '127.0.0.1')
    const volumes = this.#mountsOf(name, { ...service, volumes: [...service.volumes, ...(overrides.volumes ?? [])] })
    const options = [
      // tini is not PID 1 here.
      '--env=TINI_SUBREAPER=1',
      ...service.cap_drop.map((capability) => `--cap-drop=${capability}`),
      ...Object.entries(service.environment).map(([key, value]) => `--env=${key}=${readdress(value)}`),
      ...volumes.map((volume) => `--volume=${volume}`),
    ]
    const program = [...entrypoint, ...command].map(readdress)
    // A killed Buildah cannot remove its temporary files, so they go where the test removes them.
    return ['env', `TMPDIR=${folder}`, 'buildah', ...runArguments(image, options, program)]
  }

  #mountsOf(name: string, service: Service): string[] {
    const readOnly = service.read_only ? WRITABLE_FOLDERS : []
    const mounts = new Map(readOnly.map((target) => [target, `${this.#settings.image.rootfs}${target}:${target}:ro`]))
    for (const [index, spec] of service.volumes.entries()) {
      const [source = '', target = '', mode = 'rw'] = spec.includes(':') ? spec.split(':') : [`${name}-${index}`, spec]
      const path = source.startsWith('/') ? source : this.#openVolume(source.replace(/^holdfast_/, ''), target)
      mounts.set(target, `${path}:${target}:${mode}`)
    }
    return [...mounts.values()]
  }

  /** As in Docker, a new volume gets the owner, mode and contents of its mount point in the image. */
  #openVolume(volume: string, target: string): string {
    const { folder, image } = this.#settings
    const path = join(folder, 'volumes', volume)
    mkdirSync(join(folder, 'volumes'), { recursive: true })
    if (!existsSync(path)) execFileSync('cp', ['--archive', join(image.rootfs, target), path])
    return path
  }
}
