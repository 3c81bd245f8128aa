import '../process/bundled-require.js'
import type { LookupAddress } from 'node:dns'
import dns from 'node:dns/promises'
import { isIP } from 'node:net'
import * as grpc from '@grpc/grpc-js'

const { registerResolver, splitHostPort, statusOrFromError, statusOrFromValue } = grpc.experimental

const SCHEME = 'holdfast'
/**
 * The minimum time between two lookups for a channel. Without it, a channel that cannot connect would repeat its lookup
 * in a tight loop.
 */
const PAUSE_MS = 1_000

const pendingLookups = new Map<string, Promise<LookupAddress[]>>()

/**
 * Resolves a host name, sharing any lookup that is already in flight. A lookup cannot be cancelled, occupies a thread
 * of Node's pool, and keeps the process alive. With one per connection attempt, they would pile up while the DNS server
 * is unresponsive.
 */
function lookUp(host: string): Promise<LookupAddress[]> {
  const lookup = pendingLookups.get(host) ?? dns.lookup(host, { all: true }).finally(() => pendingLookups.delete(host))
  pendingLookups.set(host, lookup)
  return lookup
}

/** A DNS resolver for grpc-js that, unlike the built-in one, shares lookups between channels. */
class NameResolver implements grpc.experimental.Resolver {
  readonly #address: string
  readonly #listener: grpc.experimental.ResolverListener
  /**
   * Stands for the current lookup and the pause after it, or is null if idle. `destroy` clears it, which tells a lookup
   * in flight to discard its result.
   */
  #round: { isRequestedAgain: boolean } | null = null

  constructor({ path }: grpc.experimental.GrpcUri, listener: grpc.experimental.ResolverListener) {
    this.#address = path
    this.#listener = listener
  }

  static getDefaultAuthority({ path }: grpc.experimental.GrpcUri): string {
    return path
  }

  updateResolution(): void {
    if (this.#round === null) void this.#resolve()
    else this.#round.isRequestedAgain = true
  }

  destroy(): void {
    this.#round = null
  }

  async #resolve(): Promise<void> {
    const round = { isRequestedAgain: false }
    this.#round = round
    const { host, port } = splitHostPort(this.#address)!
    const result = await lookUp(host).then(
      (found) => statusOrFromValue(found.map(({ address }) => ({ addresses: [{ host: address, port: port! }] }))),
      ({ code }: NodeJS.ErrnoException) =>
        statusOrFromError<grpc.experimental.Endpoint[]>({
          code: grpc.status.UNAVAILABLE,
          details: `Name resolution failed for ${host}: ${code}`,
        }),
    )
    if (this.#round !== round) return
    this.#listener(result, {}, null, '')
    setTimeout(() => {
      if (this.#round !== round) return
      this.#round = null
      if (round.isRequestedAgain) this.updateResolution()
    }, PAUSE_MS).unref()
  }
}

registerResolver(SCHEME, NameResolver)

/** Converts host:port to a grpc-js target. Host names are routed to our resolver. */
export function targetOf(address: string): string {
  const { host, port } = splitHostPort(address) ?? {}
  return host === undefined || port === undefined || isIP(host) !== 0 ? address : `${SCHEME}:${address}`
}
