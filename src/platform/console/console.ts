/** The web console's server. Pages are rendered on the server and use plain forms; scripts only assist. */

import { gatewayLimits } from '../../app/http/limits.js'
import { createHonoServer, listenOn } from '../../app/http/server.js'
import type { Holdfast } from '../../client/types.js'
import { HoldfastError } from '../../common/base/errors.js'
import { silentLogger } from '../../common/base/ports.js'
import { isLoopback, parseAddress } from '../../common/process/addresses.js'
import { limitConnections } from '../../common/process/connection-limit.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import type { Login } from '../../common/security/credentials.js'
import { withTls } from '../../common/security/http.js'
import { ActivityMonitor } from './activity/monitor.js'
import { readAssets } from './assets.js'
import { FigureHistory } from './figures.js'
import { ConsoleHandler, HEADERS, type Route } from './handler.js'
import { PATHS } from './layout.js'
import { appPage, appsPage, logsPage } from './pages/apps.js'
import { clusterPage, hostsPage, nodePage } from './pages/cluster.js'
import { consumersPage, repairConsumer } from './pages/consumers.js'
import { dataPage } from './pages/data.js'
import { deadLettersPage, repairDeadLetter } from './pages/dead-letters.js'
import { entitiesPage, entityTypesPage, repairEntity } from './pages/entities.js'
import { entityPage } from './pages/entity.js'
import { callCommand, callPage, startPage, startRun } from './pages/forms.js'
import { indexPage, rebuildIndex } from './pages/indexes.js'
import { overviewPage } from './pages/overview.js'
import { placementPage, rangePage } from './pages/placement.js'
import { graphFile, repairRun, runPage } from './pages/run.js'
import { allRunsPage, retryRuns, runsPage, workflowsPage } from './pages/runs.js'
import { operateSchedule, schedulesPage } from './pages/schedules.js'
import type { ConsolePorts } from './ports.js'
import { UserClients } from './user-clients.js'

export const routes = new Map<string, Route>([
  ['/', { section: 'overview', get: overviewPage, isLive: true }],
  ['/cluster', { section: 'cluster', get: clusterPage, isLive: true }],
  [PATHS.node, { section: 'cluster', get: nodePage, isLive: true }],
  ['/placement', { section: 'placement', get: placementPage, isLive: true }],
  [PATHS.range, { section: 'placement', get: rangePage }],
  ['/hosts', { section: 'hosts', get: hostsPage, isLive: true }],
  ['/apps', { section: 'apps', get: appsPage, isLive: true }],
  [PATHS.app, { section: 'apps', get: appPage, isLive: true }],
  [PATHS.logs, { section: 'apps', get: logsPage, isLive: true }],
  ['/schedules', { section: 'schedules', get: schedulesPage, post: operateSchedule, isLive: true }],
  [PATHS.allRuns, { section: 'runs', get: allRunsPage, isLive: true }],
  ['/workflows', { section: 'workflows', get: workflowsPage, isLive: true }],
  [PATHS.runs, { section: 'workflows', get: runsPage, post: retryRuns, isLive: true }],
  [PATHS.start, { section: 'workflows', get: startPage, post: startRun }],
  [PATHS.run, { section: 'workflows', get: runPage, post: repairRun, isLive: true }],
  [PATHS.graph, { section: 'workflows', get: graphFile }],
  ['/entities', { section: 'entities', get: entityTypesPage, isLive: true }],
  [PATHS.entities, { section: 'entities', get: entitiesPage, post: repairEntity, isLive: true }],
  [PATHS.entity, { section: 'entities', get: entityPage, post: repairEntity, isLive: true }],
  [PATHS.index, { section: 'entities', get: indexPage, post: rebuildIndex, isLive: true }],
  [PATHS.call, { section: 'entities', get: callPage, post: callCommand }],
  [PATHS.deadLetters, { section: 'entities', get: deadLettersPage, post: repairDeadLetter, isLive: true }],
  ['/consumers', { section: 'consumers', get: consumersPage, post: repairConsumer, isLive: true }],
  ['/data', { section: 'data', get: dataPage }],
])

const CONNECTIONS_MAX = 256
/** Every page waits for its assets. Their names have no version, so a browser keeps them only briefly. */
const ASSET_HEADERS = { ...HEADERS, 'Cache-Control': 'max-age=60' }

export interface RunningConsole {
  readonly url: string
  close(): void
}

/** How the console serves HTTPS and logs users in, in a cluster with TLS. */
export interface ConsoleSecurity {
  /** Null means plain HTTP, which is allowed only on loopback. */
  readonly tls: ListenerTls | null
  connect(login: Login): Promise<Holdfast>
}

/**
 * Starts the console on `listen` (host:port).
 *
 * @throws HoldfastError `INVALID_ARGUMENT` for a non-loopback address without TLS, or `UNAVAILABLE` if the address is
 * in use.
 */
export async function startConsole(
  ports: ConsolePorts,
  listen: string,
  security?: ConsoleSecurity,
): Promise<RunningConsole> {
  const address = parseAddress('the address of the console', listen)
  if (!isLoopback(address.host) && !security?.tls) {
    const problem = `${listen} is outside loopback, and whoever reaches the console can read all data and change runs`
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `${problem}; use 127.0.0.1, and an SSH tunnel from elsewhere, or --certs with the certificate of a host`,
    )
  }
  const clients = security && new UserClients(security.connect)
  const activity = new ActivityMonitor(ports)
  // What cannot be read leaves a gap in the charts.
  const history = new FigureHistory(ports.db, () => void activity.readAll().catch(() => {}))
  const { router } = new ConsoleHandler(routes, ports, clients, { figures: history.samples, activity })
  // Assets are the same for everyone, so they need no login.
  for (const { path, type, text } of await readAssets())
    router.get(
      path,
      () => new Response(text, { headers: { ...ASSET_HEADERS, 'Content-Type': `${type}; charset=utf-8` } }),
    )
  // The HTTP server's own limit refuses new connections, so a stranger's idle ones would lock operators out.
  const server = createHonoServer(router.fetch, { ...gatewayLimits, connectionsMax: Number.POSITIVE_INFINITY })
  const tlsAcceptor = withTls(server, security?.tls)
  limitConnections(server, CONNECTIONS_MAX, silentLogger)
  const listening = await listenOn(server, address, 'the console')
  history.start()
  return {
    url: `${tlsAcceptor ? 'https' : 'http'}://${listening}`,
    close() {
      history.close()
      server.close().closeAllConnections()
      tlsAcceptor?.close()
      clients?.close()
    },
  }
}
