/** Opens a runner's TCP connections to the HTTP gateways of hosts, and to other runners. */
import type { LookupAddress } from 'node:dns'
import { connect, type LookupFunction, Socket } from 'node:net'
import { BoundedMap } from '../../../common/base/bounded.js'
import { lookUp } from '../../../common/grpc/name-resolver.js'
import { parseAddress } from '../../../common/process/addresses.js'

const KNOWN_NAMES_MAX = 4_096
const KEEPALIVE_DELAY_MS = 10_000

const lastResults = new BoundedMap<string, LookupAddress[]>(KNOWN_NAMES_MAX)

/** Starts to connect to `host:port`. Errors only close the socket, and destroying it ends the attempt. */
export function dial(address: string): Socket {
  const options = { lookup, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEPALIVE_DELAY_MS }
  try {
    return connect({ ...parseAddress('the address of a host', address), ...options }).on('error', () => {})
  } catch {
    // The address comes from a row that another runner has written.
    return new Socket().on('error', () => {}).destroy()
  }
}

/** Answers with a name's previous result while it looks the name up again, so that an outage of DNS cuts off no host. */
const lookup: LookupFunction = (name, { all }, done) => {
  const fresh = lookUp(name)
  fresh.then(
    (found) => lastResults.set(name, found),
    () => {},
  )
  Promise.resolve(lastResults.get(name) ?? fresh).then(
    (found) => (all ? done(null, found) : done(null, found[0]!.address, found[0]!.family)),
    (error: NodeJS.ErrnoException) => done(error, []),
  )
}
