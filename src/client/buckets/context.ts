import type { ClientCore } from '../core.js'
import type { CallOptions, Holdfast } from '../types.js'
import type { BucketLayout } from './layout.js'

export interface BucketSettings {
  /** A value of at most this size is stored in its head. */
  readonly inlineBytesMax: number
  readonly partBytes: number
  readonly partsPerRequest: number
  /** An upload that writes nothing for this long is abandoned. */
  readonly leaseMs: number
  readonly sweepIntervalMs: number
}

export const BUCKET_SETTINGS: BucketSettings = {
  inlineBytesMax: 256 * 1024,
  partBytes: 512 * 1024,
  partsPerRequest: 4,
  leaseMs: 600_000,
  sweepIntervalMs: 60_000,
}

/** What the uploads, downloads and sweeps of one bucket share. */
export interface BucketContext {
  readonly db: Holdfast
  readonly core: ClientCore
  readonly layout: BucketLayout
  readonly settings: BucketSettings
}

/** Picks the options of a single request. */
export function callOf({ timeout, signal }: CallOptions): CallOptions {
  return timeout === undefined ? { signal } : { timeout, signal }
}
