// A host of 0.6.0 ignores the format of an app, but does not start if a catalog of indexes has another format than 1.
import { expect, it } from 'vitest'
import { entity, workflow } from '../../../../src/app/index.js'
import type { IndexCatalog } from '../../../../src/app/model/entity/indexes/catalog.js'
import { indexKeys } from '../../../../src/app/model/entity/indexes/rows.js'
import { readRegistry, registryChange } from '../../../../src/app/runtime/routing/registry.js'
import { List, scenario } from '../entities/fixtures.js'

const nap = workflow('nap', { shards: 1 }, (ctx) => ctx.sleep('nap', '1d'))
const Post = entity(
  'post',
  {
    shards: 1,
    initialState: () => ({ likes: 0 }),
    indexes: { top: { on: ['likes'] } },
    events: { liked: (state) => void state.likes++ },
  },
  { createdBy: 'any', commands: { like: (ctx) => ctx.emit('liked') } },
)

it('a type without indexes gets a catalog that 0.6.0 refuses, and that this version ignores', () =>
  scenario({ modules: [List, nap] }, async ({ cluster: { db } }) => {
    const catalogs = await Promise.all(['list', 'nap'].map((type) => db.get(indexKeys.catalog('test', type))))
    expect(catalogs).toMatchObject([{ format: 2 }, { format: 2 }])
    expect((await readRegistry(db, 'test')).indexes.size).toBe(0)
  }))

it('a catalog of 0.6.0 changes only its format', () =>
  scenario({ modules: [Post] }, async ({ cluster, app, hosts: [host] }) => {
    const { db } = cluster
    const key = indexKeys.catalog('test', 'post')
    await app.entity(Post, 'a').like()
    await host!.close()
    const catalog = await db.get<IndexCatalog>(key)
    await db.batch([{ put: key, value: { ...catalog, format: 1 } }, registryChange('test')], { codec: 'msgpack' })
    await cluster.host({ name: 'test', modules: [Post] })
    expect(await db.get(key)).toEqual({ ...catalog, format: 2 })
    expect(await app.index(Post, 'top').count()).toBe(1)
  }))
