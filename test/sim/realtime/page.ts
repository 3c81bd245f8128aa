import { createClient } from '../../../src/browser/client.js'
import type { Client } from '../../../src/browser/index.js'
import type { ClientPorts } from '../../../src/browser/ports.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { MemorySocket } from '../../support/memory-socket.js'
import type { World } from '../entities/world.js'
import type { Servers } from './servers.js'

/**
 * A player has a page open from start to end. A visitor has one page, which it closes or loses. The user of a kiosk
 * changes from socket to socket.
 */
export type PageKind = 'player' | 'visitor' | 'kiosk'

interface PageOptions {
  /** Unique among all pages. */
  readonly name: string
  readonly kind: PageKind
  readonly caller: string
  readonly checksHealth: boolean
}

/** A browser tab with the real client, and the network between it and the servers. */
export class Page {
  readonly name: string
  readonly kind: PageKind
  /** For a kiosk, the prefix of its users' names. */
  readonly caller: string
  readonly client: Client
  readonly random: SeededRandom
  /** Resolves when the page is closed or vanishes. */
  readonly ended: Promise<void>
  isOpen = true
  readonly #world: World
  readonly #servers: Servers
  readonly #checksHealth: boolean
  readonly #networkClock: ClientPorts['clock']
  readonly #delayMs: number
  #sockets: { readonly socket: MemorySocket; readonly server: SimHost | undefined }[] = []
  #network: 'healthy' | 'slow' | 'stalled' | 'unreachable' = 'healthy'
  #onEnded = () => {}

  constructor(world: World, servers: Servers, { name, kind, caller, checksHealth }: PageOptions) {
    const { scheduler } = world.cluster
    this.name = name
    this.kind = kind
    this.caller = caller
    this.random = world.cluster.random.fork(name)
    this.ended = new Promise((resolve) => {
      this.#onEnded = resolve
    })
    this.#world = world
    this.#servers = servers
    this.#checksHealth = checksHealth
    this.#delayMs = this.random.pick([1, 20, 120])
    this.#networkClock = {
      monotonicMs: () => scheduler.nowMs,
      setTimer: (delayMs, action) => scheduler.schedule(delayMs, action, true),
    }
    const clock: ClientPorts['clock'] = {
      ...this.#networkClock,
      setTimer: (delayMs, action) => this.#networkClock.setTimer(delayMs, () => this.isOpen && action()),
    }
    const token = () => (kind === 'kiosk' ? `${caller}-${this.random.below(2)}` : caller)
    const openSocket = (protocols: string[]) => this.#openSocket(protocols)
    this.client = createClient({ clock, random: this.random.fork('client'), openSocket }, { token })
  }

  /** Whether the page still does new things. It stops when the faults end, so that everything can settle. */
  get isActive(): boolean {
    return this.isOpen && !this.#world.isHealed
  }

  /** Calls `action` at random intervals for as long as the page is active. */
  repeat(meanGapMs: number, action: () => void): void {
    const loop = async () => {
      for (;;) {
        await this.#world.sleep(this.random.between(0, 2 * meanGapMs))
        if (!this.isActive) return
        action()
      }
    }
    this.#world.spawn(loop())
  }

  usesServer(server: SimHost): boolean {
    return this.#sockets.some((each) => each.server === server && each.socket.isOpenAtClient)
  }

  /** The user closes the tab. */
  close(): void {
    if (!this.isOpen) return
    this.client.close()
    this.setNetwork('healthy')
    this.#end('closed')
  }

  /** The device loses its power. What it has sent still arrives, and nothing else. */
  vanish(): void {
    if (!this.isOpen) return
    for (const { socket } of this.#sockets) socket.down.isStalled = true
    this.#end('vanished')
  }

  /** Resets the page's sockets, or only those to one server. */
  cut(server?: SimHost): void {
    for (const each of this.#sockets) if (this.isOpen && each.server === (server ?? each.server)) each.socket.cut()
  }

  /** Resets only the page's end of its sockets, so that their requests can be overtaken by those of the next socket. */
  cutAtClient(): void {
    for (const { socket } of this.#sockets) if (this.isOpen && socket.isOpenAtClient) socket.cutAtClient()
  }

  setNetwork(network: 'healthy' | 'slow' | 'stalled' | 'unreachable'): void {
    if (!this.isOpen) return
    this.#trace(`network ${network}`)
    this.#network = network
    if (network === 'unreachable') this.cut()
    for (const { socket } of this.#sockets) this.#applyNetwork(socket)
  }

  #openSocket(protocols: string[]): MemorySocket {
    const checksHealth = this.#checksHealth
    const server = this.#network === 'unreachable' ? undefined : this.#servers.choose({ checksHealth })
    const socket = new MemorySocket(
      this.#networkClock,
      protocols,
      server ? this.#servers.acceptorOf(server) : () => null,
    )
    this.#world.count('sockets')
    this.#trace(`dials ${server?.endpoint}`)
    this.#sockets = this.#sockets.filter((each) => each.socket.isOpenAtClient || each.socket.isOpenAtServer)
    this.#sockets.push({ socket, server })
    this.#applyNetwork(socket)
    return socket
  }

  #applyNetwork({ up, down }: MemorySocket): void {
    const isSlow = this.#network === 'slow'
    for (const pipe of [up, down]) {
      pipe.delayMs = isSlow ? 600 : this.#delayMs
      pipe.bytesPerSecond = isSlow ? 4_000 : Number.POSITIVE_INFINITY
      if (this.#network === 'stalled') pipe.isStalled = true
      else pipe.resume()
    }
  }

  #end(how: string): void {
    this.isOpen = false
    this.#trace(how)
    this.#onEnded()
  }

  #trace(what: string): void {
    const { trace, nowMs } = this.#world.cluster
    trace.event(nowMs, `page ${this.name}`, what)
  }
}
