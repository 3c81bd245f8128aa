import { expect, it } from 'vitest'
import { keys } from '../../src/app/model/entity/rows.js'
import type { Holdfast, KeyInput, ScanOptions } from '../../src/client/index.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'

/** In key order. Some sort immediately before or after the reserved prefix, or look like the rows of an app. */
const userKeys = ['text', ['$app', 1], [['$ap']], [['$app\0']], [['$apps']], [['shop'], 'hosts', 'a']]
const appKeys = [keys.apps('shop'), keys.hosts('shop', 'a'), keys.hosts('shop', 'b'), keys.hosts('zoo', 'a')]

async function withRows(test: (db: Holdfast) => Promise<void>): Promise<void> {
  const cluster = new SimCluster({ seed: 1 })
  await cluster.start()
  const db = cluster.client()
  await cluster.run(async () => {
    for (const key of [...userKeys, ...appKeys]) await db.put(key, 1)
    await test(db)
  })
}

async function scanKeys(db: Holdfast, options: ScanOptions): Promise<KeyInput[]> {
  const found = []
  for await (const { key } of db.scan(options)) found.push(key)
  return found
}

it.each([false, true])("a scan skips the rows of apps and none of the user's (split among them: %s)", (isSplit) =>
  withRows(async (db) => {
    if (isSplit) await db.cluster.split(keys.hosts('zoo'))
    for (let limit = 1; limit <= userKeys.length + 1; limit++) {
      expect(await scanKeys(db, { keyType: 'all', limit })).toEqual(userKeys.slice(0, limit))
      const descending = await scanKeys(db, { keyType: 'all', limit, reverse: true })
      expect(descending).toEqual(userKeys.toReversed().slice(0, limit))
    }
  }),
)

it('a scan returns the rows of apps with includeInternal, or if it selects nothing else', () =>
  withRows(async (db) => {
    const all = await scanKeys(db, { keyType: 'all', includeInternal: true })
    expect(all).toEqual(userKeys.slice(0, 3).concat(appKeys as never, userKeys.slice(3)))
    expect(await scanKeys(db, { prefix: keys.hosts('shop') })).toEqual(appKeys.slice(1, 3))
  }))

it.each([false, true])('a watch reports the rows of apps only on request (includeInternal: %s)', (includeInternal) =>
  withRows(async (db) => {
    const seen: unknown[] = []
    for await (const batch of db.watch({ keyType: 'all', from: { snapshot: true }, includeInternal })) {
      if (seen.length === 0) for (const key of [keys.apps('zoo'), 'last']) await db.put(key, 1)
      seen.push(...batch.changes.map(({ key }) => key))
      if (seen.includes('last')) break
    }
    if (includeInternal) expect(seen).toEqual(expect.arrayContaining<unknown>([...appKeys, keys.apps('zoo')]))
    else expect(seen).toEqual([...userKeys, 'last'])
  }),
)
