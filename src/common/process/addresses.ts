import { HoldfastError } from '../base/errors.js'

export interface HostPort {
  readonly host: string
  readonly port: number
}

/** Parses "host:port" or "[v6]:port". `name` is the option, for error messages. */
export function parseAddress(name: string, address: string): HostPort {
  const match = /^(?:\[([0-9a-fA-F:]+)\]|([^:[\]]+)):(\d{1,5})$/.exec(address)
  const host = match?.[1] ?? match?.[2]
  const port = Number(match?.[3])
  if (host === undefined || port > 65_535) {
    throw new HoldfastError('INVALID_ARGUMENT', `${name}: expected host:port, got ${JSON.stringify(address)}`)
  }
  return { host, port }
}

/** Parses an address that is dialled rather than listened on, so port 0 is not allowed. */
export function parseDialAddress(name: string, address: string): HostPort {
  const parsed = parseAddress(name, address)
  if (parsed.port > 0) return parsed
  throw new HoldfastError(
    'INVALID_ARGUMENT',
    `${name}: expected a port from 1 to 65535, got ${JSON.stringify(address)}`,
  )
}

/** The address at which this process reaches its own listener, regardless of the advertised one. */
export function localDialAddress({ host, port }: HostPort): string {
  const localHost = isWildcard(host) ? (host.includes(':') ? '::1' : '127.0.0.1') : host
  return formatAddress({ host: localHost, port })
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(\.\d{1,3}){3}$/.test(host)
}

/** Whether the host is a wildcard address, such as 0.0.0.0 or ::. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || /^[0:]+$/.test(host)
}

/** Throws for a wildcard address, which cannot be advertised because others cannot connect to it. */
export function checkNotWildcard(name: string, { host, port }: HostPort): void {
  if (!isWildcard(host)) return
  const address = formatAddress({ host, port })
  const option = name === 'listen' ? 'advertise' : 'peer-advertise'
  throw new HoldfastError(
    'INVALID_ARGUMENT',
    `${name} ${address} is not an address that others can connect to: set --${option} to the host:port under which they reach this node`,
  )
}

export function formatAddress({ host, port }: HostPort): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/**
 * Throws for a listener outside loopback, unless `isAllowed`. Without TLS, anyone who can reach the port can read and
 * write everything.
 */
export function checkLoopbackOnly(name: string, { host, port }: HostPort, isAllowed: boolean): void {
  if (isLoopback(host) || isAllowed) return
  throw new HoldfastError(
    'INVALID_ARGUMENT',
    `${name} ${formatAddress({ host, port })} is outside loopback: connections are neither encrypted nor authenticated, ` +
      'so anyone who reaches it can read and change everything. Use --certs (see `holdfast cert --help`), or --insecure if you trust the network.',
  )
}
