import { HoldfastError } from '../../common/base/errors.js'
import type { Clock } from '../../common/base/ports.js'
import type { ClientConnection, ConnectionEvents, Connector } from '../../common/grpc/connector-port.js'
import type { ServerHello } from '../../common/protocol/requests.js'
import { FallbackConnection } from './fallback-connection.js'

/** The pause after a gateway could not reach a node either. The node is probably down. */
const FORWARD_RETRY_MS = 1_000

type NodeIdentity = Pick<ServerHello, 'cluster' | 'node'>

interface ForwardingDeps {
  readonly connector: Connector
  readonly clock: Clock
  /** Returns the node that advertises the address, unless that node is known to answer at another one. */
  targetAt(address: string): NodeIdentity | null
  /** Returns the addresses that could forward, best first. */
  gateways(): readonly string[]
}

/**
 * Adds forwarding to a connector, for the addresses at which no node has ever answered this client. A failure at any
 * other address most likely means that its node is down, and asking the other nodes would only burden them.
 */
export class ForwardingConnector implements Connector {
  readonly #deps: ForwardingDeps
  readonly #paths = new Map<string, 'direct' | 'forwarded'>()
  readonly #retryAtMs = new Map<string, number>()

  constructor(deps: ForwardingDeps) {
    this.#deps = deps
  }

  /** How the address has been reached, or undefined if it never was. */
  pathTo(address: string): 'direct' | 'forwarded' | undefined {
    return this.#paths.get(address)
  }

  forget(address: string): void {
    this.#paths.delete(address)
    this.#retryAtMs.delete(address)
  }

  connect(address: string, events: ConnectionEvents): ClientConnection {
    const { connector, clock, targetAt } = this.#deps
    const target = connector.forward === undefined || this.pathTo(address) === 'direct' ? null : targetAt(address)
    if (target === null) return connector.connect(address, this.#recording(address, 'direct', events))
    const direct = (inner: ConnectionEvents) =>
      expectNode(target, this.#recording(address, 'direct', inner), (checked) => connector.connect(address, checked))
    return new FallbackConnection(
      { direct, forwarded: (inner) => this.#forward(address, target, inner) },
      events,
      clock,
    )
  }

  #forward(address: string, target: NodeIdentity, events: ConnectionEvents): ClientConnection | null {
    const { connector, clock, gateways } = this.#deps
    const gateway = gateways().find((each) => this.pathTo(each) === 'direct')
    if (gateway === undefined || clock.monotonicMs() < (this.#retryAtMs.get(address) ?? 0)) return null
    this.#retryAtMs.set(address, clock.monotonicMs() + FORWARD_RETRY_MS)
    const recording = this.#recording(address, 'forwarded', events)
    return expectNode(target, recording, (checked) => connector.forward!(gateway, target.node, checked))
  }

  #recording(address: string, path: 'direct' | 'forwarded', events: ConnectionEvents): ConnectionEvents {
    const onOpen = (hello: ServerHello): void => {
      this.#paths.set(address, path)
      this.#retryAtMs.delete(address)
      events.onOpen(hello)
    }
    return { ...events, onOpen }
  }
}

/** Fails a connection at which another node answers. In the client's network, the address may mean something else. */
function expectNode(
  { cluster, node }: NodeIdentity,
  events: ConnectionEvents,
  dial: (events: ConnectionEvents) => ClientConnection,
): ClientConnection {
  const onOpen = (hello: ServerHello): void => {
    if (hello.cluster === cluster && hello.node === node) return events.onOpen(hello)
    connection.close()
    const message = `node ${hello.node} of cluster ${hello.cluster} answered, expected node ${node} of cluster ${cluster}`
    events.onClose(new HoldfastError(hello.cluster === cluster ? 'UNAVAILABLE' : 'WRONG_CLUSTER', message))
  }
  const connection = dial({ ...events, onOpen })
  return connection
}
