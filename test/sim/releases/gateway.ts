import { gatewayLimits } from '../../../src/app/http/limits.js'
import { type HttpDeps, HttpService } from '../../../src/app/http/service.js'
import type { Transport } from '../../../src/app/http/transport.js'
import { type Exposure, expose } from '../../../src/app/index.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import { APP } from '../entities/model.js'
import type { World } from '../entities/world.js'
import type { Exports } from './code.js'

/** The client who sends all requests. */
export const VISITOR = 'ann'

/** An HTTP server with the definitions of one release, which may be older or newer than the hosts. */
export class Gateway {
  readonly #service: HttpService

  constructor(world: World, app: SimHost, { targets }: Exports) {
    const deps: HttpDeps = {
      app,
      db: app.db,
      name: APP,
      graceMs: 1_000,
      clock: app.process.clock,
      scheduler: app.scheduler,
      random: world.cluster.random.fork('gateway'),
      logger: { log: (level, message) => app.logs.push(`${level}: ${message}`) },
      userCode: { runEntity: (_, action) => action(), runHandler: (_, action) => action() },
      limits: gatewayLimits,
      newRunId: () => app.idempotencyKey(),
    }
    const access = { authorize: () => true, authorizeId: () => true, operations: ['start', 'result'] }
    // The targets have one type, which knows nothing of their signals and updates.
    const exposeAny = expose as (target: object, options: object) => Exposure
    this.#service = new HttpService(deps, {
      authenticate: () => VISITOR,
      expose: [
        exposeAny(targets.subscription, { ...access, signals: ['note'], updates: ['change'] }),
        exposeAny(targets.invoice, { ...access, signals: ['note'] }),
        exposeAny(targets.charge, access),
      ],
    })
  }

  /**
   * Sends a request that is safe to repeat under its key. It returns the body of a 200, and undefined for another success.
   * Otherwise it throws an error with the code of the response.
   */
  async send(method: 'POST' | 'PUT', path: string, { key, body }: { key: string; body: unknown }): Promise<unknown> {
    const target = `/-/runs/${path}`
    const headers = { 'content-type': 'application/json', 'idempotency-key': key }
    let status = 0
    let text = ''
    let onEnd = () => {}
    const transport: Transport = {
      request: new Request(`http://localhost${target}`, { method, headers }),
      method,
      native: undefined,
      outgoing: undefined,
      hops: { peer: '127.0.0.1', forwardedFor: undefined },
      closed: new Promise((resolve) => {
        onEnd = resolve
      }),
      useScheme() {},
      readBody: async (onChunk) => void onChunk(Buffer.from(JSON.stringify(body) ?? '')),
      writeHead(code) {
        status = code
      },
      send(kind, chunk, done) {
        text += Buffer.from(chunk).toString()
        done()
        if (kind === 'end') onEnd()
      },
      destroy: () => onEnd(),
    }
    await this.#service.serve(transport, this.#service.match({ method, target, mountPath: '' })!)
    if (status >= 300)
      throw Object.assign(new Error(`${method} ${target}: ${status} ${text}`), { code: JSON.parse(text).code })
    return status === 200 ? JSON.parse(text) : undefined
  }
}
