import { describe, expect, it } from 'vitest'
import { keys, type RowKey } from '../../../../src/app/model/entity/rows.js'
import { errorOf, List, listEntity, scenario, setAppFormat, upTo } from './fixtures.js'

const once = { idempotencyKey: `order № ${'1'.repeat(5_000)}` }

describe('an idempotency key without a time', () => {
  it('runs a call once, however many commits follow and whichever process retries it', () =>
    scenario({ limits: { keySearchCommitsMax: 5 } }, async ({ app, hosts }) => {
      const list = app.entity(List, 'a')
      const attempts = [app, app, hosts[0]!].map((each) => each.entity(List, 'a').withOptions(once).add('x'))
      expect(await Promise.all(attempts)).toEqual([1, 1, 1])
      await Promise.all(upTo(20).map((n) => list.add(n)))
      await hosts[0]!.restart()
      expect(await list.withOptions(once).add('x')).toBe(1)
      expect(await errorOf(list.withOptions(once).add('y'))).toMatch(/^INVALID_ARGUMENT: .* other arguments/)
      expect(await list.withOptions(once).as('bob').add('x')).toBe(22)
    }))

  it.each(['web-7@1799000000', 'order@0', 'order@1600000000000', 'order@999999999999999'])(
    'may look like one that has a time, as %s does',
    (idempotencyKey) =>
      scenario({ limits: { keySearchCommitsMax: 5 } }, async ({ app, cluster, hosts }) => {
        const list = app.entity(List, 'a')
        const once = list.withOptions({ idempotencyKey })
        await Promise.all(upTo(20).map((n) => list.add(n)))
        await cluster.clock.sleep(10_000)
        expect(await Promise.all([once.add('x'), once.add('x')])).toEqual([21, 21])
        await Promise.all(upTo(20).map((n) => list.add(n)))
        await hosts[0]!.restart()
        expect(await once.add('x')).toBe(21)
        expect(await errorOf(once.add('y'))).toMatch(/^INVALID_ARGUMENT: .* other arguments/)
      }),
  )

  it('runs a call once if it looks like one that has a time, and the upgrade is finalized between two attempts', () =>
    scenario({}, async ({ app, cluster, hosts }) => {
      const list = app.entity(List, 'a').withOptions({ idempotencyKey: 'order@42' })
      await setAppFormat(cluster, 9)
      expect(await list.add('x')).toBe(1)
      await setAppFormat(cluster, 10)
      await hosts[0]!.restart()
      expect(await list.add('x')).toBe(1)
    }))

  it('outlives the log of a deleted entity, and then expires without leaving a row', () => {
    const limits = { idempotencyRecordMs: 15_000, timerIndexPeriodMs: 1_000 }
    return scenario({ modules: [listEntity({ retention: '1s', shards: 1 })], limits }, async ({ app, cluster }) => {
      const countRows = async () => {
        let count = 0
        for await (const { key } of cluster.db.scan({
          prefix: keys.shardRecord({ app: 'test', type: 'list', number: 0 }),
        }))
          if ((key as RowKey).length > 1) count++
        return count
      }
      const list = app.entity(List, 'a')
      await list.add('first')
      expect(await list.withOptions(once).add('x')).toBe(2)
      await app.deleteEntity(List, 'a')
      await cluster.clock.sleep(10_000)
      expect(await list.withOptions(once).add('x')).toBe(2)
      expect(await countRows()).toBe(2)
      await cluster.clock.sleep(10_000)
      expect(await countRows()).toBe(0)
      expect(await list.withOptions(once).add('x')).toBe(1)
    })
  })
})

it('a call runs once if the log is searched for two of its attempts together', () =>
  scenario({}, async ({ app, cluster, hosts: [host] }) => {
    const callers = [app, await cluster.app({ name: 'test' })]
    const [otherKey, idempotencyKey] = [app.idempotencyKey(), app.idempotencyKey()]
    for (const each of callers) await each.entity(List, 'a').clear()
    // The keys become older than the calls that the owner remembers.
    await cluster.clock.sleep(10_000)
    const heal = host!.partition('nodes')
    // Both attempts queue up behind the search for this call.
    const first = host!.entity(List, 'a').withOptions({ idempotencyKey: otherKey }).add('first')
    const attempts = callers.map((each) => each.entity(List, 'a').withOptions({ idempotencyKey }).add('x'))
    cluster.clock.setTimer(200, heal)
    expect(await Promise.all([first, ...attempts])).toEqual([1, 2, 2])
  }))
