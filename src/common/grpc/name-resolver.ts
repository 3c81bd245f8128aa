import '../process/bundled-require.js'
import type { LookupAddress } from 'node:dns'
import dns from 'node:dns/promises'
import * as grpc from '@grpc/grpc-js'

const { registerResolver, splitHostPort, statusOrFromError, statusOrFromValue } = grpc.experimental

const SCHEME = 'holdfast'
/**
 * The minimum time between two lookups for a channel. Without it, a channel that cannot connect would repeat its lookup
 * in a tight loop.
 */
const PAUSE_MS = 1_000

/** The channel option with an `AbortSignal` that destroys the channel's sockets. */
export const SOCKET_SIGNAL_OPTION = 'holdfast.socket_signal'

const pendingLookups = new Map<string, Promise<LookupAddress[]>>()

/**
 * Resolves a host name, sharing any lookup that is already in flight. A lookup cannot be cancelled, occupies a thread
 * of Node's pool, and keeps the process alive. With one per connection attempt, they would pile up while the DNS server
 * is unresponsive.
 */
export function lookUp(host: string): Promise<LookupAddress[]> {
  return pendingLookups.getOrInsertComputed(host, () =>
    dns.lookup(host, { all: true }).finally(() => pendingLookups.delete(host)),
  )
}

/**
 * A resolver for grpc-js that, unlike the built-in one, shares DNS lookups between channels. It also adds the channel's
 * signal to each address. grpc-js offers no way to cancel a connection attempt, but passes the address to `net.connect`
 * as its options.
 */
class NameResolver implements grpc.experimental.Resolver {
  readonly #address: string
  readonly #listener: grpc.experimental.ResolverListener
  readonly #signal: AbortSignal | undefined
  /**
   * Stands for the current lookup and the pause after it, or is null if idle. `destroy` clears it, which tells a lookup
   * in flight to discard its result.
   */
  #round: { isRequestedAgain: boolean } | null = null

  constructor(
    { path }: grpc.experimental.GrpcUri,
    listener: grpc.experimental.ResolverListener,
    options: grpc.ChannelOptions,
  ) {
    this.#address = path
    this.#listener = listener
    this.#signal = options[SOCKET_SIGNAL_OPTION]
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
    const endpointOf = ({ address }: LookupAddress) => ({
      addresses: [{ host: address, port: port!, signal: this.#signal }],
    })
    const result = await lookUp(host).then(
      (found) => statusOrFromValue(found.map(endpointOf)),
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

/** Converts host:port to a grpc-js target that uses our resolver. */
export function targetOf(address: string): string {
  const { host, port } = splitHostPort(address) ?? {}
  return host === undefined || port === undefined ? address : `${SCHEME}:${address}`
}
