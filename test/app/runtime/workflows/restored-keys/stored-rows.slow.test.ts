import { describe, expect, it } from 'vitest'
import { fn } from '../../../../../src/app/index.js'
import { keys } from '../../../../../src/app/model/entity/rows.js'
import { encodeKey } from '../../../../../src/client/data/keys.js'
import { Permissions } from '../../../../../src/common/access/permissions.js'
import { deployKeys, type HomeRow } from '../../../../../src/common/base/app-keys.js'
import { upTo } from '../../entities/fixtures.js'
import { type Scenario, withHost } from '../fixtures.js'

const SHARD = { app: 'test', type: 'key', number: 0 }
const key = fn('key', { shards: 1, retention: '1h' }, (ctx) => ctx.idempotencyKey)

async function markRestored({ cluster, app }: Scenario): Promise<void> {
  const home = await cluster.db.get<HomeRow>(deployKeys.home('test'))
  await cluster.db.put(deployKeys.home('test'), { ...home, restoredAtMs: app.nowMs() }, { codec: 'msgpack' })
  await cluster.clock.sleep('3s')
}

it('a user who may only call and view an app can read no row with a salt', () =>
  withHost([key], async ({ cluster: { db } }) => {
    const salt = await db.get<string>(keys.salt('test', 'key'))
    const caller = new Permissions(['call:test/*', 'view:test/*'])
    const isReadable: boolean[] = []
    for await (const row of db.scan<Uint8Array>({ includeInternal: true, keyType: 'all', raw: true }))
      if (Buffer.from(row.value).includes(salt!)) isReadable.push(caller.allowsKey('read', encodeKey(row.key)))
    expect(isReadable).toEqual([false])
  }))

describe('the frozen counts of a restored shard', () => {
  it('are dropped with their rows after three days, and no key repeats', () =>
    withHost([key], async (scenario) => {
      const { app, cluster } = scenario
      const countRows = () => cluster.db.count({ prefix: keys.index(SHARD, 'erasedRuns') })
      await markRestored(scenario)
      const first = await app.invoke(key, undefined, { id: 'a' })
      await app.getRun(key, 'a').delete()
      expect(await countRows()).toBe(1)
      await cluster.skip('4d')
      expect(await countRows()).toBe(0)
      expect(await cluster.db.get(keys.shardRecord(SHARD))).not.toHaveProperty('frozenRuns')
      expect(await app.invoke(key, undefined, { id: 'a' })).not.toBe(first)
    }))

  it.each([
    { outage: '1m', warnings: 0 },
    { outage: '2h', warnings: 1 },
  ] as const)('cause $warnings warnings of a generation that was due in an outage of $outage', ({ outage, warnings }) =>
    withHost([key], async (scenario) => {
      const { app, cluster, hosts, addHost } = scenario
      await Promise.all(upTo(40).map(() => app.invoke(key)))
      await hosts[0]!.close()
      await cluster.skip(outage)
      await markRestored(scenario)
      const host = await addHost([key])
      await cluster.skip('2h')
      expect(host.logs.filter((line) => line.includes('new idempotency keys'))).toHaveLength(warnings)
    }),
  )
})
