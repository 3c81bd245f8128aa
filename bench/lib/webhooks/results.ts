import type { Usage } from './meter.js'

/** A phase lasts until all its events have arrived. The percentiles are those of the time from publishing to arrival. */
export interface Phase extends Usage {
  readonly events: number
  readonly p50Ms: number
  readonly p99Ms: number
}

export interface SystemResult {
  readonly name: string
  readonly cold: Phase
  /** One for each round. */
  readonly warm: readonly Phase[]
  readonly quiet: Phase
  readonly idle: Usage
  /** The deletion and what is stored are those of all `events`, of all phases. */
  readonly deletion: Usage
  readonly events: number
  readonly storedBytes: number
  readonly storedRows: number
  readonly refusals: Readonly<Record<string, number>>
  readonly repeats: number
}

export type WebhookResults = readonly SystemResult[]
