import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { schedulerTotals } from '../process-stats.js'
import type { GameServer } from './server.js'

/** Rates per second. CPU time is in cores, and bytes are those of WebSocket frames. */
export type Usage = Record<'hostCpu' | 'nodesCpu' | 'runnerCpu' | 'bytesDown' | 'bytesUp', number>

/** Measures a server from outside, in the same way for every system. Create it before the clients connect. */
export class Meter {
  readonly #server: GameServer
  readonly #sockets: Socket[] = []
  readonly #onSocket = (message: unknown) => void this.#sockets.push((message as { socket: Socket }).socket)

  constructor(server: GameServer) {
    this.#server = server
    subscribe('net.client.socket', this.#onSocket)
  }

  /** The number of connections that this process has opened so far. A reconnect raises it. */
  get opened(): number {
    return this.#sockets.length
  }

  /** The open connections to the server. */
  get sockets(): Socket[] {
    const ports = this.#server.urls.map((url) => Number(new URL(url).port))
    return this.#sockets.filter((socket) => !socket.destroyed && ports.includes(socket.remotePort!))
  }

  /** Returns the usage during the next seconds. */
  async measure(seconds: number): Promise<Usage> {
    const { sockets } = this
    const before = this.#totals(sockets)
    const startMs = performance.now()
    await sleep(1_000 * seconds)
    const usage = this.#totals(sockets)
    const elapsedSeconds = (performance.now() - startMs) / 1_000
    for (const name of Object.keys(usage) as (keyof Usage)[])
      usage[name] = (usage[name] - before[name]) / elapsedSeconds
    return usage
  }

  close(): void {
    unsubscribe('net.client.socket', this.#onSocket)
  }

  #totals(sockets: readonly Socket[]): Usage {
    const { hostPids, nodePids, runnerPids } = this.#server
    const cpuSeconds = (pids: readonly number[]) => schedulerTotals(pids).cpuUs / 1e6
    return {
      hostCpu: cpuSeconds(hostPids),
      nodesCpu: cpuSeconds(nodePids),
      runnerCpu: cpuSeconds(runnerPids),
      bytesDown: sockets.reduce((sum, { bytesRead }) => sum + bytesRead, 0),
      bytesUp: sockets.reduce((sum, { bytesWritten }) => sum + bytesWritten, 0),
    }
  }
}

export function totalCpu({ hostCpu, nodesCpu, runnerCpu }: Usage): number {
  return hostCpu + nodesCpu + runnerCpu
}
