import { describe, expect, it } from 'vitest'
import { consumer } from '../../../../src/app/index.js'
import { keys, type RowKey } from '../../../../src/app/model/entity/rows.js'
import type { SimulatedCluster } from '../../../../src/testing/index.js'
import { errorOf, List, listEntity, scenario, take, upTo } from '../entities/fixtures.js'
import { Account, balanceOf } from '../graphs/fixtures.js'

const all = <T>(items: AsyncIterable<T>) => take(Number.POSITIVE_INFINITY, items)

function notesOf(source = List, partitions = 1) {
  return consumer('notes', { source, partitions }, (batch, ctx) => {
    for (const { id, revision } of batch) ctx.put([id, revision], true)
    ctx.send(Account, 'count').add(batch.length)
  })
}

/** Returns the keys of a type's rows, apart from its shard records. */
async function rowsOf({ db }: SimulatedCluster, type: string): Promise<unknown[]> {
  const span = {
    start: keys.shardRecord({ app: 'test', type, number: 0 }),
    end: keys.shardRecord({ app: 'test', type, number: 100 }),
  }
  return (await all(db.scan(span))).map(({ key }) => key).filter((key) => (key as RowKey).length > 1)
}

describe('deleting a consumer', () => {
  it('is refused while a host runs it, and then removes its rows and releases those of deleted entities', () => {
    const source = listEntity({ retention: '1s', shards: 1 })
    const limits = { timerIndexPeriodMs: 1_000 }
    return scenario({ modules: [source, Account], limits }, async ({ app, cluster }) => {
      const host = await cluster.host({ name: 'test', consumers: [notesOf(source)], limits })
      await Promise.all(upTo(600).map((item) => app.entity(source, 'a').add(item)))
      await cluster.clock.sleep(1_000)
      const notes = app.consumer('notes')
      expect(await errorOf(notes.delete())).toMatch(
        `FAILED_PRECONDITION: the consumer notes is still run by ${host.host}`,
      )
      await host.close()
      await app.deleteEntity(source, 'a')
      await cluster.clock.sleep(10_000)
      expect(await rowsOf(cluster, 'list')).not.toEqual([])
      expect([await notes.delete(), await notes.delete()]).toEqual([true, false])
      expect(await errorOf(notes.status())).toMatch(/^NOT_FOUND/)
      await cluster.clock.sleep(5_000)
      expect([await rowsOf(cluster, 'list'), await rowsOf(cluster, 'notes')]).toEqual([[], []])
    })
  })

  it.each([
    ['finished', 1],
    ['finished', 2],
    ['interrupted', 1],
  ])('that has %s lets a host create it anew, with %i partitions', (deletion, partitions) =>
    scenario({ modules: [List, Account] }, async ({ app, cluster }) => {
      await app.entity(List, 'a').add(1)
      const host = await cluster.host({ name: 'test', consumers: [notesOf()] })
      await cluster.clock.sleep(300)
      await app.consumer('notes').retry()
      await host.close()
      if (deletion === 'finished') await app.consumer('notes').delete()
      else {
        const key = keys.entityTypes('test', 'notes')
        await cluster.db.batch([
          { put: keys.deletedConsumer('test', 'notes'), value: await cluster.db.get(key) },
          { delete: key },
        ])
      }
      await cluster.host({ name: 'test', consumers: [notesOf(List, partitions)] })
      await cluster.clock.sleep(2_000)
      await app.consumer('notes').retry()
      expect(await balanceOf(app, 'count')).toBe(2)
      expect(await app.consumer('notes').status()).toMatchObject({ partitions, lag: 0 })
    }),
  )

  it('leaves it idle on a host that was presumed dead, until that restarts', () =>
    scenario({ modules: [List, Account] }, async ({ app, cluster }) => {
      const host = await cluster.host({ name: 'test', consumers: [notesOf()] })
      await Promise.all([app.entity(List, 'a').add(1), cluster.clock.sleep(1_000)])
      host.pause()
      await Promise.all([app.entity(List, 'a').add(2), cluster.clock.sleep(15_000)])
      expect(await app.consumer('notes').delete()).toBe(true)
      host.resume()
      await cluster.clock.sleep(10_000)
      expect([await rowsOf(cluster, 'notes'), await balanceOf(app, 'count')]).toEqual([[], 1])
      expect(host.logs.join()).toContain('consumer notes has been deleted')
      await host.restart()
      await cluster.clock.sleep(3_000)
      expect(await balanceOf(app, 'count')).toBe(3)
    }))
})
