import { expect } from 'vitest'
import type { Entry, Holdfast } from '../../../src/client/index.js'
import { limits } from '../../../src/common/base/limits.js'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'

export interface Fixture {
  readonly cluster: SimCluster
  readonly db: Holdfast
  /** A second, independent client. */
  readonly other: Holdfast
  sleep(ms: number): Promise<void>
}

/** Creates a test on the ranges 2, 3 and 4, which meet at 'h' and 'p'. It must leave no lock behind. */
export function onThreeRanges(body: (fixture: Fixture) => Promise<void>, options: Partial<SimClusterOptions> = {}) {
  return async (): Promise<void> => {
    const { writeBufferBytesMax, scanReadBytesMax, tailBytesMax } = limits
    const sizes = { latestCacheBytes: 4 * 1024 * 1024, writeBufferBytesMax, scanReadBytesMax, tailBytesMax }
    const cluster = new SimCluster({ seed: 1, splitAt: ['h', 'p'].map(rawKey), limits: sizes, ...options })
    await cluster.start()
    const sleep = (ms: number) => new Promise<void>((resolve) => cluster.scheduler.schedule(ms, resolve, true))
    await cluster.run(() => body({ cluster, db: cluster.client(), other: cluster.client(), sleep }), 120_000)
    await cluster.runWhile(() => cluster.openTransaction !== null, 3_000)
    expect([cluster.openTransaction, ...cluster.violations]).toEqual([null])
  }
}

export function putAll(db: Holdfast, values: Record<string, unknown>): Promise<{ version: number }> {
  return db.batch(Object.entries(values).map(([put, value]) => ({ put, value })))
}

/** Formats entries as `a=1 b=2`. */
export async function show(entries: AsyncIterable<Entry> | Iterable<Entry>): Promise<string> {
  const pairs: string[] = []
  for await (const { key, value } of entries) pairs.push(`${key}=${value}`)
  return pairs.join(' ')
}

export function failure(code: string, text: string): object {
  return { code, message: expect.stringContaining(text), mayHaveBeenApplied: code === 'OUTCOME_UNKNOWN' }
}
