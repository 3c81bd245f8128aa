/**
 * Fixtures with the rows that an earlier release has stored for the simulated app `test`. A fixture's module calls
 * `saveRows` from its `writeFixture`, which `npm run jepsen -- write-fixture` runs on that release.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import type { App } from '../../src/app/index.js'
import type { RowKey } from '../../src/app/model/entity/rows.js'
import { type SimulatedCluster, simulate } from '../../src/testing/index.js'

/** The releases that have written the fixtures. A fixture's module names its file after `LIBRARY_VERSION`. */
export const SAVED_RELEASES = ['0.7.0', '0.8.0'] as const

interface SavedRows {
  /** The simulation's time when the rows were saved. */
  readonly savedAtMs: number
  readonly rows: readonly [RowKey, base64: string][]
}

/**
 * Runs `store` in a new simulation, and writes the rows of the app's shards and large values to `file`. The registry is
 * left out, so the test that loads them can have other hosts and other code. `store` must stop the hosts that it starts.
 */
export async function saveRows(
  file: string,
  store: (cluster: SimulatedCluster, app: App) => Promise<void>,
): Promise<void> {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    await store(cluster, await cluster.app({ name: 'test' }))
    const rows: [RowKey, string][] = []
    const span = { start: [['$app', 'test']], end: [['$app', 'test', []]] }
    for await (const { key, value } of cluster.db.scan<Uint8Array>({ ...span, raw: true })) {
      if (isDataRow(key as RowKey)) rows.push([key as RowKey, Buffer.from(value).toString('base64')])
    }
    const saved: SavedRows = { savedAtMs: cluster.clock.nowMs(), rows }
    writeFileSync(file, JSON.stringify(saved))
  })
}

/**
 * Stores the rows of `file`, once the time at which they were saved has passed. Returns a new caller of the app, because an
 * earlier one may have the id of a caller in the other simulation, so that its calls would look like retries.
 */
export async function loadRows(cluster: SimulatedCluster, file: string): Promise<App> {
  const { db, clock } = cluster
  const { savedAtMs, rows }: SavedRows = JSON.parse(readFileSync(file, 'utf8'))
  await clock.sleep(Math.max(0, savedAtMs - clock.nowMs()) + 1_000)
  await Promise.all(
    rows.map(([key, value]) => db.put(key, Buffer.from(value, 'base64'), { codec: 'msgpack', raw: true })),
  )
  return cluster.app({ name: 'test' })
}

function isDataRow([group]: RowKey): boolean {
  const [, , , shardOrKind] = group as RowKey
  return typeof shardOrKind === 'number' || shardOrKind === 'values'
}
