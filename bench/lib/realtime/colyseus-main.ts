// The game on Colyseus. It sends its URL to its parent, and exits when that does.
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { type Input, move, newPlayer, type Player, TICKS_PER_SECOND } from './rules.js'

/** The part of a room's API that is used here. The packages are not dependencies, so their types are not available. */
interface ColyseusRoom {
  patchRate: number
  onMessage(type: string, handler: (client: Session, input: Input) => void): void
  setTimestep(tick: () => void, intervalMs: number): void
}

interface Session {
  readonly sessionId: string
}

const require = createRequire(process.argv[2]!)
const { Server, Room } = require('@colyseus/core') as { Server: new (options: object) => GameServer; Room: RoomClass }
const { WebSocketTransport } = require('@colyseus/ws-transport')
const { schema, t } = require('@colyseus/schema')

type RoomClass = new () => ColyseusRoom

interface GameServer {
  define(name: string, room: RoomClass): void
  listen(port: number, host: string): Promise<void>
}

const PlayerState = schema({ x: t.uint16(), y: t.uint16(), sequence: t.uint32() }, 'Player')
const WorldState = schema({ tick: t.uint32(), players: t.map(PlayerState) }, 'World')
const LobbyState = schema({ topic: t.string() }, 'Lobby')

class GameRoom extends Room {
  state: { tick: number; players: Map<string, Player> } = new WorldState({ tick: 0 })
  readonly #inputs = new Map<string, Input>()

  onCreate(): void {
    this.patchRate = 1_000 / TICKS_PER_SECOND
    this.onMessage('input', ({ sessionId }, input) => this.#inputs.set(sessionId, input))
    this.setTimestep(() => this.#tick(), 1_000 / TICKS_PER_SECOND)
  }

  onJoin({ sessionId }: Session): void {
    this.state.players.set(sessionId, new PlayerState(newPlayer()))
  }

  #tick(): void {
    this.state.tick++
    for (const [sessionId, input] of this.#inputs) move(this.state.players.get(sessionId)!, input)
  }
}

class LobbyRoom extends Room {
  state = new LobbyState({ topic: 'welcome' })
}

process.on('disconnect', () => process.exit())
const transport = new WebSocketTransport()
const server = new Server({ transport, greet: false, gracefullyShutdown: false })
server.define('room', GameRoom)
server.define('lobby', LobbyRoom)
await server.listen(0, '127.0.0.1')
process.send!(`http://127.0.0.1:${(transport.server.address() as AddressInfo).port}`)
