/**
 * Probes are echoed over one long-lived connection, so that they fail whenever visitors' connections do (decision 0061).
 * A new connection would get through a firewall that has forgotten the old ones.
 */
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { listenOn } from '../../../app/for-runners.js'
import { listenOnPort, type PortRange } from '../../../common/process/port-range.js'
import type { Probe } from '../ports.js'
import { dial } from './dial.js'

/** A probe fills an Ethernet packet, because a path with a wrong MTU still carries small ones. */
const PAYLOAD = new Uint8Array(1_500)
const IDLE_TIMEOUT_MS = 10_000
const CONNECTIONS_MAX = 4_096
/** The port needs no login, so one client must not be able to fill it. Each runner at an address needs one connection. */
const CONNECTIONS_PER_ADDRESS_MAX = 64

/** Returns a `Probe` with connections of its own. They close when idle, and keep no process alive. */
export function createProbe(): Probe {
  const connections = new Map<string, ProbeConnection>()
  const forgetIfClosed = (address: string) => {
    if (connections.get(address)?.isClosed) connections.delete(address)
  }
  return (address, onAnswered) => {
    // A socket emits 'close' only some time after it was destroyed.
    forgetIfClosed(address)
    const connect = () => new ProbeConnection(address, () => forgetIfClosed(address))
    return connections.getOrInsertComputed(address, connect).send(onAnswered)
  }
}

class ProbeConnection {
  readonly #socket: Socket
  /** Oldest first. */
  readonly #unanswered: { onAnswered(): void }[] = []
  #echoedBytes = 0

  constructor(address: string, onClose: () => void) {
    this.#socket = closeWhenIdle(dial(address))
    this.#socket.on('data', ({ length }) => this.#onEcho(length)).once('close', onClose)
  }

  get isClosed(): boolean {
    return this.#socket.destroyed
  }

  /** Giving up on an unanswered probe ends the connection, so that a later probe tries a new one. */
  send(onAnswered: () => void): () => void {
    const probe = { onAnswered }
    this.#unanswered.push(probe)
    this.#socket.write(PAYLOAD)
    return () => {
      if (this.#unanswered.includes(probe)) this.#socket.destroy()
    }
  }

  #onEcho(bytes: number): void {
    this.#echoedBytes += bytes
    while (this.#echoedBytes >= PAYLOAD.length) {
      this.#echoedBytes -= PAYLOAD.length
      this.#unanswered.shift()?.onAnswered()
    }
  }
}

/** Echoes the probes of other runners. Its port is one of those of hosts, so that a firewall treats them alike. */
export async function listenForProbes(host: string, ports: PortRange | undefined) {
  const sockets = new Map<Socket, string | undefined>()
  const server = createServer({ noDelay: true }, (socket) => {
    const { remoteAddress } = socket
    const count = [...sockets.values()].filter((address) => address === remoteAddress).length
    if (count >= CONNECTIONS_PER_ADDRESS_MAX) return void socket.destroy()
    sockets.set(socket, remoteAddress)
    socket.on('error', () => {}).once('close', () => sockets.delete(socket))
    closeWhenIdle(socket).pipe(socket)
  })
  server.maxConnections = CONNECTIONS_MAX
  await listenOnPort(ports ?? 0, (port) => listenOn(server, { host, port }, 'the runner'))
  // A failure to accept one connection, such as EMFILE, must not end the runner.
  server.on('error', () => {})
  return {
    port: (server.address() as AddressInfo).port,
    close(): void {
      server.close()
      for (const socket of sockets.keys()) socket.destroy()
    },
  }
}

function closeWhenIdle(socket: Socket): Socket {
  return socket.setTimeout(IDLE_TIMEOUT_MS, () => socket.destroy()).unref()
}
