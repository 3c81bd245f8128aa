import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { WebSocket } from 'ws'
import { type ProcessCluster, waitUntil } from '../../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { type Client, connect } from '../../../src/browser/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import { realClock as clock } from '../../../src/client/real-ports.js'
import { freePorts } from '../../../src/common/process/free-ports.js'
import { bundleApp } from '../../../src/platform/deploy/bundle.js'
import { deploy } from '../../../src/platform/deploy/operations.js'
import type config from '../apps/realtime.js'
import { withChildren } from '../process-stats.js'
import { forkServer, type GameServer, kill, type Seat } from './server.js'

export interface Store {
  readonly cluster: ProcessCluster
  readonly db: Holdfast
}

type Processes = Pick<GameServer, 'url' | 'hostPid' | 'runnerPids' | 'stop'>

const pathOf = (relative: string) => fileURLToPath(new URL(relative, import.meta.url))

/** Starts a host that serves a module of bench/lib/apps. */
export async function startSelfManaged(
  { cluster }: Store,
  app: string,
  scope: Scope,
  module: 'realtime' | 'views' = 'realtime',
): Promise<GameServer> {
  const { url, pid, kill: stop } = await forkServer('holdfast', [cluster.endpoints.join(), app, module], scope)
  return withClients(cluster, { url, hostPid: pid, runnerPids: [], stop })
}

/** Deploys the game to a runner, through whose port the players connect. */
export async function startDeployed({ cluster, db }: Store, app: string, scope: Scope): Promise<GameServer> {
  const [port] = await freePorts(1)
  const flags = ['-e', cluster.endpoints.join(), '--apps', app, '--spares', '0', '--http', `${app}=${port}`]
  const args = [pathOf('../../../holdfast/main.js'), 'runner', ...flags]
  const runner = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  scope.defer('a runner', () => runner.kill('SIGKILL'))
  await Promise.race([once(runner.stdout, 'data'), once(runner, 'exit')])
  runner.stdout.resume()
  const bundle = { ...(await bundleApp(pathOf('../apps/realtime.js'))), author: 'bench' }
  await deploy({ db, clock, app }, bundle, { minHealthyTime: 0 })
  const hostPid = await waitUntil('the runner has one host', 10_000, async () => {
    const hosts = withChildren([runner.pid!]).filter(isHost)
    return hosts.length === 1 ? hosts[0]! : null
  })
  const stop = () => kill(runner)
  return withClients(cluster, { url: `http://127.0.0.1:${port}`, hostPid, runnerPids: [runner.pid!], stop })
}

function isHost(pid: number): boolean {
  return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('child/main.js')
}

function withClients({ nodes }: ProcessCluster, processes: Processes): GameServer {
  const clients: Client<typeof config>[] = []
  const connectAs = ({ room, player }: Seat) => {
    const name = `p${room}-${player}`
    const client = connect<typeof config>(processes.url, { WebSocket, token: () => name, timeout: '1m' })
    clients.push(client)
    return { client, name }
  }
  return {
    ...processes,
    nodePids: nodes.map(({ pid }) => pid),
    async play(seat, onScreen) {
      const { client, name } = connectAs(seat)
      const room = client.entity('room', `r${seat.room}`)
      if (seat.player === 0) await room.open()
      room.live.watch('world', ({ tick, players }) => onScreen(tick, players[name]?.sequence ?? 0))
      return (input) => room.live.setInput(input)
    },
    async idle(seat) {
      const lobby = connectAs(seat).client.entity('lobby', `l${seat.room}`)
      if (seat.player === 0) await lobby.open()
      await new Promise((resolve, reject) => lobby.watch('topic', resolve, { onError: reject }))
    },
    async stop() {
      await processes.stop()
      for (const client of clients) client.close()
    },
  }
}
