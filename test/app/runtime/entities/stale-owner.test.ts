import { describe, expect, it, vi } from 'vitest'
import { consumer, workflow } from '../../../../src/app/index.js'
import { keys, type ShardRecord, shardNumber } from '../../../../src/app/model/entity/rows.js'
import type { RunHandle } from '../../../../src/app/runtime/caller/run.js'
import { readFailures } from '../../../../src/app/runtime/storage/inspect/failures.js'
import { listEntity, scenario, take } from './fixtures.js'

const List = listEntity({ shards: 1 })

describe('a host that has not noticed that a newer version claimed its shard', () => {
  it('does not report the entity as unloadable, to callers or in its log', async () => {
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

describe('a former owner', () => {
  it('gives a blocked outbox the reason that the shard has moved', () => {
    const shards = 64
    const Spread = listEntity({ shards })
    const shardOf = (id: string) => ({ app: 'test', type: 'list', number: shardNumber(id, shards) })
    return scenario({ modules: [Spread] }, async ({ app, cluster, hosts: [host] }) => {
      const recordKey = keys.shardRecord(shardOf('receiver'))
      const deliveryKey = String(keys.commit({ shard: shardOf('receiver'), id: 'receiver' }, 1))
      const batch = host!.db.batch.bind(host!.db)
      // Another host claims the receiver's shard just before each delivery is committed.
      vi.spyOn(host!.db, 'batch').mockImplementation(async (operations, options) => {
        if (operations.some((operation) => 'put' in operation && String(operation.put) === deliveryKey)) {
          const record = await cluster.db.get<ShardRecord>(recordKey)
          await cluster.db.put(recordKey, { ...record, claimId: 'successor.1' }, { codec: 'msgpack' })
        }
        return batch(operations, options)
      })
      await app.entity(Spread, 'sender').tell('receiver', 'add', [1])
      await cluster.clock.sleep(20_000)
      expect(await readFailures(cluster.db, { shard: shardOf('sender'), id: 'sender' })).toMatchObject([
        { kind: 'outbox', error: 'the shard has moved to another host' },
      ])
    })
  })

  it("does not give a consumer's handler the rows in which its successor has counted the same batch", () =>
    scenario({ modules: [List] }, async ({ app, cluster }) => {
      const totals: number[] = []
      const counter = consumer('counter', { source: List, partitions: 1 }, async (batch, ctx) => {
        const total = ((await ctx.get<number>(['total'])) ?? 0) + batch.length
        ctx.put(['total'], total)
        totals.push(total)
      })
      const old = await cluster.host({ name: 'test', modules: [counter] })
      await app.entity(List, 'a').add(1)
      await cluster.clock.sleep(1_000)
      old.pause()
      await app.entity(List, 'a').add(2)
      await cluster.host({ name: 'test', modules: [counter] })
      while (totals.length < 2) await cluster.clock.sleep(100)
      await cluster.clock.sleep(100)
      old.resume()
      await cluster.clock.sleep(5_000)
      expect(totals).toEqual([1, 2])
    }))

  it('does not refuse a call for a later run because it remembers an earlier one with the same id', () => {
    const approval = workflow('approval', { shards: 1 }, (ctx, _: null) => ctx.waitForSignal('answer'))
    return scenario({ modules: [approval] }, async ({ cluster, hosts: [old] }) => {
      const heal = old!.partition('hosts')
      const next = await cluster.host({ name: 'test', modules: [approval] })
      await cluster.clock.sleep(10_000)
      await old!.start(approval, null, { id: 'a', owner: 'ann' })
      await cluster.clock.sleep(100)
      await next.getRun(approval, 'a').terminate()
      await next.getRun(approval, 'a').delete()
      const later = await next.start(approval, null, { id: 'a', owner: 'bob' })
      cluster.clock.setTimer(500, heal)
      const handle = old!.getRun(approval, 'a') as unknown as RunHandle
      await handle.expecting({ owner: 'bob' }).signal('answer', 'yes')
      expect(await later.result()).toBe('yes')
    })
  })

  it('does not show the reader of a deleted run the output of a later run with the same id', () => {
    const chat = workflow('chat', { shards: 1 }, (ctx, text: string) =>
      ctx.step('say', async ({ write }) => {
        await write('hello')
        await write(text)
      }),
    )
    return scenario({ modules: [chat] }, async ({ cluster, hosts: [old] }) => {
      old!.partition('hosts')
      const run = await old!.start(chat, 'for ann', { id: 'a' })
      const [hello] = await take(1, run.output())
      const next = await cluster.host({ name: 'test', modules: [chat] })
      // The output leaves the owner's memory meanwhile.
      await cluster.clock.sleep(10_000)
      const reuseId = vi.fn(async () => {
        await next.getRun(chat, 'a').delete()
        const later = await next.start(chat, 'for bob', { id: 'a' })
        await later.result()
      })
      const scan = old!.db.scan.bind(old!.db)
      async function* scanLate(options: Parameters<typeof scan>[0]) {
        if (String(options?.start).includes('output') && reuseId.mock.calls.length === 0) await reuseId()
        yield* scan(options)
      }
      vi.spyOn(old!.db, 'scan').mockImplementation(scanLate as never)
      await expect(take(1, run.output({ after: hello!.position }))).rejects.toMatchObject({ code: 'NOT_FOUND' })
    })
  })
})
