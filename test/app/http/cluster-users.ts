import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { GatewayGuard } from '../../../src/app/http/guard.js'
import { createHandler } from '../../../src/app/http/handler.js'
import { gatewayLimits } from '../../../src/app/http/limits.js'
import { HttpService } from '../../../src/app/http/service.js'
import type { App, HttpHandlerOptions } from '../../../src/app/index.js'
import { realClock } from '../../../src/client/real-ports.js'
import { AuditLog } from '../../../src/common/access/audit.js'
import { Principal, unrestrictedIdentity } from '../../../src/common/access/principal.js'
import { silentLogger } from '../../../src/common/base/ports.js'

/**
 * Serves exposures as a gateway with TLS would to one user of the cluster, who has all permissions. It saves a test the
 * certificates; test/common/security has the real gateway.
 */
export async function serveToClusterUser(app: App, user: string, expose: HttpHandlerOptions['expose']) {
  const audit = new AuditLog(silentLogger, realClock)
  const principal = new Principal(unrestrictedIdentity('user', user), { from: '127.0.0.1' }, audit)
  const security = { tls: { allowsPlaintext: true } as GatewayGuard['tls'], audit, admit: async () => principal }
  const run = <T>(_: unknown, action: () => T) => action()
  const deps = {
    app,
    // Only `authenticate` and `fetch` get the store, and this service has neither.
    db: undefined as never,
    name: 'shop',
    guard: new GatewayGuard(security, { name: 'shop' }, { host: '127.0.0.1', port: 0 }),
    graceMs: 0,
    clock: realClock,
    logger: silentLogger,
    limits: gatewayLimits,
    random: { next: Math.random },
    newRunId: () => crypto.randomUUID(),
    userCode: { runEntity: run, runHandler: run },
  }
  const handler = createHandler(new HttpService(deps, { expose }))
  const server = createServer(handler.node)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    async close() {
      await handler.close()
      server.close().closeAllConnections()
    },
  }
}
