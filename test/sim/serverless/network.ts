import type { SimNetwork } from '../../../src/testing/simulator/world/network.js'
import type { Child, Machine } from './machine.js'

interface Cut {
  readonly machines: readonly [Machine, Machine]
  readonly includesNodes: boolean
  readonly blocked: Map<string, readonly [string, string]>
}

/** The links between machines. A cut drops all packets between the processes of two, including hosts that start later. */
export class MachineNetwork {
  /** By name, which is also the address for probes. */
  readonly machines = new Map<string, Machine>()
  /** The host that has, or last had, each HTTP address. */
  readonly gateways = new Map<string, Child>()
  readonly #network: SimNetwork
  readonly #cuts = new Set<Cut>()

  constructor(network: SimNetwork) {
    this.#network = network
  }

  /** Returns a function that heals the cut. */
  cut(a: Machine, b: Machine, { includesNodes }: { includesNodes: boolean }): () => void {
    const cut: Cut = { machines: [a, b], includesNodes, blocked: new Map() }
    this.#cuts.add(cut)
    this.applyCuts()
    return () => {
      this.#cuts.delete(cut)
      for (const link of cut.blocked.values()) this.#network.unblock(...link)
    }
  }

  isCut(a: Machine, b: Machine): boolean {
    return this.#network.isBlocked(a.name, b.name)
  }

  /** Call this when a machine has a new process. */
  applyCuts(): void {
    for (const cut of this.#cuts) {
      const [left, right] = cut.machines.map((machine) => endpointsOf(machine, cut))
      const links = left!.flatMap((a) => right!.flatMap((b) => [[a, b] as const, [b, a] as const]))
      for (const link of links.filter((each) => !cut.blocked.has(`${each}`))) {
        cut.blocked.set(`${link}`, link)
        this.#network.block(...link)
      }
    }
  }

  /** Unlike a real runner, a paused one answers here, so that only its expiry reveals it. */
  probe(from: Machine, address: string, onAccepted: () => void): void {
    const to = this.machines.get(address)!
    this.#network.datagram(from.name, to.name, () => {
      to.process.enter(() => this.#network.datagram(to.name, from.name, onAccepted, true))
    })
  }
}

function endpointsOf({ name, children, node }: Machine, { includesNodes }: Cut): string[] {
  const hosts = [...children].flatMap(({ host }) => host?.endpoint ?? [])
  return [name, ...hosts, ...(includesNodes && node !== null ? [node] : [])]
}
