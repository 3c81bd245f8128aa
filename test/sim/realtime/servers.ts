import { gatewayLimits } from '../../../src/app/http/limits.js'
import { type HttpDeps, HttpService } from '../../../src/app/http/service.js'
import type { SocketEvents } from '../../../src/app/http/socket/port.js'
import type { Exposure } from '../../../src/app/index.js'
import type { Clock } from '../../../src/common/base/ports.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SimProcess } from '../../../src/testing/simulator/world/process.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { AcceptSocket } from '../../support/memory-socket.js'
import { APP } from '../entities/model.js'
import type { World } from '../entities/world.js'

/** The part of a `Workload` that servers use. */
interface Exposer {
  exposures(clock: Clock): readonly Exposure[]
}

/** The processes that hold sockets, and the load balancer in front of them. */
export class Servers {
  /** The servers that the load balancer knows. */
  readonly members: SimHost[] = []
  readonly #world: World
  readonly #workloads: readonly Exposer[]
  readonly #random: SeededRandom
  readonly #maxStreamDuration: number
  readonly #services = new Map<SimProcess, HttpService>()

  constructor(world: World, workloads: readonly Exposer[]) {
    this.#world = world
    this.#workloads = workloads
    this.#random = world.cluster.random.fork('servers')
    this.#maxStreamDuration = this.#random.pick([9_000, 300_000, 300_000])
  }

  async add(): Promise<SimHost> {
    const server = await this.#world.hosts.add('caller', { name: APP })
    this.members.push(server)
    return server
  }

  /** Starts a server, and then drains the oldest one. */
  async replaceOldest(): Promise<void> {
    await this.add()
    this.#world.spawn(this.#stop(this.members.shift()!))
  }

  async stopAll(): Promise<void> {
    await Promise.all(this.members.splice(0).map((server) => this.#stop(server)))
  }

  /** Chooses the server of a new socket. Without health checks, it may be one that is paused. */
  choose({ checksHealth }: { readonly checksHealth: boolean }): SimHost | undefined {
    const candidates = this.members.filter(
      ({ state, process }) => state === 'up' && !(checksHealth && process.isPaused),
    )
    return candidates.length === 0 ? undefined : this.#random.pick(candidates)
  }

  /** Connects sockets to the present process of a server. Their events wait while it is paused, and are lost once it is dead. */
  acceptorOf(server: SimHost): AcceptSocket {
    const { process } = server
    const service = this.#serviceOf(server)
    return (port, handshake) => {
      if (!process.isAlive) return null
      let session: SocketEvents
      process.enter(() => {
        session = service.acceptSocket(port, handshake)
      })
      return {
        onFrame: (text) => (process.isAlive ? process.enter(() => session.onFrame(text)) : port.destroy()),
        onClose: (isClean) => process.enter(() => session.onClose(isClean)),
      }
    }
  }

  async #stop(server: SimHost): Promise<void> {
    const { process } = server
    const service = this.#services.get(process)
    if (service !== undefined && process.isAlive)
      await new Promise((resolve) => process.enter(() => resolve(service.close())))
    await server.close()
  }

  #serviceOf(server: SimHost): HttpService {
    const { process, endpoint } = server
    const known = this.#services.get(process)
    if (known !== undefined) return known
    const deps: HttpDeps = {
      app: server,
      db: server.db,
      name: APP,
      graceMs: 8_000,
      clock: process.clock,
      scheduler: server.scheduler,
      random: this.#random.fork(`${endpoint} ${this.#services.size}`),
      logger: { log: (level, message) => server.logs.push(`${level}: ${message}`) },
      userCode: { runEntity: (_, action) => action(), runHandler: (_, action) => action() },
      limits: gatewayLimits,
      newRunId: () => server.idempotencyKey(),
    }
    const service = new HttpService(deps, {
      authenticate: ({ headers }) => headers.get('authorization')!.slice('Bearer '.length),
      expose: this.#workloads.flatMap((workload) => workload.exposures(process.clock)),
      maxStreamDuration: this.#maxStreamDuration,
    })
    this.#services.set(process, service)
    return service
  }
}
