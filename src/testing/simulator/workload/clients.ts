import type { SessionId } from '../../../common/base/ids.js'
import type { Limits, LimitValues } from '../../../common/base/limits.js'
import { ClientCore } from '../../../client/core.js'
import type { SimNode } from '../node.js'
import { type ConnectorOptions, SimConnector, type SimListener } from '../world/connector.js'
import type { Place, SimNetwork } from '../world/network.js'
import { describeBug, SimProcess } from '../world/process.js'
import type { SeededRandom } from '../world/random.js'
import type { Scheduler } from '../world/scheduler.js'
import { ClientTally } from './client-tally.js'
import { ObservedCore, type OnAcknowledged } from './observed-core.js'

interface Parts {
  readonly limits: Limits
  readonly scheduler: Scheduler
  readonly network: SimNetwork
  readonly random: SeededRandom
  readonly nodes: () => readonly SimNode[]
  readonly freeze: boolean
  readonly silenceMs: number
  report(violation: string): void
  readonly answered: ConnectorOptions['answered']
}

type AddressOf = (node: SimNode) => string
/** The probability that a client reaches the nodes through other addresses than they advertise. */
const OUTSIDE = 0.3

/** The client processes of a simulated cluster. */
export class SimClients {
  readonly #parts: Parts
  readonly #places: Place[] = []
  readonly #connectors: SimConnector[] = []
  /** Counts for all clients together. */
  readonly tally = new ClientTally()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get places(): readonly Place[] {
    return this.#places
  }

  /**
   * Creates a client process that knows all current nodes, by default at a new endpoint. `onAcknowledged` is called
   * with each acknowledged write.
   */
  make(
    onAcknowledged?: OnAcknowledged,
    at?: Place,
    limits: Partial<LimitValues> = {},
  ): { core: ClientCore; process: SimProcess } {
    const name = `client ${this.#connectors.length + 1}`
    const place = at ?? name
    if (!this.#places.includes(place)) this.#places.push(place)
    const random = this.#parts.random.fork(name)
    const process = this.#process(place)
    // An external client uses addresses that the nodes do not know, as with published container ports or a tunnel. It
    // reaches nodes that join later at their advertised addresses.
    const known = this.#parts.nodes().length
    const addressOf: AddressOf = random.chance(OUTSIDE)
      ? ({ info }) => (info.node <= known ? `outside.${info.clientAddress}` : info.clientAddress)
      : ({ info }) => info.clientAddress
    const options = {
      limits: { ...this.#parts.limits, ...limits },
      connector: this.#connector(place, process, addressOf),
      endpoints: this.#parts.nodes().map(addressOf),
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
  silenceLater(listener: SimListener): void {
    for (const connector of this.#connectors) connector.silenceLater(listener)
  }

  listenerSilent(listener: SimListener): void {
    for (const connector of this.#connectors) connector.listenerSilent(listener)
  }

  #process(place: Place): SimProcess {
    const { scheduler, report } = this.#parts
    return new SimProcess({
      scheduler,
      settles: true,
      onFatal: (reason) => report(`${place} ended itself: ${reason}`),
      onBug: (error) => report(`${place} failed: ${describeBug(error)}`),
    })
  }

  #connector(place: Place, process: SimProcess, addressOf: AddressOf): SimConnector {
    const { scheduler, network, freeze, silenceMs, nodes, answered } = this.#parts
    const listener = (address: string) => nodes().find((node) => addressOf(node) === address)?.listener ?? null
    const connector = new SimConnector({
      ...{ scheduler, network, place, process, listener, freeze, silenceMs, answered },
      tally: this.tally,
    })
    this.#connectors.push(connector)
    return connector
  }
}

const BASE64URL = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'

function sessionId(random: SeededRandom): SessionId {
  return Array.from({ length: 22 }, () => BASE64URL[random.below(64)]).join('') as SessionId
}
