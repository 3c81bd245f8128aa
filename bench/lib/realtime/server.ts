import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import type { Input } from './rules.js'

/** Gets the room's tick, and the sequence number of the player's last input that shows on its screen. */
export type OnScreen = (tick: number, sequence: number) => void

/** Everybody may watch `topic`. The rule of `privateTopic` asks the lobby whom it admits. Colyseus has no such rules. */
export type LobbyView = 'topic' | 'privateTopic'

export interface Seat {
  /** The number of the room or lobby. It is opened by the first player, before any other joins. */
  readonly room: number
  readonly player: number
}

/** A running game server, and its real client library. */
export interface GameServer {
  /** Clients are spread over these, as by a load balancer. */
  readonly urls: readonly string[]
  /** The processes that run the rooms, and hold the sockets. */
  readonly hostPids: readonly number[]
  readonly nodePids: readonly number[]
  readonly runnerPids: readonly number[]
  /** Opens a socket, and joins a room. Returns a function that sets the player's input. */
  play(seat: Seat, onScreen: OnScreen): Promise<(input: Input) => void>
  /** Opens a socket, and resolves when it shows a lobby, in which nothing happens. */
  idle(seat: Seat, view: LobbyView): Promise<void>
  /** Ends the clients and the server. */
  stop(): Promise<void>
}

/** Starts one of the server programs of this folder, and waits for its URL. */
export async function forkServer(program: 'holdfast' | 'colyseus', args: string[], scope: Scope) {
  const child = fork(new URL(`./${program}-main.js`, import.meta.url), args, { execArgv: [] })
  scope.defer(`the server of ${program}`, () => child.kill('SIGKILL'))
  const exited = new AbortController()
  child.once('exit', (code) => exited.abort(new Error(`the server of ${program} has exited with ${code}`)))
  const [url] = await once(child, 'message', { signal: exited.signal })
  return { url: url as string, pid: child.pid!, kill: () => kill(child) }
}

export async function kill(child: ChildProcess): Promise<void> {
  if (child.kill('SIGKILL')) await once(child, 'exit')
}
