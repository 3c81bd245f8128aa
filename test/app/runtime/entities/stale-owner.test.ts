import { describe, expect, it } from 'vitest'
import { listEntity, scenario } from './fixtures.js'

describe('a host that has not noticed that a newer version claimed its shard', () => {
  it('does not report the entity as unloadable, to callers or in its log', async () => {
    const List = listEntity({ shards: 1 })
    await scenario({ modules: [List] }, async ({ cluster, hosts: [old] }) => {
      await old!.entity(List, 'a').add(1)
      const heal = old!.partition('hosts')
      const next = await cluster.host({ name: 'test', modules: [listEntity({ shards: 1, version: 2 })] })
      await cluster.clock.sleep(3_000)
      await next.entity(List, 'b').add(2)
      const past = old!.entity(List, 'b').stateAt()
      cluster.clock.setTimer(500, heal)
      expect(await past).toEqual({ revision: 1, state: { items: [2] } })
      expect(old!.logs).toEqual([])
    })
  })
})
