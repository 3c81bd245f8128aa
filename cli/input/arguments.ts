import { InvalidArgumentError, Option } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import { limits } from '../../src/common/base/limits.js'
import { consistencies } from '../../src/client/data/consistency.js'
import type { Consistency, ConsistencyOptions, CredentialOptions } from '../../src/client/index.js'

export const DEFAULT_ENDPOINT = '127.0.0.1:7400'

/** Returns a parser for integer arguments from `min` to `max`. */
export function integer({ min, max }: { min: number; max: number }): (text: string) => number {
  return (text) => {
    const value = /^-?\d+$/.test(text) ? Number(text) : Number.NaN
    if (Number.isSafeInteger(value) && value >= min && value <= max) return value
    throw new InvalidArgumentError(`Expected an integer from ${min} to ${max}.`)
  }
}

const UNIT_MS = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/** In milliseconds. */
export function duration(text: string): number {
  const match = /^([1-9]\d{0,5})([smhd])$/.exec(text)
  if (match === null) throw new InvalidArgumentError('Expected a time such as 30s, 5m, 2h or 7d.')
  return Number(match[1]) * UNIT_MS[match[2] as keyof typeof UNIT_MS]
}

/** Parses a comma-separated list and appends it to the values of earlier uses of the option. */
export function commaList(text: string, previous: readonly string[] = []): string[] {
  const items = text.split(',').map((item) => item.trim())
  if (items.some((item) => item === ''))
    throw new InvalidArgumentError('Expected names separated by commas, none of them empty.')
  return [...previous, ...items]
}

/** host:port, with [host]:port for IPv6. */
export function address(text: string): string {
  const match = /^(\[[0-9a-fA-F:.]+\]|[^:[\]\s]+):(\d{1,5})$/.exec(text)
  if (match === null || Number(match[2]) > 65_535)
    throw new InvalidArgumentError('Expected host:port, as in 127.0.0.1:7400.')
  return text
}

/** host:port, or "off". */
export function addressOrOff(text: string): string {
  return text === 'off' ? text : address(text)
}

export function addressList(text: string, previous: readonly string[] = []): string[] {
  return [...previous, ...commaList(text).map(address)]
}

export function splitAddress(text: string): { readonly host: string; readonly port: number } {
  const colon = text.lastIndexOf(':')
  return { host: text.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(text.slice(colon + 1)) }
}

export const endpointOption = () =>
  new Option(
    '-e, --endpoint <host:port,…>',
    `client addresses of one or more nodes; one that answers is enough (default: HOLDFAST_ENDPOINTS, else ${DEFAULT_ENDPOINT})`,
  ).argParser(addressList)

/**
 * The value of --endpoint, else of HOLDFAST_ENDPOINTS, else the default. Throws INVALID_ARGUMENT if HOLDFAST_ENDPOINTS
 * is malformed.
 */
export function endpointsOf(
  { endpoint }: Pick<ClusterOptions, 'endpoint'>,
  env: Readonly<Record<string, string | undefined>>,
): readonly string[] {
  if (endpoint !== undefined) return endpoint
  const named = env.HOLDFAST_ENDPOINTS?.trim() ?? ''
  if (named === '') return [DEFAULT_ENDPOINT]
  try {
    return addressList(named)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    throw new HoldfastError('INVALID_ARGUMENT', `HOLDFAST_ENDPOINTS is ${JSON.stringify(named)}: ${error.message}`)
  }
}

export const certsOption = () =>
  new Option('--certs <folder>', 'use TLS, with a folder from `holdfast cert` (default: HOLDFAST_CERTS)')

/** Secrets are in no flag, as everybody on a machine sees those. */
export function credentialsOf(
  { certs }: { certs?: string },
  env: Readonly<Record<string, string | undefined>>,
): CredentialOptions {
  const variable = (name: string) => env[`HOLDFAST_${name}`] || undefined
  return {
    certs: certs ?? variable('CERTS'),
    user: variable('USER'),
    password: variable('PASSWORD'),
    token: variable('TOKEN'),
  }
}

export const deadlineOption = (defaultMs: number = limits.defaultTimeoutMs) =>
  new Option('--deadline <ms>', 'fail a call after this many milliseconds')
    .argParser(integer({ min: 1, max: limits.timeoutMsMax }))
    .default(defaultMs)

export const consistencyOption = (explained = 'see `holdfast get --help`') =>
  new Option('--consistency <name>', `consistency of the read (${explained})`)
    .choices(consistencies)
    .default('linearizable')

export const maxStaleOption = () =>
  new Option('--max-stale-ms <ms>', 'with --consistency stale: maximum age of the data').argParser(
    integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  )

export interface ReadCommandOptions {
  readonly consistency: Consistency
  readonly maxStaleMs?: number
}

export function readOptionsOf({ consistency, maxStaleMs: maxStaleness }: ReadCommandOptions): ConsistencyOptions {
  return { consistency, ...(maxStaleness === undefined ? {} : { maxStaleness }) }
}

export const jsonOption = () => new Option('--json', 'print JSON')

export const rawOption = () => new Option('--raw', 'treat keys as plain strings, even if they begin with [ or {')

export interface ClusterOptions {
  readonly endpoint?: readonly string[]
  readonly certs?: string
  readonly deadline: number
  readonly json?: true
}
