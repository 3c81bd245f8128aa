/**
 * Derives the limits on connected browsers from the clients' share of a real host's memory (decision 0130). The share
 * pays for `reservedWatches`. Browsers are most of what many apps hold, so further watches may borrow memory while it
 * is free.
 *
 * The loan is covered by the room that the shares leave for garbage. As a deployed host fills up, it lets its heap grow
 * less between collections, and so trades CPU time for memory. In a self-managed host, `node --max-old-space-size` has
 * that effect.
 */
import { type GatewayLimits, gatewayLimits, WATCH_BYTES } from '../http/limits.js'
import type { AppLimits } from '../model/entity/limits.js'
import { memoryBytesOf, memoryShareOf } from './host-limits.js'

const MiB = 1024 * 1024
/** What a deployed host of the default size may hold, and its share. The limits of other hosts follow their share. */
const DEFAULT_HOST = { shareBytes: Math.floor(52.8 * MiB), connections: 3_200, watches: 6_000 }
/** Watches stop borrowing memory here, which leaves the rest to the work in progress. */
const USABLE_MEMORY_RATIO = 0.85
/** A poll outlasts its watch, so a browser that moves to another server has two for a while. */
const POLLS_PER_WATCH = 1.5

/** The limits of the HTTP servers of a deployed host with `memoryMb`, or else of a process that calls `createApp`. */
export function gatewayLimitsFor(memoryMb?: number): GatewayLimits {
  const shareBytes = memoryShareOf('clients', memoryMb)
  const scaled = (count: number) => Math.floor((count * shareBytes) / DEFAULT_HOST.shareBytes)
  return {
    ...gatewayLimits,
    heldBytesMax: Math.min(gatewayLimits.heldBytesMax, memoryBytesOf(memoryMb) / 4),
    streamsMax: Math.min(gatewayLimits.streamsMax, scaled(DEFAULT_HOST.connections)),
    watchesMax: scaled(DEFAULT_HOST.watches),
    reservedWatches: Math.floor(shareBytes / WATCH_BYTES),
  }
}

/** Adds the limits on a host's long polls, through all servers together. Half of them are for the watches of visitors. */
export function withBrowserLimits(limits: AppLimits, memoryMb?: number): AppLimits {
  const visitorPollsMax = Math.floor(POLLS_PER_WATCH * gatewayLimitsFor(memoryMb).watchesMax)
  return { ...limits, visitorPollsMax, watchersMax: Math.min(limits.watchersMax, 2 * visitorPollsMax) }
}

/** Measures the memory that further watches may take. It is negative if the process uses too much already. */
export function freeBytesOf(memoryMb?: number): number {
  return USABLE_MEMORY_RATIO * memoryBytesOf(memoryMb) - process.memoryUsage.rss()
}
