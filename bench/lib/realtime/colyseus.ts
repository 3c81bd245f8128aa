import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { installPeer } from '../peers.js'
import type { Input, Player } from './rules.js'
import { forkServer, type GameServer, type Seat } from './server.js'

export const VERSIONS = { core: '0.18.33', 'ws-transport': '0.18.4', sdk: '0.18.11', schema: '5.0.53' }

/** The part of the client's API that is used here. */
interface Client {
  create(type: string): Promise<JoinedRoom>
  joinById(id: string): Promise<JoinedRoom>
}

interface JoinedRoom {
  readonly roomId: string
  readonly sessionId: string
  readonly reconnection: { enabled: boolean }
  onStateChange(listener: (state: { tick: number; players: Map<string, Player> }) => void): void
  send(type: string, input: Input): void
}

/** Installs Colyseus, and returns a path from which its packages can be resolved. */
export async function installColyseus(): Promise<string> {
  const packages = Object.entries(VERSIONS).map(([name, version]) => `@colyseus/${name}@${version}`)
  return join(await installPeer(`colyseus-${VERSIONS.core}`, packages), '../package.json')
}

export async function startColyseus(installation: string, scope: Scope): Promise<GameServer> {
  const { url, pid, kill } = await forkServer('colyseus', [installation], scope)
  const client: Client = new (createRequire(installation)('@colyseus/sdk').Client)(url)
  const roomIds = new Map<number, string>()
  const enter = async (type: string, { room }: Seat) => {
    const roomId = roomIds.get(room)
    const joined = await (roomId === undefined ? client.create(type) : client.joinById(roomId))
    roomIds.set(room, joined.roomId)
    joined.reconnection.enabled = false
    return joined
  }
  return {
    urls: [url],
    hostPids: [pid],
    nodePids: [],
    runnerPids: [],
    async play(seat, onScreen) {
      const room = await enter('room', seat)
      room.onStateChange(({ tick, players }) => onScreen(tick, players.get(room.sessionId)?.sequence ?? 0))
      return (input) => room.send('input', input)
    },
    idle: async (seat) => void (await enter('lobby', seat)),
    stop: kill,
  }
}
