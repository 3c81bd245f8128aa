import { describe, expect, it } from 'vitest'
import { listKind, scenario } from './fixtures.js'

describe('a host that has not noticed that a higher shape took its group', () => {
  it('neither tells callers nor logs that the entity is broken', async () => {
    const List = listKind({ groups: 1 })
    await scenario({ runs: [List] }, async ({ cluster, hosts: [old] }) => {
      await old!.entity(List, 'a').add(1)
      const mend = old!.partition('hosts')
      const next = await cluster.host({ app: 'test', runs: [listKind({ groups: 1, shape: 2 })] })
      await cluster.clock.sleep(3_000)
      await next.entity(List, 'b').add(2)
      const past = old!.entity(List, 'b').at()
      cluster.clock.setTimer(500, mend)
      expect(await past).toEqual({ n: 1, state: { items: [2] } })
      expect(old!.logs).toEqual([])
    })
  })
})
