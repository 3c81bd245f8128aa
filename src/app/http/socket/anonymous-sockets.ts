import { isIPv6 } from 'node:net'
import type { ServiceState } from '../exchange.js'

interface Evictable {
  evict(): void
}

/**
 * Limits the sockets without a login to a part of a server's connections, so that named callers always find room.
 *
 * Within that part, the network that holds the most gives way. There is no fixed limit per address, because all clients
 * behind a proxy share one. `X-Forwarded-For` is ignored, because a client could forge it to evict the others.
 */
export class AnonymousSockets {
  readonly #shared: ServiceState
  readonly #byNetwork = new Map<string, Set<Evictable>>()
  #count = 0

  constructor(shared: ServiceState) {
    this.#shared = shared
  }

  get isFull(): boolean {
    return this.#count >= this.#shared.limits.anonymousSocketsMax
  }

  /** Counts a socket until the returned function is called, or it is evicted. Returns null if there is no room. */
  admit(socket: Evictable, address = ''): (() => void) | null {
    const network = networkOf(address)
    const own = this.#byNetwork.get(network) ?? new Set()
    if (this.isFull && !this.#maybeEvict(own.size + 1)) return null
    this.#byNetwork.set(network, own.add(socket))
    this.#count++
    return () => this.#remove(network, socket)
  }

  /** Evicts the oldest socket of the network with the most, if that has more than `size`. */
  #maybeEvict(size: number): boolean {
    let largest: [string, Set<Evictable>] | undefined
    for (const entry of this.#byNetwork) if (entry[1].size > (largest?.[1].size ?? size)) largest = entry
    if (largest === undefined) return false
    const [network, [oldest]] = largest
    this.#remove(network, oldest!)
    oldest!.evict()
    return true
  }

  #remove(network: string, socket: Evictable): void {
    const sockets = this.#byNetwork.get(network)
    if (!sockets?.delete(socket)) return
    this.#count--
    if (sockets.size === 0) this.#byNetwork.delete(network)
  }
}

/** A client of IPv6 can use every address of its /64. An address with dots is one of IPv4, even if it is mapped. */
function networkOf(address: string): string {
  if (!isIPv6(address) || address.includes('.')) return address
  const [head = [], tail = []] = address.split('::').map((part) => part.split(':').filter(Boolean))
  const zeros = Array<string>(8 - head.length - tail.length).fill('0')
  return [...head, ...zeros, ...tail].slice(0, 4).join(':')
}
