import type { HostConnection, HostConnectionEvents, HostNetwork } from '../../../app/runtime/base/ports.js'
import type { SimCluster } from '../cluster.js'
import type { SimEndpoint } from '../world/network.js'
import type { SimProcess } from '../world/process.js'
import { Pipe } from '../world/stream.js'

/** The TCP timeout: a connection is reset if its data cannot be delivered for this long. */
const TCP_TIMEOUT_MS = 120_000

interface ConnectionEnd {
  /** Null if this end is closed or has not been accepted yet. */
  events: HostConnectionEvents | null
  process: SimProcess | null
  readonly out: Pipe
}

interface Listener {
  readonly process: SimProcess
  accept(connection: HostConnection): HostConnectionEvents
}

/**
 * Simulates the TCP connections between hosts and callers. A host's address is its endpoint name, so it survives
 * restarts.
 */
export class SimHostNetwork {
  readonly #cluster: SimCluster
  readonly #listeners = new Map<SimEndpoint, Listener>()
  /** The open ends, each with its other end. */
  readonly #ends = new Map<ConnectionEnd, ConnectionEnd>()

  constructor(cluster: SimCluster) {
    this.#cluster = cluster
  }

  forProcess(endpoint: SimEndpoint, process: SimProcess): HostNetwork {
    return {
      listen: async (accept) => {
        this.#listeners.set(endpoint, { process, accept })
        return { address: endpoint, close: async () => void this.#listeners.delete(endpoint) }
      },
      connect: (address, events) => {
        const near: ConnectionEnd = {
          events,
          process,
          out: this.#pipe(endpoint, address, () => this.#break(near, far)),
        }
        const far: ConnectionEnd = {
          events: null,
          process: null,
          out: this.#pipe(address, endpoint, () => this.#break(near, far)),
        }
        near.out.send(() => this.#accept(address, far, near))
        return this.#open(near, far)
      },
    }
  }

  /** The process has ended, so its operating system closes its connections. Returns how many it knew of. */
  closeAll(process: SimProcess): number {
    const open = [...this.#ends].filter(([end]) => end.process === process)
    // A busy process may not have got to accepting a connection.
    const known = open.filter(([end]) => end.events !== null)
    for (const [end, other] of open) this.#close(end, other)
    return known.length
  }

  /** Resets all connections of an endpoint. Both ends notice immediately, and data in flight is lost. */
  reset(endpoint: SimEndpoint): void {
    for (const [end, other] of [...this.#ends]) if (end.out.from === endpoint) this.#break(end, other)
  }

  #pipe(from: SimEndpoint, to: SimEndpoint, onTimeout: () => void): Pipe {
    const { scheduler, network } = this.#cluster
    return new Pipe({
      scheduler,
      network,
      from,
      to,
      flushMicrotasks: true,
      keepaliveTimeoutMs: TCP_TIMEOUT_MS,
      onTimeout,
    })
  }

  #accept(address: SimEndpoint, end: ConnectionEnd, other: ConnectionEnd): void {
    const listener = this.#listeners.get(address)
    if (listener?.process.isAlive !== true) return end.out.send(() => this.#fail(other, 'the connection was refused'))
    end.process = listener.process
    const connection = this.#open(end, other)
    listener.process.enter(() => {
      if (this.#listeners.get(address) === listener) end.events = listener.accept(connection)
      else connection.close()
    })
  }

  #open(end: ConnectionEnd, other: ConnectionEnd): HostConnection {
    const { trace, scheduler, network } = this.#cluster
    this.#ends.set(end, other)
    return {
      send: (frame) => {
        if (!this.#ends.has(end)) return
        const copy = Buffer.from(frame)
        trace.event(scheduler.nowMs, end.out.from, 'frame', end.out.to, frame.length)
        network.onSend?.(end.out.from, end.out.to, { kind: 'host', frame })
        end.out.send(() => other.process?.enter(() => other.events?.onFrame(copy)))
      },
      close: () => this.#close(end, other),
    }
  }

  #close(end: ConnectionEnd, other: ConnectionEnd): void {
    end.events = null
    if (this.#ends.delete(end)) end.out.send(() => this.#fail(other, 'the connection was closed'))
  }

  #break(...ends: readonly ConnectionEnd[]): void {
    for (const end of ends) end.out.close()
    for (const end of ends) this.#fail(end, 'the connection was reset')
  }

  #fail(end: ConnectionEnd, reason: string): void {
    end.process?.enter(() => {
      const { events } = end
      end.events = null
      this.#ends.delete(end)
      events?.onClose(new Error(reason))
    })
  }
}
