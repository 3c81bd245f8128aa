import type { ClientId } from '../../../common/base/fair-pool.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { ClientConnection, ConnectionEvents, Connector } from '../../../common/grpc/connector-port.js'
import type {
  GetRequest,
  Reply,
  ReplySink,
  Request,
  ScanRequest,
  ServerHello,
} from '../../../common/protocol/requests.js'
import { deepFreeze } from '../freeze.js'
import type { ClientCounters } from '../workload/client-counters.js'
import type { SimEndpoint, SimNetwork } from './network.js'
import type { SimProcess } from './process.js'
import type { Scheduler } from './scheduler.js'
import { Pipe } from './stream.js'

/** The client-facing listener of one node process. */
export interface SimListener {
  readonly endpoint: SimEndpoint
  readonly process: SimProcess
  /** Returns the handshake message, or null if the node is not serving yet. */
  hello(): ServerHello | null
  submit(requests: readonly Request[], sink: ReplySink): void
}

export interface ConnectorOptions {
  readonly scheduler: Scheduler
  readonly network: SimNetwork
  /** The client's endpoint in the network. */
  readonly endpoint: SimEndpoint
  readonly process: SimProcess
  /** Returns the current listener at an address, or null if connections to it are refused. */
  listener(address: string): SimListener | null
  /** Freeze frames, so that changing one after it was sent throws. Costs time. */
  readonly freeze: boolean
  /** A connection is closed if it cannot open, or cannot deliver data, for this many milliseconds. */
  readonly keepaliveTimeoutMs: number
  readonly counters: ClientCounters
  /** A node has answered a read; the reply may not reach the client. */
  onReadReply(endpoint: SimEndpoint, request: GetRequest | ScanRequest, reply: Reply): void
}

interface Destination {
  readonly address: string
  readonly forwardTo: (() => SimListener | null) | undefined
}

type Path = Pick<Pipe, 'send' | 'close'>

/** Implements the client's `Connector` port on the simulated network, in place of gRPC. */
export class SimConnector implements Connector {
  readonly #options: ConnectorOptions
  readonly #open = new Set<SimConnection>()

  constructor(options: ConnectorOptions) {
    this.#options = options
  }

  /** With `forwardTo`, the node at the address relays the connection to the listener that this function returns. */
  connect(address: string, events: ConnectionEvents, forwardTo?: Destination['forwardTo']): ClientConnection {
    const connection = new SimConnection(this.#options, { address, forwardTo }, events, () =>
      this.#open.delete(connection),
    )
    this.#open.add(connection)
    return connection
  }

  /** The node crashed or was killed. Each client gets a reset after the replies already in flight. */
  listenerEnded(listener: SimListener): void {
    for (const connection of [...this.#open]) connection.listenerEnded(listener)
  }

  /** Resets the connections to the listener. Both ends notice immediately, and data in flight is lost. */
  reset(listener: SimListener): void {
    for (const connection of [...this.#open]) connection.reset(listener)
  }

  /** Drops the node's end of the connections silently. The client closes its end after `keepaliveTimeoutMs`. */
  dropSilently(listener: SimListener): void {
    for (const connection of [...this.#open]) connection.dropSilently(listener)
  }

  /** Closes the connections to a node that has not responded for `keepaliveTimeoutMs`. */
  timeOutConnections(listener: SimListener): void {
    for (const connection of [...this.#open]) connection.timeOutConnections(listener)
  }
}

/**
 * One client connection. The object represents both ends: the client's `ClientConnection` and the node's `ReplySink`.
 */
class SimConnection implements ClientConnection, ReplySink {
  readonly client: ClientId
  readonly #options: ConnectorOptions
  readonly #events: ConnectionEvents
  readonly #onClosed: () => void
  #listener: SimListener | null = null
  /** The node that relays a forwarded connection. */
  #gateway: SimListener | null = null
  #toServer: Path | null = null
  #toClient: Path | null = null
  /** Ids of requests that have arrived and were not answered yet. */
  readonly #awaited = new Set<number>()
  /** Reads that were not answered yet, by id. */
  readonly #reads = new Map<number, GetRequest | ScanRequest>()
  #isOpen = false
  #closed = false

  constructor(options: ConnectorOptions, destination: Destination, events: ConnectionEvents, onClosed: () => void) {
    this.#options = options
    this.#events = events
    this.client = { user: options.endpoint, connection: options.endpoint }
    this.#onClosed = onClosed
    options.scheduler.schedule(
      options.network.randomDelayMs(options.endpoint, destination.address),
      () => this.#dial(destination),
      true,
    )
  }

  send(requests: readonly Request[]): void {
    if (this.#closed) return
    if (this.#options.freeze) deepFreeze(requests)
    this.#options.counters.countRequests(requests)
    this.#options.network.onSend?.(this.#options.endpoint, this.#listener!.endpoint, { kind: 'requests', requests })
    for (const request of requests)
      if (request.kind === 'get' || request.kind === 'scan') this.#reads.set(request.id, request)
    this.#toServer!.send(() => {
      const listener = this.#listener!
      for (const { id } of requests) this.#awaited.add(id)
      listener.process.enter(() => listener.submit(requests, this))
    })
  }

  cancel(ids: readonly number[]): void {
    if (this.#closed) return
    this.#toServer!.send(() => {
      const error = {
        code: 'CANCELLED',
        message: 'the client cancelled the request',
        retryAfterMs: null,
        routes: [],
        failed: [],
      } as const
      const awaited = ids.filter((id) => this.#awaited.has(id))
      this.replies(awaited.map((id) => ({ kind: 'error', id, version: NO_VERSION, error })))
    })
  }

  /**
   * Closes the connection without further callbacks. Requests in flight still arrive, but their replies are dropped.
   */
  close(): void {
    if (this.#closed) return
    this.#toServer?.send(() => this.#awaited.clear())
    this.#end()
  }

  /** Called by the node. */
  replies(replies: readonly Reply[]): void {
    const due = replies.filter(({ id }) => this.#awaited.delete(id))
    if (due.length === 0) return
    if (this.#options.freeze) deepFreeze(due)
    this.#options.network.onSend?.(this.#listener!.endpoint, this.#options.endpoint, { kind: 'replies', replies: due })
    for (const reply of due) this.#reportReadReply(reply)
    this.#toClient?.send(() => this.#atClient(() => this.#deliverReplies(due)))
  }

  /** Called by the node. */
  isAwaited(id: number): boolean {
    return this.#awaited.has(id)
  }

  #reportReadReply(reply: Reply): void {
    const read = this.#reads.get(reply.id)
    if (read === undefined) return
    this.#reads.delete(reply.id)
    this.#options.onReadReply(this.#listener!.endpoint, read, reply)
  }

  #deliverReplies(replies: readonly Reply[]): void {
    this.#options.counters.countReplies(replies)
    this.#events.onReplies(replies)
  }

  listenerEnded(listener: SimListener): void {
    if (!this.#dependsOn(listener)) return
    this.#toClient!.send(() => this.#fail('the connection was reset'))
  }

  reset(listener: SimListener): void {
    if (!this.#dependsOn(listener)) return
    this.#toServer!.close()
    this.#fail('the connection was reset')
  }

  dropSilently(listener: SimListener): void {
    if (!this.#dependsOn(listener)) return
    this.#toServer!.close()
    this.#toClient!.close()
    const { scheduler, keepaliveTimeoutMs } = this.#options
    scheduler.schedule(keepaliveTimeoutMs, () => this.#timeOutIf(listener, true), true)
  }

  #dependsOn(listener: SimListener): boolean {
    return !this.#closed && (this.#listener === listener || this.#gateway === listener)
  }

  #dial({ address, forwardTo }: Destination): void {
    if (this.#closed) return
    const { network, scheduler, endpoint, keepaliveTimeoutMs } = this.#options
    const firstHop = this.#options.listener(address)
    const listener = forwardTo === undefined ? firstHop : forwardTo()
    if (firstHop === null || listener === null) {
      this.#fail(`connection to ${address} refused`)
      return
    }
    const gateway = firstHop === listener ? null : firstHop
    const isOpen = (a: SimEndpoint, b: SimEndpoint) => network.isOpen(a, b) && network.isOpen(b, a)
    if (!isOpen(endpoint, firstHop.endpoint) || (gateway !== null && !isOpen(gateway.endpoint, listener.endpoint))) {
      scheduler.schedule(keepaliveTimeoutMs, () => this.#fail(`no answer from ${address}`), true)
      return
    }
    this.#listener = listener
    this.#gateway = gateway
    this.#toServer = this.#path(endpoint, listener.endpoint, false)
    this.#toClient = this.#path(listener.endpoint, endpoint, true)
    this.#handshake(listener, address)
    scheduler.schedule(keepaliveTimeoutMs, () => this.#timeOutIf(listener, !this.#isOpen), true)
  }

  #handshake(listener: SimListener, address: string): void {
    listener.process.enter(() => {
      const hello = listener.hello()
      this.#toClient!.send(() => {
        if (hello === null) this.#fail(`${address} is not serving yet`)
        else this.#atClient(() => this.#open(hello))
      })
    })
  }

  #open(hello: ServerHello): void {
    this.#isOpen = true
    this.#events.onOpen(hello)
  }

  #path(from: SimEndpoint, to: SimEndpoint, flushMicrotasks: boolean): Path {
    if (this.#gateway === null) return this.#pipe(from, to, flushMicrotasks)
    const first = this.#pipe(from, this.#gateway.endpoint, false)
    const second = this.#pipe(this.#gateway.endpoint, to, flushMicrotasks)
    return {
      send: (arrive) => first.send(() => second.send(arrive)),
      close() {
        first.close()
        second.close()
      },
    }
  }

  #pipe(from: SimEndpoint, to: SimEndpoint, flushMicrotasks: boolean): Pipe {
    const { scheduler, network, keepaliveTimeoutMs } = this.#options
    const onTimeout = () => this.timeOutConnections(this.#listener!)
    return new Pipe({ scheduler, network, from, to, flushMicrotasks, keepaliveTimeoutMs, onTimeout })
  }

  /** Closes the connection to an unresponsive node, as keepalives do in the real transport. */
  timeOutConnections(listener: SimListener): void {
    this.#timeOutIf(listener, true)
  }

  #timeOutIf(listener: SimListener, condition: boolean): void {
    if (!condition || !this.#dependsOn(listener)) return
    this.#toServer!.close()
    this.#fail('the connection timed out')
  }

  #atClient(action: () => void): void {
    this.#options.process.enter(() => {
      if (!this.#closed) action()
    })
  }

  #fail(reason: string): void {
    this.#options.process.enter(() => {
      if (this.#closed) return
      this.#end()
      this.#events.onClose(new Error(reason))
    })
  }

  #end(): void {
    this.#closed = true
    this.#toClient?.close()
    this.#onClosed()
  }
}
