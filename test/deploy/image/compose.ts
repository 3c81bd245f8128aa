import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PID_NAMESPACE_PREFIX } from '../../support/pid-namespace.js'
import { type Service, services } from '../manifests.js'
import { outputOf } from './base.js'
import type { Image } from './image.js'

const ADDRESSES: Readonly<Record<string, string>> = {
  'holdfast-0': '127.0.0.1',
  'holdfast-1': '127.0.0.2',
  'holdfast-2': '127.0.0.3',
  runner: '127.0.0.4',
  'backup-follow': '127.0.0.5',
}

/** Where the image's user can write. Buildah has no `read_only`, so these are mounted read-only instead. */
const WRITABLE_FOLDERS = [
  '/tmp',
  '/var/tmp',
  '/var/lib/holdfast',
  '/etc/holdfast/certs',
  '/etc/holdfast/runner',
  '/etc/holdfast/saver',
]

/** What the arguments of `docker compose run` can replace or add. */
type Overrides = Partial<Pick<Service, 'entrypoint' | 'command' | 'volumes'>>

/**
 * Runs the services of deploy/compose.yaml with their commands, environments and volumes. They share a network namespace
 * that has only loopback, where each has an address of its own in place of 0.0.0.0 and 127.0.0.1.
 */
export class Compose {
  /** The output of the services that run in the background. */
  logs = ''
  readonly #image: Image
  readonly #folder: string
  readonly #network = `holdfast-image-${process.pid}`
  readonly #running = new Set<ChildProcess>()

  constructor(image: Image, folder: string) {
    this.#image = image
    this.#folder = folder
    const hosts = Object.entries(ADDRESSES).map(([name, address]) => `${address} ${name}\n`)
    writeFileSync(join(image.rootfs, 'etc/hosts'), hosts.join(''))
    execFileSync('ip', ['netns', 'add', this.#network])
    execFileSync('ip', ['-netns', this.#network, 'link', 'set', 'lo', 'up'])
  }

  /** Runs a service to its end, and returns its output. */
  run(name: string, overrides: Overrides = {}): Promise<string> {
    return outputOf('nsenter', ...this.#argumentsOf(name, overrides))
  }

  start(name: string): void {
    const child = spawn('nsenter', this.#argumentsOf(name, {}), { stdio: ['ignore', 'pipe', 'pipe'] })
    this.#running.add(child)
    child.on('close', () => this.#running.delete(child))
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk) => {
        this.logs += `${name}: ${chunk}`
      })
    }
  }

  async down(): Promise<void> {
    for (const child of this.#running) {
      // This ends the PID namespace, and so every process of the service.
      child.kill('SIGKILL')
      await once(child, 'close')
    }
    execFileSync('ip', ['netns', 'delete', this.#network])
  }

  #argumentsOf(name: string, overrides: Overrides): string[] {
    const service = services[name]
    if (service === undefined) throw new Error(`deploy/compose.yaml has no service ${name}`)
    const { entrypoint = this.#image.entrypoint, command = this.#image.command } = { ...service, ...overrides }
    const expand = (text: string) =>
      text.replaceAll('$$', '$').replaceAll(/0\.0\.0\.0|127\.0\.0\.1/g, ADDRESSES[name] ?? '127.0.0.1')
    const volumes = [...this.#volumesOf(name, service), ...(overrides.volumes ?? [])]
    const options = [
      '--no-hosts',
      // Buildah, not tini, is PID 1 here.
      '--env=TINI_SUBREAPER=1',
      ...service.cap_drop.map((capability) => `--cap-drop=${capability}`),
      ...Object.entries(service.environment).map(([key, value]) => `--env=${key}=${expand(value)}`),
      ...volumes.map((volume) => `--volume=${volume}`),
    ]
    const run = this.#image.runArguments(options, [...entrypoint, ...command].map(expand))
    // A killed Buildah cannot remove its temporary files, so they go where the test removes them.
    return [
      `--net=/run/netns/${this.#network}`,
      ...PID_NAMESPACE_PREFIX,
      'env',
      `TMPDIR=${this.#folder}`,
      'buildah',
      ...run,
    ]
  }

  #volumesOf(name: string, service: Service): string[] {
    const { rootfs } = this.#image
    const readOnly = service.read_only ? WRITABLE_FOLDERS : []
    const mounts = new Map(readOnly.map((target) => [target, `${rootfs}${target}:${target}:ro`]))
    for (const [index, spec] of service.volumes.entries()) {
      const [volume, target = '', mode = 'rw'] = spec.includes(':') ? spec.split(':') : [`${name}-${index}`, spec]
      const source = join(this.#folder, `volume-${volume}`)
      // As in Docker, a new volume gets the owner, mode and contents of its mount point in the image.
      if (!existsSync(source)) execFileSync('cp', ['--archive', join(rootfs, target), source])
      mounts.set(target, `${source}:${target}:${mode}`)
    }
    return [...mounts.values()]
  }
}
