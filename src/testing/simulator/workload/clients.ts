import { ClientCore } from '../../../client/core.js'
import type { SessionId } from '../../../common/base/ids.js'
import type { Limits, LimitValues } from '../../../common/base/limits.js'
import type { Connector } from '../../../common/grpc/connector-port.js'
import type { SimNode } from '../node.js'
import { type ConnectorOptions, SimConnector, type SimListener } from '../world/connector.js'
import type { SimEndpoint, SimNetwork } from '../world/network.js'
import { describeBug, SimProcess } from '../world/process.js'
import type { SeededRandom } from '../world/random.js'
import type { Scheduler } from '../world/scheduler.js'
import { ClientCounters } from './client-counters.js'
import { ObservedCore, type OnAcknowledged } from './observed-core.js'

interface SimClientsDeps {
  readonly limits: Limits
  readonly scheduler: Scheduler
  readonly network: SimNetwork
  readonly random: SeededRandom
  readonly nodes: () => readonly SimNode[]
  readonly freeze: boolean
  readonly forwarding: boolean
  readonly keepaliveTimeoutMs: number
  report(violation: string): void
  readonly onReadReply: ConnectorOptions['onReadReply']
}

type AddressOf = (node: SimNode) => string
/** The probability that a client reaches the nodes through other addresses than they advertise. */
const EXTERNAL_CHANCE = 0.3

/** The client processes of a simulated cluster. */
export class SimClients {
  readonly #deps: SimClientsDeps
  readonly #endpoints: SimEndpoint[] = []
  readonly #connectors: SimConnector[] = []
  /** Counts for all clients together. */
  readonly counters = new ClientCounters()

  constructor(deps: SimClientsDeps) {
    this.#deps = deps
  }

  get endpoints(): readonly SimEndpoint[] {
    return this.#endpoints
  }

  /**
   * Creates a client process that knows all current nodes, by default at a new endpoint. `onAcknowledged` is called
   * with each acknowledged write.
   */
  create(
    onAcknowledged?: OnAcknowledged,
    existingEndpoint?: SimEndpoint,
    limits: Partial<LimitValues> = {},
  ): { core: ClientCore; process: SimProcess } {
    const name = `client ${this.#connectors.length + 1}`
    const endpoint = existingEndpoint ?? name
    if (!this.#endpoints.includes(endpoint)) this.#endpoints.push(endpoint)
    const random = this.#deps.random.fork(name)
    const process = this.#process(endpoint)
    // An external client uses addresses that the nodes do not know, as with published container ports or a tunnel. It
    // reaches nodes that join later at their advertised addresses.
    const known = this.#deps.nodes().length
    const addressOf: AddressOf = random.chance(EXTERNAL_CHANCE)
      ? ({ info }) => (info.node <= known ? `outside.${info.clientAddress}` : info.clientAddress)
      : ({ info }) => info.clientAddress
    const options = {
      limits: { ...this.#deps.limits, ...limits },
      connector: this.#connector(endpoint, process, addressOf),
      endpoints: this.#deps.nodes().map(addressOf),
      clock: process.clock,
      random,
      defaultTimeoutMs: 5_000,
      newSessionId: () => sessionId(random),
    }
    return {
      core: onAcknowledged === undefined ? new ClientCore(options) : new ObservedCore(options, onAcknowledged),
      process,
    }
  }

  listenerEnded(listener: SimListener): void {
    for (const connector of this.#connectors) connector.listenerEnded(listener)
  }

  /** Resets all client connections to the node immediately. */
  reset(listener: SimListener): void {
    for (const connector of this.#connectors) connector.reset(listener)
  }

  /** Drops the node's end of all client connections without notifying the clients. */
  dropSilently(listener: SimListener): void {
    for (const connector of this.#connectors) connector.dropSilently(listener)
  }

  timeOutConnections(listener: SimListener): void {
    for (const connector of this.#connectors) connector.timeOutConnections(listener)
  }

  #process(endpoint: SimEndpoint): SimProcess {
    const { scheduler, report } = this.#deps
    return new SimProcess({
      scheduler,
      flushMicrotasks: true,
      onFatal: (reason) => report(`${endpoint} exited: ${reason}`),
      onBug: (error) => report(`${endpoint} failed: ${describeBug(error)}`),
    })
  }

  #connector(endpoint: SimEndpoint, process: SimProcess, addressOf: AddressOf): Connector {
    const { scheduler, network, freeze, keepaliveTimeoutMs, nodes, onReadReply } = this.#deps
    const listener = (address: string) => nodes().find((node) => addressOf(node) === address)?.listener ?? null
    const connector = new SimConnector({
      ...{ scheduler, network, endpoint, process, listener, freeze, keepaliveTimeoutMs, onReadReply },
      counters: this.counters,
    })
    this.#connectors.push(connector)
    if (!this.#deps.forwarding) return connector
    const listenerOf = (id: number) => nodes().find(({ info }) => info.node === id)?.listener ?? null
    return {
      connect: (address, events) => connector.connect(address, events),
      forward: (gateway, node, events) => connector.connect(gateway, events, () => listenerOf(node)),
    }
  }
}

const BASE64URL = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'

function sessionId(random: SeededRandom): SessionId {
  return Array.from({ length: 22 }, () => BASE64URL[random.below(64)]).join('') as SessionId
}
