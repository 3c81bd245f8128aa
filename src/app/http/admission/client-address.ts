import { BlockList, isIP, isIPv6 } from 'node:net'
import { invalidArgument } from '../../../common/base/arguments.js'
import type { Logger } from '../../../common/base/ports.js'
import { isLoopback } from '../../../common/process/addresses.js'

/** Validates the option `trustedProxies`, and returns the subnets that it lists. */
export function parseProxies(entries: readonly string[]): BlockList {
  const subnets = new BlockList()
  for (const entry of entries) {
    const [, address = '', prefix] = /^([^/]+)(?:\/(\d+))?$/.exec(entry) ?? []
    const bits = isIPv6(address) ? 128 : 32
    if (isIP(address) === 0 || Number(prefix) > bits)
      throw invalidArgument('a trusted proxy', entry, "an IP address or subnet, such as '127.0.0.1' or '10.0.0.0/8'")
    subnets.addSubnet(address, Number(prefix ?? bits), familyOf(address))
  }
  return subnets
}

/** Finds a client's address. Anybody can send `X-Forwarded-For`, so only what trusted proxies have appended counts. */
export class TrustedProxies {
  readonly #subnets: BlockList
  readonly #isEmpty: boolean
  readonly #logger: Logger
  #hasWarned = false

  /** @throws HoldfastError `INVALID_ARGUMENT` unless each entry is an address or a subnet. */
  constructor(entries: readonly string[], logger: Logger) {
    this.#isEmpty = entries.length === 0
    this.#logger = logger
    this.#subnets = parseProxies(entries)
  }

  /** A peer without an address, as on a Unix socket, is trusted if any proxy is. */
  includes(address: string | null): boolean {
    return !this.#isEmpty && (address === null || this.#subnets.check(address, familyOf(address)))
  }

  /** Returns the nearest hop that is not a trusted proxy, or null if there is no address at all. */
  clientAddress({ peer, forwardedFor }: Hops): string | null {
    let address = parseHop(peer ?? '')
    if (forwardedFor === undefined) {
      if (!this.#hasWarned && address === null) this.#warnOfNoAddress()
      return address
    }
    if (!this.#hasWarned && !this.includes(address) && !isLocal(forwardedFor)) this.#warn(address)
    // Each proxy appends the address of its own client. So walk backwards for as long as the author of an entry is
    // trusted.
    for (const hop of forwardedFor.split(',').reverse()) {
      const previous = this.includes(address) ? parseHop(hop.trim()) : null
      if (previous === null) break
      address = previous
    }
    return address
  }

  /** Returns the scheme that the visitor has used, if a trusted proxy says so. A list begins with the outermost proxy. */
  schemeOf({ peer, forwardedProto }: Hops): Scheme | undefined {
    if (forwardedProto === undefined || !this.includes(parseHop(peer ?? ''))) return undefined
    const scheme = forwardedProto.split(',', 1)[0]!.trim().toLowerCase()
    return scheme === 'http' || scheme === 'https' ? scheme : undefined
  }

  #warnOfNoAddress(): void {
    this.#hasWarned = true
    const advice = "pass your server's second argument to api.fetch, or use a proxy that is listed in trustedProxies"
    this.#logger.log('warn', `a request has no client address, so clientLimits.perAddress does not apply; ${advice}`)
  }

  #warn(peer: string | null): void {
    this.#hasWarned = true
    const advice =
      'if that is a proxy of yours, list it in trustedProxies, or all its visitors share the limits of one address'
    this.#logger.log('warn', `X-Forwarded-For from ${peer ?? 'an unknown address'} is ignored; ${advice}`)
  }
}

/** What a request says about the way that it has come. */
export interface Hops {
  /** The other end of the connection. */
  readonly peer: string | undefined
  readonly forwardedFor: string | undefined
  readonly forwardedProto?: string | undefined
}

export type Scheme = 'http' | 'https'

/** Names the addresses that share their limits. A client of IPv6 can use every address of its /64. */
export function networkOf(address: string): string {
  if (!isIPv6(address)) return address
  // An IPv4 address in IPv6 notation, such as `::ffff:10.0.0.1`, counts as that IPv4 address.
  if (address.includes('.')) return address.slice(address.lastIndexOf(':') + 1)
  const [head = [], tail = []] = address.split('::').map((part) => part.split(':').filter(Boolean))
  const zeros = Array<string>(8 - head.length - tail.length).fill('0')
  const groups = [...head, ...zeros, ...tail].slice(0, 4)
  return groups.map((group) => Number.parseInt(group, 16)).join(':')
}

/**
 * Whether all hops are on this machine, as behind a development server. They share one address anyway, so need no
 * warning.
 */
function isLocal(forwardedFor: string): boolean {
  return forwardedFor.split(',').every((hop) => isLoopback(parseHop(hop.trim()) ?? ''))
}

/** Removes the port that some proxies add, a zone, and the prefix of an IPv4 address on a dual-stack listener. */
function parseHop(hop: string): string | null {
  const withoutPort = /^\[(.+)\](?::\d+)?$/.exec(hop)?.[1] ?? /^([\d.]+):\d+$/.exec(hop)?.[1] ?? hop
  const address = withoutPort.replace(/^::ffff:(?=\d+\.)|%.*/gi, '')
  return isIP(address) === 0 ? null : address
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIPv6(address) ? 'ipv6' : 'ipv4'
}
