import { isDeepStrictEqual } from 'node:util'
import { expect, it, vi } from 'vitest'
import type { BatchOperation } from '../../../../src/client/types.js'
import { HoldfastError } from '../../../../src/common/base/errors.js'
import { errorOf, listEntity, scenario, upTo } from './fixtures.js'

const List = listEntity({ shards: 1 })

it('a rejection is not sent before it is committed', () =>
  scenario({ modules: [List] }, async ({ app, cluster, hosts }) => {
    const list = app.entity(List, 'a')
    await list.add(1)
    const heal = hosts[0]!.partition('nodes')
    const rejection = errorOf(list.reject('no'))
    expect(await Promise.race([rejection, cluster.clock.sleep(500)])).toBeUndefined()
    heal()
    expect(await rejection).toMatch(/^NO/)
  }))

it('a commit is stored although it was queued behind a batch whose reply is lost', () =>
  scenario({ modules: [List] }, async ({ app, cluster, hosts: [host] }) => {
    const [a, b] = [app.entity(List, 'a'), app.entity(List, 'b')]
    await Promise.all([a.add(1), b.add(1)])
    vi.spyOn(host!.db, 'batch').mockImplementationOnce(async (operations) => {
      await cluster.db.batch(operations)
      await cluster.clock.sleep(200)
      throw new HoldfastError('OUTCOME_UNKNOWN', 'the reply was lost')
    })
    await Promise.all([a.add(2), cluster.clock.sleep(100).then(() => b.add(2))])
    await host!.restart()
    expect(await a.query('items')).toEqual([1, 2])
    expect(await b.query('items')).toEqual([1, 2])
  }))

it("a new owner sees its predecessor's commit that lands just before its claim", () =>
  scenario({ modules: [List] }, async ({ cluster, hosts: [host] }) => {
    await host!.entity(List, 'a').add(1)
    const delayed = await new Promise<readonly BatchOperation[]>((resolve) => {
      vi.spyOn(host!.db, 'batch').mockImplementationOnce((operations) => new Promise(() => resolve(operations)))
      void errorOf(host!.entity(List, 'a').add(2))
    })
    await host!.restart()
    // Every batch of a shard, including a claim, starts with a check of its record.
    vi.spyOn(host!.db, 'batch').mockImplementation(async (operations) => {
      if (isDeepStrictEqual(operations[0], delayed[0])) {
        await cluster.clock.sleep(500)
        await cluster.db.batch(delayed)
      }
      return cluster.db.batch(operations)
    })
    expect(await host!.entity(List, 'a').add(3)).toBe(3)
  }))

it('a new owner that has read an entity runs no command until it has announced its claim', () =>
  scenario({ modules: [List] }, async ({ cluster, hosts: [host] }) => {
    await host!.entity(List, 'a').add(1)
    await host!.restart()
    const written: string[] = []
    vi.spyOn(host!.db, 'batch').mockImplementation(async (operations) => {
      const text = JSON.stringify(operations)
      if (text.includes('"epoch"')) await cluster.clock.sleep(500).then(() => written.push('announcement'))
      if (text.includes('"a"')) written.push('commit')
      return cluster.db.batch(operations)
    })
    await host!.entity(List, 'a').add(2)
    expect(written).toEqual(['announcement', 'commit'])
  }))

it('a message is sent again if the host of its receiver crashes before it commits', () => {
  const Spread = listEntity({ shards: 8 })
  return scenario({ modules: [Spread], hosts: 2 }, async ({ app, cluster, hosts }) => {
    const ids = upTo(12)
    const tellAll = (item: number) =>
      Promise.all(ids.map((id) => app.entity(Spread, `from ${id}`).tell(`to ${id}`, 'add', [item])))
    await cluster.clock.sleep(3_000)
    await tellAll(1)
    await cluster.clock.sleep(500)
    hosts[1]!.partition('nodes')
    cluster.clock.setTimer(500, () => hosts[1]!.crash())
    await tellAll(2)
    await cluster.clock.sleep(10_000)
    for (const id of ids) expect(await app.entity(Spread, `to ${id}`).query('items')).toEqual([1, 2])
  })
})
