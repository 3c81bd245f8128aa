import { HoldfastError } from '../../common/base/errors.js'
import type { Clock } from '../../common/base/ports.js'
import type { ClientConnection, ConnectionEvents, Connector } from '../../common/grpc/connector-port.js'
import type { ServerHello } from '../../common/protocol/requests.js'
import { FallbackConnection } from './fallback-connection.js'
import { raceConnections } from './race-connections.js'

/** The pause after a gateway could not reach a node either. The node is probably down. */
const FORWARD_RETRY_MS = 1_000
/** One gateway may be on this client's side of a partition, as the node on its own machine is. */
const GATEWAYS_AT_ONCE = 2

type NodeIdentity = Pick<ServerHello, 'cluster' | 'node'>

interface ForwardingDeps {
  readonly connector: Connector
  readonly clock: Clock
  /** Returns the node that advertises the address, unless that node is known to answer at another one. */
  targetAt(address: string): NodeIdentity | null
  /** Whether the node at the address has stopped answering this client, although it is evidently running. */
  isPartitioned(address: string): boolean
  /** Returns the addresses that could forward, best first. */
  gateways(): readonly string[]
}

/**
 * Adds forwarding to a connector, for the addresses at which no node has ever answered this client. A failure at any
 * other address most likely means that its node is down, and asking the other nodes would only burden them. So such an
 * address is forwarded only on evidence of a partial partition (decision 0004).
 *
 * The evidence is that other nodes still name that node as a leader after an election timeout of silence. The client
 * then asks two gateways, since one may be on its own side of the cut.
 */
export class ForwardingConnector implements Connector {
  readonly #deps: ForwardingDeps
  readonly #paths = new Map<string, 'direct' | 'forwarded'>()
  /** The node that last answered directly at each address. */
  readonly #lastDirect = new Map<string, NodeIdentity>()
  readonly #retries = new Map<string, { attempts: number; retryAtMs: number }>()

  constructor(deps: ForwardingDeps) {
    this.#deps = deps
  }

  /** How the address has been reached, or undefined if it never was. */
  pathTo(address: string): 'direct' | 'forwarded' | undefined {
    return this.#paths.get(address)
  }

  forget(address: string): void {
    this.#paths.delete(address)
    this.#lastDirect.delete(address)
    this.#retries.delete(address)
  }

  connect(address: string, events: ConnectionEvents): ClientConnection {
    const { connector, clock, targetAt } = this.#deps
    const lastDirect = this.#lastDirect.get(address)
    const target = lastDirect ?? targetAt(address)
    const dial = (inner: ConnectionEvents) => connector.connect(address, inner)
    if (target === null || connector.forward === undefined) return dial(this.#recording(address, 'direct', events))
    const direct = (inner: ConnectionEvents) => {
      const recording = this.#recording(address, 'direct', inner)
      // An address that has worked may lead to another node next time, as that of a load balancer does.
      return lastDirect === undefined ? expectNode(target, recording, dial) : dial(recording)
    }
    const forwarded = (inner: ConnectionEvents) => this.#forward(address, target, inner)
    return new FallbackConnection({ direct, forwarded }, events, clock)
  }

  #forward(address: string, target: NodeIdentity, events: ConnectionEvents): ClientConnection | null {
    const { connector, clock, isPartitioned } = this.#deps
    if (this.#lastDirect.has(address) && !isPartitioned(address)) return null
    const { attempts, retryAtMs } = this.#retries.get(address) ?? { attempts: 0, retryAtMs: 0 }
    if (clock.monotonicMs() < retryAtMs) return null
    const gateways = this.#chooseGateways(address, attempts)
    if (gateways.length === 0) return null
    this.#retries.set(address, { attempts: attempts + 1, retryAtMs: clock.monotonicMs() + FORWARD_RETRY_MS })
    const dialThrough = (gateway: string) => (inner: ConnectionEvents) =>
      expectNode(target, inner, (checked) => connector.forward!(gateway, target.node, checked))
    return raceConnections(gateways.map(dialThrough), this.#recording(address, 'forwarded', events))
  }

  /** Each further attempt takes the next gateways, until one is found that reaches the node. */
  #chooseGateways(address: string, attempts: number): string[] {
    const all = this.#deps.gateways().filter((each) => each !== address && this.pathTo(each) === 'direct')
    const first = (attempts * GATEWAYS_AT_ONCE) % Math.max(1, all.length)
    return [...all.slice(first), ...all.slice(0, first)].slice(0, GATEWAYS_AT_ONCE)
  }

  #recording(address: string, path: 'direct' | 'forwarded', events: ConnectionEvents): ConnectionEvents {
    const onOpen = (hello: ServerHello): void => {
      this.#paths.set(address, path)
      if (path === 'direct') this.#lastDirect.set(address, { cluster: hello.cluster, node: hello.node })
      this.#retries.delete(address)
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
