import { describe, expect, it } from 'vitest'
import { workflow } from '../../../../src/app/index.js'
import { EMPTY_CATALOG } from '../../../../src/app/model/entity/indexes/catalog.js'
import { indexKeys } from '../../../../src/app/model/entity/indexes/rows.js'
import { keys, registryChange } from '../../../../src/app/model/entity/rows.js'
import { listOfIntactApps } from '../../../../src/app/runtime/base/row-shapes.js'
import { readRegistry } from '../../../../src/app/runtime/routing/registry.js'
import { encodeKey } from '../../../../src/client/data/keys.js'
import { formatKey } from '../../../../src/common/base/format-key.js'
import { errorOf, type Fixture, List, scenario, take } from '../entities/fixtures.js'

const nap = workflow('nap', { shards: 1 }, (ctx) => ctx.sleep('nap', '1d'))
const modules = [List, nap]

describe.each([
  ['runs of format 7', keys.entityTypes('test', 'nap'), { schemaVersion: 7 }],
  ['indexes of format 1', indexKeys.catalog('test', 'list'), { ...EMPTY_CATALOG, format: 1 }],
  ['a host of protocol 7', keys.hosts('test', 'other'), { protocols: [7] }],
])('an app with %s', (evidence, key, fields) => {
  const refusal = new RegExp(`^FAILED_PRECONDITION: .*${evidence}, so it is from before Holdfast 0.7.0`)

  /** Such an app has no row for its format either. The row is put back for the simulator's final check of the app. */
  function withOldRow(body: (cluster: Fixture['cluster']) => Promise<void>) {
    return scenario({ modules }, async ({ cluster, hosts: [host] }) => {
      const { db } = cluster
      await host!.close()
      const current = await db.get<object>(key)
      const old = { put: key, value: { ...current, ...fields }, codec: 'msgpack' } as const
      await db.batch([old, { delete: keys.format('test') }, registryChange('test')])
      await body(cluster)
      await (current === undefined ? db.delete(key) : db.put(key, current, { codec: 'msgpack' }))
    })
  }

  it('is refused by a host, which changes no row', () =>
    withOldRow(async (cluster) => {
      const readAllRows = () => take(1_000, cluster.db.scan({ includeInternal: true, keyType: 'all', raw: true }))
      const before = await readAllRows()
      expect(await errorOf(cluster.host({ name: 'test', modules }))).toMatch(refusal)
      expect(await readAllRows()).toEqual(before)
    }))

  it('is left out of a list of several apps, which it would otherwise fail', () =>
    withOldRow(async ({ db }) => {
      const list = (app: string) => readRegistry(db, app).then(() => [app])
      expect(await listOfIntactApps(['test', 'other'], list)).toEqual(['other'])
    }))

  it('is refused with the command that deletes the row, because a host may have forged it', () =>
    withOldRow(async ({ db }) => {
      expect(await errorOf(readRegistry(db, 'test'))).toContain(`\`holdfast delete '${formatKey(encodeKey(key))}'\``)
    }))

  it('is refused by a caller', () =>
    withOldRow(async (cluster) => {
      const call = async () => (await cluster.app({ name: 'test' })).entity(List, 'a').add(1)
      expect(await errorOf(call())).toMatch(refusal)
    }))
})

it('the empty catalog that 0.7.0 stores for a type without indexes is ignored', () =>
  scenario({ modules }, async ({ cluster: { db } }) => {
    const put = { put: indexKeys.catalog('test', 'list'), value: EMPTY_CATALOG, codec: 'msgpack' } as const
    await db.batch([put, registryChange('test')])
    expect((await readRegistry(db, 'test')).indexes.size).toBe(0)
  }))
