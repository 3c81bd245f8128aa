import { describe, expect, it, vi } from 'vitest'
import { type App, graph, task } from '../../../../src/app/index.js'
import { BloomFilter } from '../../../../src/app/runtime/owner/bloom-filter.js'
import { HoldfastError } from '../../../../src/common/base/errors.js'
import { errorOf, listEntity, scenario, suspend, take, upTo } from './fixtures.js'

const List = listEntity({ shards: 1 })
const double = task('double', (_, value: number) => 2 * value)
const doubling = graph('doubling', { shards: 1 }, (w, value: number) => w.run(double, value))
const modules = [List, doubling, double]

async function addToEach(app: App, prefix: string, count: number): Promise<number[]> {
  const lengths: number[] = []
  for (const id of upTo(count)) lengths.push(await app.entity(List, `${prefix}${id}`).add(0))
  return lengths
}

describe('a new id', () => {
  it.each([
    { what: 'run', create: (app: App, id: string) => app.start(doubling, 1, { id }) },
    { what: 'entity', create: (app: App, id: string) => app.entity(List, id).add(1) },
  ])('of a $what that the caller has chosen costs no read', ({ create }) =>
    scenario({ modules }, async ({ app, hosts }) => {
      for (const id of upTo(10)) await create(app, `first-${id}`)
      const scan = vi.spyOn(hosts[0]!.db, 'scan')
      for (const id of upTo(50)) await create(app, `later-${id}`)
      expect(scan).not.toHaveBeenCalled()
    }),
  )

  it('costs no read on a later owner either, once that has scanned the shard', () =>
    scenario({ modules }, async ({ app, cluster, hosts }) => {
      await addToEach(app, 'old-', 300)
      await hosts[0]!.close()
      const { db } = await cluster.host({ name: 'test', modules })
      await addToEach(app, 'first-', 30)
      const scan = vi.spyOn(db, 'scan')
      await addToEach(app, 'later-', 50)
      expect(scan).not.toHaveBeenCalled()
    }))
})

describe('an id that has rows is loaded', () => {
  const limits = { emptyLoadsPerIdScan: 1, idScanRows: 4, activationsMax: 2 }

  it.each([0, 5, 15, 80])('if an earlier owner wrote them, after %i loads of new ids', (newIds) =>
    scenario({ modules, limits }, async ({ app, cluster, hosts }) => {
      await addToEach(app, 'old-', 20)
      await hosts[0]!.close()
      await cluster.host({ name: 'test', modules, limits })
      await addToEach(app, 'z-', newIds)
      expect(await addToEach(app, 'old-', 20)).toEqual(Array(20).fill(2))
    }),
  )

  it.each([
    { budget: 'sufficient', idFilterBytesMax: 1_000_000 },
    { budget: 'used up', idFilterBytesMax: 1 },
  ])('if its entity was evicted, while the budget for filters is $budget', ({ idFilterBytesMax }) =>
    scenario({ modules, limits: { ...limits, idFilterBytesMax } }, async ({ app }) => {
      await addToEach(app, '', 40)
      expect(await addToEach(app, '', 40)).toEqual(Array(40).fill(2))
    }),
  )

  it.each([3, 12, 40])('if it sorts differently as bytes, or extends another id, after %i new ids', (newIds) =>
    scenario({ modules, limits }, async ({ app, cluster, hosts }) => {
      const prefixes = ['a', 'a1', '\uffee', '\u{1f600}', 'é']
      for (const prefix of prefixes) await addToEach(app, prefix, 2)
      await hosts[0]!.close()
      await cluster.host({ name: 'test', modules, limits })
      await addToEach(app, '\u{10ffff}', newIds)
      for (const prefix of prefixes) expect(await addToEach(app, prefix, 2)).toEqual([2, 2])
    }),
  )

  it('if another host wrote them while the shard was away', () =>
    scenario({ modules, limits }, async ({ app, cluster, hosts }) => {
      await addToEach(app, 'first-', 5)
      hosts[0]!.pause()
      const other = await cluster.host({ name: 'test', modules, limits })
      await addToEach(app, 'meanwhile-', 5)
      other.crash()
      hosts[0]!.resume()
      expect(await addToEach(app, 'meanwhile-', 5)).toEqual(Array(5).fill(2))
    }))

  it.each(['UNAVAILABLE', 'DATA_LOSS'] as const)('if the scan of the ids fails midway with %s', (code) =>
    scenario({ modules, limits }, async ({ app, cluster, hosts }) => {
      await addToEach(app, 'old-', 20)
      await hosts[0]!.close()
      const { db } = await cluster.host({ name: 'test', modules, limits })
      const scan = db.scan.bind(db)
      let pages = 0
      vi.spyOn(db, 'scan').mockImplementation((options) => {
        if (!options?.keysOnly || options.limit !== limits.idScanRows) return scan(options)
        pages++
        if (pages === 3) throw new HoldfastError(code, 'injected')
        return scan(options)
      })
      await addToEach(app, 'z-', 40)
      expect(pages).toBeGreaterThanOrEqual(3)
      expect(await addToEach(app, 'old-', 20)).toEqual(Array(20).fill(2))
    }),
  )

  it('if they were written, and their entity evicted, while a page of the scan was on its way', () =>
    scenario({ modules, limits }, async ({ app, cluster, hosts }) => {
      const { db } = hosts[0]!
      const scan = db.scan.bind(db)
      async function* delayed(options: Parameters<typeof scan>[0]) {
        const rows = await take(limits.idScanRows, scan(options))
        await cluster.clock.sleep(20_000)
        yield* rows
      }
      vi.spyOn(db, 'scan').mockImplementation((options) =>
        options?.keysOnly && options.limit === limits.idScanRows ? (delayed(options) as never) : scan(options),
      )
      await addToEach(app, '', 10)
      await cluster.clock.sleep(21_000)
      expect(await addToEach(app, '', 10)).toEqual(Array(10).fill(2))
    }))

  it('if its only row is a suspension', () =>
    scenario({ modules }, async ({ app, cluster }) => {
      await suspend(cluster, List, 'blocked')
      await addToEach(app, '', 20)
      expect(await errorOf(app.entity(List, 'blocked').add(1))).toMatch(/^SUSPENDED/)
    }))
})

describe('a Bloom filter with 50,000 items', () => {
  const filter = new BloomFilter()
  const items = upTo(50_000).map((number) => `order-${number}`)
  for (const item of items) filter.add(item)

  it('has all of them', () => expect(items.every((item) => filter.mayHave(item))).toBe(true))

  it('has under 2 % false positives', () =>
    expect(items.filter((item) => filter.mayHave(`other-${item}`)).length).toBeLessThan(1_000))

  it('takes at most four bytes per item', () => expect(filter.bytes).toBeLessThanOrEqual(200_000))
})
