/**
 * Fits the limits on open pages to the memory of a real host (decision 0130). Pages are most of what many apps hold, so
 * they may use more than a fixed share. But beyond `reservedWatches`, a watch is admitted only while memory is free.
 */
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import { type GatewayLimits, gatewayLimits } from '../http/limits.js'
import type { AppLimits } from '../model/entity/limits.js'

const MiB = 1024 * 1024
/** About what Node.js and the code take. */
const BASE_BYTES = 128 * MiB
/** What a deployed host of the default size may hold. The limits of other hosts follow their memory beyond the base. */
const DEFAULT_HOST = { bytes: 512 * MiB, connections: 3_200, watches: 6_000, reservedWatches: 1_400 }
/** Watches stop borrowing memory here, which leaves the rest to the work in progress. */
const USABLE_MEMORY_RATIO = 0.85
/** A poll outlasts its watch, so pages that move have two for a while. */
const POLLS_PER_WATCH = 1.5

/** The limits of the HTTP servers of a deployed host with `memoryMb`, or else of a process that calls `createApp`. */
export function gatewayLimitsFor(memoryMb?: number): GatewayLimits {
  const memoryBytes = memoryBytesOf(memoryMb)
  const spareBytes = Math.min(Math.max(memoryBytes - BASE_BYTES, memoryBytes / 2), getHeapStatistics().heap_size_limit)
  const scaled = (count: number) => Math.floor((count * spareBytes) / (DEFAULT_HOST.bytes - BASE_BYTES))
  return {
    ...gatewayLimits,
    heldBytesMax: Math.min(gatewayLimits.heldBytesMax, memoryBytes / 4),
    streamsMax: Math.min(gatewayLimits.streamsMax, scaled(DEFAULT_HOST.connections)),
    watchesMax: scaled(DEFAULT_HOST.watches),
    reservedWatches: scaled(DEFAULT_HOST.reservedWatches),
  }
}

/** Adds the limit on what visitors may watch on a host, through all servers together. */
export function withPageLimits(limits: AppLimits, memoryMb?: number): AppLimits {
  return { ...limits, visitorPollsMax: Math.floor(POLLS_PER_WATCH * gatewayLimitsFor(memoryMb).watchesMax) }
}

/** Measures the memory that further watches may take. It is negative if the process uses too much already. */
export function freeBytesOf(memoryMb?: number): number {
  return USABLE_MEMORY_RATIO * memoryBytesOf(memoryMb) - process.memoryUsage.rss()
}

function memoryBytesOf(memoryMb = Number.POSITIVE_INFINITY): number {
  return Math.min(memoryMb * MiB, totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)
}
