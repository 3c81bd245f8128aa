import type { HostConnection, HostConnectionEvents, HostNetwork } from '../../../app/host/ports.js'
import type { SimCluster } from '../cluster.js'
import type { Place } from '../world/network.js'
import type { SimProcess } from '../world/process.js'
import { Pipe } from '../world/stream.js'

/** The TCP timeout: a connection is reset if its data cannot be delivered for this long. */
const STUCK_MS = 120_000

interface End {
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
export class HostWires {
  readonly #cluster: SimCluster
  readonly #listeners = new Map<Place, Listener>()
  /** The open ends, each with its other end. */
  readonly #ends = new Map<End, End>()

  constructor(cluster: SimCluster) {
    this.#cluster = cluster
  }

  of(place: Place, process: SimProcess): HostNetwork {
    return {
      listen: async (accept) => {
        this.#listeners.set(place, { process, accept })
        return { address: place, close: async () => void this.#listeners.delete(place) }
      },
      connect: (address, events) => {
        const near: End = { events, process, out: this.#pipe(place, address, () => this.#break(near, far)) }
        const far: End = { events: null, process: null, out: this.#pipe(address, place, () => this.#break(near, far)) }
        near.out.send(() => this.#accept(address, far, near))
        return this.#open(near, far)
      },
    }
  }

  /** The process has ended, so its operating system closes its connections. Returns their number. */
  closeAll(process: SimProcess): number {
    const open = [...this.#ends].filter(([end]) => end.process === process)
    for (const [end, other] of open) this.#close(end, other)
    return open.length
  }

  /** Resets all connections of an endpoint. Both ends notice immediately, and data in flight is lost. */
  reset(place: Place): void {
    for (const [end, other] of [...this.#ends]) if (end.out.from === place) this.#break(end, other)
  }

  #pipe(from: Place, to: Place, onSilence: () => void): Pipe {
    const { scheduler, network } = this.#cluster
    return new Pipe({ scheduler, network, from, to, settles: true, silenceMs: STUCK_MS, onSilence })
  }

  #accept(address: Place, end: End, other: End): void {
    const listener = this.#listeners.get(address)
    if (listener?.process.isAlive !== true) return end.out.send(() => this.#fail(other, 'the connection was refused'))
    end.process = listener.process
    const connection = this.#open(end, other)
    listener.process.enter(() => {
      if (this.#listeners.get(address) === listener) end.events = listener.accept(connection)
      else connection.close()
    })
  }

  #open(end: End, other: End): HostConnection {
    const { trace, scheduler } = this.#cluster
    this.#ends.set(end, other)
    return {
      send: (frame) => {
        if (!this.#ends.has(end)) return
        const copy = Buffer.from(frame)
        trace.event(scheduler.nowMs, end.out.from, 'frame', end.out.to, frame.length)
        end.out.send(() => other.process?.enter(() => other.events?.onFrame(copy)))
      },
      close: () => this.#close(end, other),
    }
  }

  #close(end: End, other: End): void {
    end.events = null
    if (this.#ends.delete(end)) end.out.send(() => this.#fail(other, 'the connection was closed'))
  }

  #break(...ends: readonly End[]): void {
    for (const end of ends) end.out.close()
    for (const end of ends) this.#fail(end, 'the connection was reset')
  }

  #fail(end: End, reason: string): void {
    end.process?.enter(() => {
      const { events } = end
      end.events = null
      this.#ends.delete(end)
      events?.onClose(new Error(reason))
    })
  }
}
