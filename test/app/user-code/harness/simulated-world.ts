import { createHandler } from '../../../../src/app/http/handler.js'
import { gatewayLimits } from '../../../../src/app/http/limits.js'
import { type HttpDeps, HttpService } from '../../../../src/app/http/service.js'
import type { App } from '../../../../src/app/index.js'
import type { Holdfast } from '../../../../src/client/index.js'
import type { SimulatedCluster, SimulatedHost } from '../../../../src/testing/index.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { createCode, type Release, USERS } from '../misbehaviours.js'
import type { Place, Program, World } from '../place.js'
import { retry } from './check-cell.js'

/** A world on virtual time. Use it inside `cluster.run`. */
export class SimulatedWorld implements World {
  readonly db: Holdfast
  program: Program
  app!: App
  readonly #cluster: SimulatedCluster
  readonly #place: Place
  #host!: SimulatedHost

  constructor(cluster: SimulatedCluster, place: Place) {
    this.db = cluster.db
    this.#cluster = cluster
    this.#place = place
    this.program = this.#define('first')
  }

  get log(): string[] {
    return this.#host.logs as string[]
  }

  async start(): Promise<void> {
    const { earlier, modules } = this.program
    this.#host = await this.#cluster.host({ name: 'test', modules: earlier?.modules ?? modules })
    this.app = await this.#cluster.app({ name: 'test', timeout: '1m' })
    if (earlier === undefined) return
    await Promise.all(USERS.map((user) => earlier.prepare(this.app, user)))
    await this.restart('first')
  }

  restart(release: Release): Promise<void> {
    this.program = this.#define(release)
    return this.#host.restart({ modules: this.program.modules })
  }

  fetch(path: string, init?: RequestInit): Promise<Response> {
    const deps: HttpDeps = {
      app: this.app,
      db: this.#host.db,
      name: 'test',
      graceMs: 8_000,
      clock: (this.#host as SimHost).process.clock,
      logger: { log: (_, message) => this.log.push(message) },
      userCode: { runEntity: (_, action) => action(), runHandler: (_, action) => action() },
      limits: gatewayLimits,
      random: { next: () => 0 },
      newRunId: () => this.app.idempotencyKey(),
    }
    const handler = createHandler(new HttpService(deps, this.program.http!))
    return handler.fetch(new Request(`http://localhost${path}`, init))
  }

  waitFor(check: () => void | Promise<void>): Promise<void> {
    return retry(check, (ms) => this.#cluster.clock.sleep(ms))
  }

  #define(release: Release): Program {
    const sleep = (ms: number) => this.#cluster.clock.sleep(ms)
    const log = (line: string) => this.log.push(line)
    return this.#place.define!(createCode({ isAsync: this.#place.isAsync, release, sleep, log }))
  }
}
