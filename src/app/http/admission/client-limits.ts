/**
 * The option `clientLimits`, and the quotas that it gives to each caller (a name from `authenticate`) and each address.
 */
import { expectOptions, invalidArgument } from '../../../common/base/arguments.js'
import type { ClientScope } from '../../model/entity/calls/visitor.js'

/** What one caller or address may use on one server. Beyond a limit, it gets 429 or `OVERLOADED`. */
export interface ClientQuota {
  /**
   * Open sockets and event streams.
   * @defaultValue 64 per caller, and 2,500 per address
   */
  readonly connections?: number | undefined
  /**
   * Open watches, inputs, output streams and waits for a result on a socket, on all connections together.
   * @defaultValue an eighth of the server's room per caller, and three quarters per address. With 512 MiB, that is 750
   * and 4,500. It is at most 4,000 and 20,000.
   */
  readonly watches?: number | undefined
  /**
   * The ticks per second of all live entities that are watched. An entity counts once, until it has stopped ticking.
   * @experimental
   * @defaultValue 400 per caller, and 5,000 per address. At the default `interval`, that is 20 and 250 entities.
   */
  readonly ticksPerSecond?: number | undefined
  /**
   * The different arguments with which the views of one entity are watched. A view per caller counts for each caller.
   * It also limits the different lengths at which one list is watched.
   * @experimental
   * @defaultValue 300 per caller, and 1,200 per address
   */
  readonly feedsPerEntity?: number | undefined
  /**
   * Requests of any kind, with bursts of ten seconds' worth. Each 4 KiB and each 64 JSON values count as one more.
   * @defaultValue 200 per caller, and 1,000 per address
   */
  readonly callsPerSecond?: number | undefined
  /**
   * The CPU time of commands and views on each host of entities, in milliseconds, with bursts of ten seconds' worth.
   * @experimental
   * @defaultValue 100 per caller, and 400 per address
   */
  readonly cpuMsPerSecond?: number | undefined
  /**
   * The memory of open requests, the values of event streams, and unsent responses, in MiB.
   * @experimental
   * @defaultValue an eighth of the server's budget per caller, and half of it per address
   */
  readonly memoryMb?: number | undefined
}

/** The option `clientLimits`. `false` removes a group of limits, as a load test from one machine requires. */
export interface ClientLimits {
  /**
   * Applies to each name that `authenticate` returns.
   * @defaultValue see {@link ClientQuota}
   */
  readonly perCaller?: ClientQuota | false | undefined
  /**
   * Applies to each IPv4 address or IPv6 /64. Its anonymous visitors together get half, so that named ones find room.
   * @defaultValue see {@link ClientQuota}
   */
  readonly perAddress?: ClientQuota | false | undefined
}

export type LimitName = keyof ClientQuota
export type Quota = Readonly<Record<LimitName, number>>
export type QuotaScope = ClientScope | 'server'

export const MiB = 1024 * 1024
const PER_CALLER = {
  connections: 64,
  ticksPerSecond: 400,
  feedsPerEntity: 300,
  callsPerSecond: 200,
  cpuMsPerSecond: 100,
}
const PER_ADDRESS = {
  // Half of this is for anonymous visitors. A thousand of them need more than a thousand, because a browser that moves
  // to another host briefly has two.
  connections: 2_500,
  ticksPerSecond: 5_000,
  feedsPerEntity: 1_200,
  callsPerSecond: 1_000,
  cpuMsPerSecond: 400,
}
/** The part of the server's watches that is the default quota, and the largest default. */
const WATCHES = { caller: { share: 1 / 8, max: 4_000 }, address: { share: 3 / 4, max: 20_000 } }
/** A caller has room for one body of the largest size even in a small host. */
const CALLER_MEMORY_MB_MIN = 16

export const UNLIMITED = mapLimits(() => Number.POSITIVE_INFINITY)

/** Validates the option `clientLimits`, and applies its defaults. */
export function quotasOf(
  options: ClientLimits,
  server: Pick<Quota, 'connections' | 'watches' | 'memoryMb'>,
): Readonly<Record<QuotaScope, Quota>> {
  expectClientLimits(options)
  const { perCaller = {}, perAddress = {} } = options
  const callerMb = Math.max(CALLER_MEMORY_MB_MIN, server.memoryMb / 8)
  const addressMb = Math.max(2 * CALLER_MEMORY_MB_MIN, server.memoryMb / 2)
  const watchesOf = ({ share, max }: typeof WATCHES.caller) => Math.min(max, Math.ceil(share * server.watches))
  const address = withDefaults(perAddress, { ...PER_ADDRESS, watches: watchesOf(WATCHES.address), memoryMb: addressMb })
  return {
    caller: withDefaults(perCaller, { ...PER_CALLER, watches: watchesOf(WATCHES.caller), memoryMb: callerMb }),
    anonymous: mapLimits((name) => Math.ceil(address[name] / 2)),
    address,
    server: { ...UNLIMITED, ...server },
  }
}

export function expectClientLimits(options: ClientLimits): void {
  const { perCaller = {}, perAddress = {}, ...others } = options
  if (Object.keys(others).length > 0) throw invalidArgument('clientLimits', options, '{ perCaller, perAddress }')
  const types = mapLimits(() => 'a positive integer or undefined' as const)
  for (const quota of [perCaller, perAddress]) if (quota !== false) expectOptions(quota, types)
}

function withDefaults(given: ClientQuota | false, defaults: Quota): Quota {
  if (given === false) return UNLIMITED
  return mapLimits((name) => given[name] ?? defaults[name])
}

function mapLimits<T>(map: (name: LimitName) => T): Record<LimitName, T> {
  return {
    connections: map('connections'),
    watches: map('watches'),
    ticksPerSecond: map('ticksPerSecond'),
    feedsPerEntity: map('feedsPerEntity'),
    callsPerSecond: map('callsPerSecond'),
    cpuMsPerSecond: map('cpuMsPerSecond'),
    memoryMb: map('memoryMb'),
  }
}
