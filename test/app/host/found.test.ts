import { describe, expect, it } from 'vitest'
import { listEntity, scenario } from './fixtures.js'

describe('a host that has not noticed that a higher shape took its group', () => {
  it('neither tells callers nor logs that the entity is broken', async () => {
    const List = listEntity({ shards: 1 })
    await scenario({ modules: [List] }, async ({ cluster, hosts: [old] }) => {
      await old!.entity(List, 'a').add(1)
      const mend = old!.partition('hosts')
      const next = await cluster.host({ name: 'test', modules: [listEntity({ shards: 1, version: 2 })] })
      await cluster.clock.sleep(3_000)
      await next.entity(List, 'b').add(2)
      const past = old!.entity(List, 'b').stateAt()
      cluster.clock.setTimer(500, mend)
      expect(await past).toEqual({ revision: 1, state: { items: [2] } })
      expect(old!.logs).toEqual([])
    })
  })
})
