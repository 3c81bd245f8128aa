import { join } from 'node:path'
import { freePorts } from '../../../src/common/process/free-ports.js'
import type { Environment, Service } from '../../cluster/environment.js'
import { STUCK_AFTER_MS } from '../../cluster/health.js'
import { answersOk, waitUntil } from '../../cluster/processes.js'
import type { Project } from './project.js'

interface Ports {
  /** The runner's port for `shop`. */
  readonly shop: number
  /** The port of the self-managed host of `site`. */
  readonly site: number
  readonly metrics: number
}

/** A runner and a self-managed host. They keep their ports when they are restarted with another version. */
export class Machine {
  readonly ports: Ports
  readonly #environment: Environment
  #runner: Service | undefined
  #host: Service | undefined

  private constructor(environment: Environment, ports: Ports) {
    this.#environment = environment
    this.ports = ports
  }

  static async create(environment: Environment): Promise<Machine> {
    const [shop, site, metrics] = (await freePorts(3)) as [number, number, number]
    return new Machine(environment, { shop, site, metrics })
  }

  async startRunner({ build }: Project): Promise<void> {
    await this.stopRunner()
    const flags = ['--http', `shop=${this.ports.shop}`, '--metrics', `127.0.0.1:${this.ports.metrics}`]
    this.#runner = await this.#environment.startRunner(build, flags)
  }

  async stopRunner(): Promise<void> {
    await this.#runner?.stop()
    this.#runner = undefined
  }

  async startHost({ folder }: Project): Promise<void> {
    await this.#host?.stop()
    this.#host = undefined
    this.#host = await this.#environment.startHost([join(folder, 'host.js'), String(this.ports.site)])
  }

  /** Does what the guide says to do on each machine. */
  async switchTo(project: Project): Promise<void> {
    await Promise.all([this.startRunner(project), this.startHost(project)])
    await waitUntil("a runner's /readyz", STUCK_AFTER_MS, async () => (await this.isRunnerReady()) || null)
  }

  isRunnerReady(): Promise<boolean> {
    return answersOk(`https://127.0.0.1:${this.ports.metrics}/readyz/shop`)
  }
}
