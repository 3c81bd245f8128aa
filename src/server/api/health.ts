import { createRequire } from 'node:module'
import type grpc from '@grpc/grpc-js'
import type { HealthImplementation, ServingStatus } from 'grpc-health-check'

/** In the health protocol, the empty name stands for the server as a whole. */
const SERVICES = ['', 'holdfast.v1.KeyValue', 'holdfast.v1.Admin', 'holdfast.v1.Auth', 'holdfast.v1.Stream']

const METHODS = { Check: 'unary', Watch: 'serverStream', List: 'unary' } as const

type Handle = (call: unknown, response: unknown) => void

interface HealthPackage {
  readonly implementation: HealthImplementation
  readonly service: typeof import('grpc-health-check').service
  readonly handlers: Readonly<Record<string, Handle>>
}

/**
 * The standard gRPC health service. Its package is loaded on the first call, because it parses a .proto file when
 * loaded, which would account for an eighth of a node's startup CPU time.
 */
export class HealthService {
  #status: ServingStatus = 'SERVING'
  #loaded: HealthPackage | null = null

  addTo(server: grpc.Server): void {
    for (const [name, kind] of Object.entries(METHODS)) {
      server.register<unknown, unknown>(
        `/grpc.health.v1.Health/${name}`,
        (call: unknown, response?: unknown) => this.#load().handlers[name.toLowerCase()]!(call, response),
        (reply) => this.#load().service[name]!.responseSerialize(reply as object),
        (bytes) => this.#load().service[name]!.requestDeserialize(bytes),
        kind,
      )
    }
  }

  stopping(): void {
    this.#status = 'NOT_SERVING'
    for (const name of SERVICES) this.#loaded?.implementation.setStatus(name, this.#status)
  }

  #load(): HealthPackage {
    this.#loaded ??= load(this.#status)
    return this.#loaded
  }
}

/** Loads the package. It only exposes its handlers by adding them to a server, so a fake server captures them. */
function load(status: ServingStatus): HealthPackage {
  const health = createRequire(import.meta.url)('grpc-health-check') as typeof import('grpc-health-check')
  const implementation = new health.HealthImplementation(Object.fromEntries(SERVICES.map((name) => [name, status])))
  let handlers: HealthPackage['handlers'] = {}
  implementation.addToServer({
    addService(_, implementations) {
      handlers = implementations as HealthPackage['handlers']
    },
  })
  return { implementation, service: health.service, handlers }
}
