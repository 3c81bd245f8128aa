/** Counts what the cleanup of expired data reads, and lists what it leaves. */
import { vi } from 'vitest'
import { indexOfRow, keys, type RowKey, type ShardRecord, shardOfRow } from '../../../../src/app/model/entity/rows.js'
import type { Holdfast } from '../../../../src/client/index.js'
import type { Duration } from '../../../../src/common/base/duration.js'
import type { Scenario } from '../workflows/fixtures.js'

export interface Reads {
  readonly scans: number
  readonly gets: number
}

/** Each pass scans these indexes once, or once for each page, however much it deletes. */
const SHARED_INDEXES: readonly unknown[] = [
  'status',
  'retention',
  'timers',
  'failures',
  'busy',
  'ready',
  'label',
  'erasedRuns',
]

/** Passes of the cleanup are this frequent, which saves virtual time. */
export const OPTIONS = { checkReplay: false, limits: { timerIndexPeriodMs: 3_000 } }
const THREE_PASSES_MS = 10_000

/**
 * For each of the durations, lets it pass without a host, and then lets a new host clean up. Returns a function that says
 * how often those hosts have read the rows of single entities or runs of a type.
 */
export async function cleanUpAfter(
  durations: readonly Duration[],
  { cluster, hosts, addHost }: Scenario,
  modules: readonly object[],
): Promise<(type: string) => Reads> {
  const scanned: unknown[] = []
  const gotten: unknown[] = []
  await hosts[0]!.close()
  for (const duration of durations) {
    await cluster.skip(duration)
    const host = await addHost(modules)
    const scan = vi.spyOn(host.db, 'scan')
    const gets = [vi.spyOn(host.db, 'get'), vi.spyOn(host.db, 'getEntry')]
    const getMany = vi.spyOn(host.db, 'getMany')
    await cluster.clock.sleep(THREE_PASSES_MS)
    await host.close()
    scanned.push(...scan.mock.calls.map(([options]) => options?.start ?? options?.prefix))
    gotten.push(...gets.flatMap(({ mock }) => mock.calls.map(([key]) => key)))
    gotten.push(...getMany.mock.calls.flatMap(([many]) => [...many]))
  }
  return (type) => {
    const isOfOneId = (key: unknown) => {
      const row = key as RowKey
      const isInShard = Array.isArray(row?.[0]) && row.length > 1 && shardOfRow(row).type === type
      return isInShard && !SHARED_INDEXES.includes(indexOfRow(row))
    }
    return { scans: scanned.filter(isOfOneId).length, gets: gotten.filter(isOfOneId).length }
  }
}

/** Lists all that the only shard of a type stores about its entities or runs, including large values. */
export async function rowsOf(db: Holdfast, type: string): Promise<string[]> {
  const found: string[] = []
  const recordKey = keys.shardRecord({ app: 'test', type, number: 0 })
  for await (const { key } of db.scan({ start: [['$app', 'test']], end: [['$app', 'test', []]], keysOnly: true })) {
    const [group, ...rest] = key as [RowKey, ...RowKey]
    const isInShard = group[2] === type && typeof group[3] === 'number' && rest.length > 0
    const isIndexEntry = group[2] === type && group[3] === 'index' && rest.length === 0
    const isValue = group[3] === 'values' && group[4] === type && group[5] !== 'lastStored'
    if (isInShard || isIndexEntry || isValue) found.push([group.slice(2), rest].flat(2).join('/'))
  }
  const { counts = {}, bufferedEntries = [] } = (await db.get<ShardRecord>(recordKey)) ?? {}
  return [...found, ...Object.keys(counts), ...bufferedEntries.map((entry) => entry.join('/'))]
}
