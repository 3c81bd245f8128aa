import { InvalidArgumentError, Option } from 'commander'
import type { CredentialOptions } from '../../src/client/credentials.js'
import { type Consistency, type ConsistencyOptions, consistencies } from '../../src/client/data/consistency.js'
import { formatDuration, isTimestamp, parseDuration } from '../../src/common/base/duration.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { OutputOptions } from '../output/terminal.js'
import { parseSize, sizeArgument } from './size.js'

export const DEFAULT_ENDPOINT = '127.0.0.1:7400'

/** Returns a parser for integer arguments from `min` to `max`. */
export function integer({
  min,
  max = Number.MAX_SAFE_INTEGER,
}: {
  min: number
  max?: number
}): (text: string) => number {
  return (text) => {
    const value = /^-?\d+$/.test(text) ? Number(text) : Number.NaN
    if (Number.isSafeInteger(value) && value >= min && value <= max) return value
    throw new InvalidArgumentError(`Expected an integer from ${min} to ${max}.`)
  }
}

/**
 * Returns a parser for durations, given in milliseconds or with a unit. The parser returns milliseconds.
 * Pass them to the SDK through `formatDuration`, unless `maxMs` is so low that they cannot be taken for a timestamp.
 */
export function duration({ minMs = 1, maxMs = 36_500 * 86_400_000 } = {}): (text: string) => number {
  return (text) => {
    const ms = durationFromText(text)
    const isInBounds = ms >= minMs && ms <= maxMs
    if (isInBounds && isTimestamp(Number(text)))
      throw new InvalidArgumentError('Expected a length of time, not a timestamp. Give a long one a unit, as in 400d.')
    if (isInBounds) return ms
    const bounds = `from ${formatDuration(minMs)} to ${formatDuration(maxMs)}`
    throw new InvalidArgumentError(
      `Expected a duration ${bounds}: milliseconds, or a number followed by ms, s, m, h or d.`,
    )
  }
}

function durationFromText(text: string): number {
  return /^\d+$/.test(text) ? Number(text) : parseDuration(text)
}

/** Returns a parser for an ISO 8601 time, or a duration from now in `direction`. The parser returns Unix milliseconds. */
export function pointInTime(direction: 'past' | 'future'): (text: string) => number {
  return (text) => {
    // A duration needs its unit here, because a plain number could just as well be a year or a timestamp.
    const offsetMs = parseDuration(text) * (direction === 'past' ? -1 : 1)
    const timeMs = /^\d{4}-/.test(text) ? Date.parse(text) : Date.now() + offsetMs
    if (Number.isSafeInteger(timeMs)) return timeMs
    throw new InvalidArgumentError(
      'Expected a time such as 2027-01-31T12:00Z, or a duration such as 90s, 10m, 2h or 7d.',
    )
  }
}

/** Returns a parser for sizes such as `64MiB`, from `min` to `max` bytes. */
export function size({ min, max }: { min: number; max?: number }): (text: string) => number {
  return (text) => {
    const bytes = parseSize(text)
    if (bytes >= min && bytes <= (max ?? bytes)) return bytes
    const bounds =
      max === undefined ? `of at least ${sizeArgument(min)}` : `from ${sizeArgument(min)} to ${sizeArgument(max)}`
    throw new InvalidArgumentError(`Expected a size ${bounds}. Units are B, KiB, MiB and GiB.`)
  }
}

/** Parses a comma-separated list and appends it to the values of earlier uses of the option. */
export function commaList(text: string, previous: readonly string[] = []): string[] {
  const items = text.split(',').map((item) => item.trim())
  if (items.some((item) => item === ''))
    throw new InvalidArgumentError('Expected names separated by commas, none of them empty.')
  return [...previous, ...items]
}

/** Validates host:port, or [host]:port for IPv6. */
export function address(text: string): string {
  const match = /^(\[[0-9a-fA-F:.]+\]|[^:[\]\s]+):(\d{1,5})$/.exec(text)
  if (match === null || Number(match[2]) > 65_535)
    throw new InvalidArgumentError('Expected host:port, as in 127.0.0.1:7400.')
  return text
}

/** Validates host:port, or the word "off". */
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

/**
 * The value of --endpoints, else of HOLDFAST_ENDPOINTS, else the default. Throws INVALID_ARGUMENT if HOLDFAST_ENDPOINTS
 * is malformed.
 */
export function endpointsOf(
  { endpoints }: Pick<ClusterOptions, 'endpoints'>,
  env: Readonly<Record<string, string | undefined>>,
): readonly string[] {
  if (endpoints !== undefined) return endpoints
  const named = env.HOLDFAST_ENDPOINTS?.trim() ?? ''
  if (named === '') return [DEFAULT_ENDPOINT]
  try {
    return addressList(named)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    throw new HoldfastError('INVALID_ARGUMENT', `HOLDFAST_ENDPOINTS is ${JSON.stringify(named)}: ${error.message}`)
  }
}

/** Passwords and tokens come only from the environment, because flags are visible to every user of the machine. */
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

export const consistencyOption = (helpHint = 'see `holdfast get --help`') =>
  new Option('--consistency <name>', `consistency of the read (${helpHint})`)
    .choices(consistencies)
    .default('linearizable')

export const maxStalenessOption = () =>
  new Option('--max-staleness <duration>', 'with --consistency stale: the maximum age of the data').argParser(
    duration({ minMs: 0 }),
  )

export interface ReadCommandOptions {
  readonly consistency: Consistency
  readonly maxStaleness?: number
}

export function readOptionsOf({ consistency, maxStaleness }: ReadCommandOptions): ConsistencyOptions {
  return { consistency, ...(maxStaleness === undefined ? {} : { maxStaleness: formatDuration(maxStaleness) }) }
}

export const keyTypeOption = () =>
  new Option('--key-type <type>', 'string and byte keys (raw), tuple keys, or both').choices(['raw', 'tuple', 'all'])

export const includeInternalOption = () => new Option('--include-internal', 'also show the internal rows of apps')

export const rawOption = () => new Option('--raw', 'treat keys as plain strings, even if they begin with [ or {')

/** The flags that every `clusterCommand` has. */
export interface ClusterOptions extends OutputOptions {
  readonly endpoints?: readonly string[]
  readonly certs?: string
  /** In milliseconds. */
  readonly timeout: number
}
