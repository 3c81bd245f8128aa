import { describe, expect, it, vi } from 'vitest'
import { type ConsumerContext, type ConsumerOptions, consumer } from '../../../../src/app/index.js'
import type { ConsumerDefinition } from '../../../../src/app/model/consumer/consumer.js'
import { writeOrigins } from '../../../../src/app/runtime/storage/consumers/source.js'
import { simulate } from '../../../../src/testing/index.js'
import { errorOf, List, listEntity, scenario, take, upTo } from '../entities/fixtures.js'

/** Defines a consumer of `List` entities that records the items of each successful batch. */
function recordingConsumer(
  options: Partial<ConsumerOptions<unknown>> = {},
  each: (item: unknown, ctx: ConsumerContext) => unknown = () => {},
) {
  const batches: unknown[][] = []
  const notes = consumer(
    'notes',
    { partitions: 1, ...options, source: (options.source ?? List) as typeof List },
    async (batch, ctx) => {
      const items = batch.map(({ events }) => events[0]![1])
      for (const item of items) await each(item, ctx)
      batches.push(items)
    },
  )
  return { notes, batches }
}

describe('a consumer', () => {
  it.each([
    ['earliest', [1, 2, 3]],
    ['now', [2, 3]],
  ] as const)('starts from %s, resumes after a crash, and reports its lag', (from, items) =>
    scenario({}, async ({ app, cluster }) => {
      const { notes, batches } = recordingConsumer({ from, partitions: 3 })
      const list = app.entity(List, 'a')
      await list.add(1)
      const host = await cluster.host({ name: 'test', modules: [notes] })
      await list.add(2)
      await cluster.clock.sleep(1_000)
      host.crash()
      await Promise.all([list.add(3), errorOf(list.reject(0))])
      expect(await app.consumer(notes).status()).toEqual({
        source: 'list',
        partitions: 3,
        lag: 1,
        deadLetters: [],
        missed: 0,
        isStopped: false,
        retentionHoldMs: 7 * 86_400_000,
      })
      await host.restart()
      await cluster.clock.sleep(1_000)
      expect([batches.flat(), (await app.consumer(notes).status()).lag]).toEqual([items, 0])
    }),
  )

  it('handles a batch again if its host crashes before the rows are stored', () => {
    const { notes, batches } = recordingConsumer({}, (item, ctx) => ctx.put(['noted'], item))
    return scenario({}, async ({ app, cluster }) => {
      const host = await cluster.host({ name: 'test', modules: [notes] })
      const batch = host.db.batch.bind(host.db)
      vi.spyOn(host.db, 'batch').mockImplementation((operations, options) => {
        const hasRow = operations.some((operation) => 'put' in operation && String(operation.put).includes('noted'))
        return hasRow ? new Promise(() => {}) : batch(operations, options)
      })
      await app.entity(List, 'a').add(1)
      await cluster.clock.sleep(1_000)
      await host.restart()
      await cluster.clock.sleep(5_000)
      expect(batches).toEqual([[1], [1]])
      expect(await take(2, app.consumer(notes).rows())).toMatchObject([{ value: 1 }])
    })
  })

  it('limits batches by count, bytes and linger time', () => {
    const { notes, batches } = recordingConsumer({ batch: { maxSize: 4, maxBytes: 5_000, linger: 2_000 } })
    return scenario({ modules: [List, notes] }, async ({ app, cluster }) => {
      const sizesAfter = async (ms: number, items: unknown[]) => {
        await Promise.all([cluster.clock.sleep(ms), ...items.map((item) => app.entity(List, 'a').add(item))])
        return batches.splice(0).map(({ length }) => length)
      }
      await cluster.clock.sleep(1_000)
      expect(await sizesAfter(1_000, upTo(9))).toEqual([4, 4])
      expect(await sizesAfter(1_500, [10])).toEqual([2])
      expect(await sizesAfter(2_500, Array(3).fill('x'.repeat(1_000)))).toEqual([2, 1])
    })
  })

  it('dead-letters a failing commit and its successors, continues with other entities, and can be repaired', () => {
    const bad = new Set<unknown>(['a2', 'a3'])
    const { notes, batches } = recordingConsumer({ maxAttempts: 1, timeout: '100ms' }, (item, ctx) => {
      ctx.put([item as string], true)
      if (bad.has(item)) return item === 'a2' ? Promise.reject(new Error('no')) : new Promise(() => {})
      return undefined
    })
    return scenario({ modules: [List, notes] }, async ({ app, cluster }) => {
      const handle = app.consumer(notes)
      const deadLetters = () => cluster.clock.sleep(800).then(async () => (await handle.status()).deadLetters)
      await Promise.all(['a1', 'a2', 'a3', 'a4', 'b1'].map((item) => app.entity(List, item[0]!).add(item)))
      expect(await deadLetters()).toEqual([{ id: 'a', revision: 2, commits: 3, error: 'Error: no' }])
      expect(batches.splice(0).flat().sort()).toEqual(['a1', 'b1'])
      expect(await errorOf(handle.skip('b', 1))).toMatch(/^NOT_FOUND/)
      expect(await errorOf(handle.skip('a', 1))).toMatch(/first dead letter of a is revision 2, not 1/)
      await handle.skip('a', 2)
      expect(await deadLetters()).toEqual([
        { id: 'a', revision: 3, commits: 2, error: 'the handler timed out after 100 ms' },
      ])
      bad.clear()
      await cluster.clock.sleep(5_000)
      expect([await deadLetters(), batches.flat()]).toEqual([[], ['a3', 'a4']])
      expect((await take(9, handle.rows())).flatMap(({ key }) => key)).toEqual(['a1', 'a3', 'a4', 'b1'])
    })
  })

  it('bisects a batch that writes more rows than fit into one commit', () => {
    const { notes } = recordingConsumer({}, (count, ctx) =>
      upTo(count as number).map((n) => ctx.put([count as number, n], n)),
    )
    return scenario({ modules: [List, notes] }, async ({ app, cluster }) => {
      await Promise.all([500, 501, 901].map((count) => app.entity(List, 'a').add(count)))
      await cluster.clock.sleep(2_000)
      expect(await take(9_999, app.consumer(notes).rows())).toHaveLength(1_001)
      expect((await app.consumer(notes).status()).deadLetters).toMatchObject([
        { error: expect.stringContaining('rows; expected at most 900') },
      ])
    })
  })

  it.each<[string, (ctx: ConsumerContext, n: number) => void]>([
    ['messages', (ctx, n) => ctx.send(List, 'b').add(n)],
    ['rows', (ctx, n) => ctx.put([n], n)],
  ])('fails a handler as soon as it has too many %s, even if it catches the error', (what, produce) => {
    const refusedAt: number[] = []
    const { notes } = recordingConsumer({}, (_, ctx) => {
      let n = 0
      try {
        for (; n < 20_000; n++) produce(ctx, n)
      } catch (error) {
        expect(error).toMatchObject({ code: 'TOO_LARGE' })
        refusedAt.push(n)
      }
    })
    return scenario({ modules: [List, notes] }, async ({ app, cluster }) => {
      await Promise.all([app.entity(List, 'a').add(1), cluster.clock.sleep(500)])
      expect(refusedAt[0]).toBeLessThan(2_000)
      const { deadLetters } = await app.consumer(notes).status()
      expect(deadLetters).toMatchObject([{ error: expect.stringContaining(`${what}; expected at most`) }])
      expect(await take(1, app.consumer(notes).rows())).toEqual([])
    })
  })

  it('keeps consuming while retries of dead letters hang', () => {
    let mustHang = false
    const { notes, batches } = recordingConsumer({ maxAttempts: 1, timeout: '2s' }, (item) => {
      return item === 'bad' && (mustHang ? new Promise(() => {}) : Promise.reject(new Error('no')))
    })
    return scenario({ modules: [List, notes] }, async ({ app, cluster }) => {
      await Promise.all(upTo(5).map((n) => app.entity(List, `${n}`).add('bad')))
      await cluster.clock.sleep(800)
      const { id } = (await app.consumer(notes).status()).deadLetters[4]!
      mustHang = true
      await app.consumer(notes).skip(id, 1)
      await Promise.all([app.entity(List, 'a').add('good'), cluster.clock.sleep(3_000)])
      expect([batches, (await app.consumer(notes).status()).deadLetters.length]).toEqual([[['good']], 4])
    })
  })

  it('resumes in the middle of a store batch after its watch cursor has expired', async () => {
    let isStuck = true
    const { notes, batches } = recordingConsumer(
      { batch: { maxSize: 1 } },
      (item) => isStuck && item === 3 && new Promise(() => {}),
    )
    const cluster = simulate({ seed: 1, nodes: 1 })
    const run = async () => {
      const host = await cluster.host({ name: 'test', modules: [List, notes] })
      const add = (...items: number[]) => Promise.all(items.map((item) => app.entity(List, 'a').add(item)))
      let app = await cluster.app({ name: 'test' })
      await cluster.clock.sleep(1_000)
      await add(1, 2, 3, 4)
      await Promise.all([add(5), cluster.clock.sleep(1_000)])
      host.crash()
      await app.close()
      await cluster.clock.sleep(900_000)
      isStuck = false
      await host.restart()
      app = await cluster.app({ name: 'test' })
      await Promise.all([add(6), cluster.clock.sleep(3_000)])
      expect(batches.flat()).toEqual(upTo(6))
      expect(await app.consumer(notes).status()).toMatchObject({ lag: 0, missed: 0 })
    }
    await cluster.run(run, { timeout: 1_000_000 })
  })

  it('requires enough partitions for each offset to fit into a row', () => {
    const source = listEntity({ shards: 65_536 })
    expect(() => recordingConsumer({ source })).toThrow(/partitions is 1; expected 16 to 1024/)
    expect(consumer('notes', { source }, () => {})).toMatchObject({ shards: 16 })
  })

  it('ignores the starting offsets of a failed registration with a different partition count', () =>
    scenario({}, async ({ app, cluster }) => {
      const addToAll = (item: string) => Promise.all(upTo(8).map((n) => app.entity(List, `${n}`).add(item)))
      const { notes, batches } = recordingConsumer({ from: 'now' })
      await addToAll('old')
      await writeOrigins(
        cluster.db,
        'test',
        recordingConsumer({ from: 'now', partitions: 4 }).notes as ConsumerDefinition,
      )
      await cluster.host({ name: 'test', modules: [notes] })
      await Promise.all([addToAll('new'), cluster.clock.sleep(1_000)])
      expect(batches.flat()).toEqual(Array(8).fill('new'))
    }))

  it('does not commit after another host has advanced its partition', () => {
    let onCall = (): unknown => Promise.reject(new Error('no'))
    const { notes } = recordingConsumer({ maxAttempts: 1 }, () => onCall())
    return scenario({}, async ({ app, cluster }) => {
      const first = await cluster.host({ name: 'test', modules: [notes], limits: { idleMs: 1, recentCallsMs: 100 } })
      await app.entity(List, 'a').add(1)
      await cluster.clock.sleep(500)
      const finish = await new Promise<() => void>((called) => {
        onCall = () => new Promise<void>(called)
      })
      onCall = () => {}
      await cluster.clock.sleep(500)
      first.pause()
      await cluster.host({ name: 'test', modules: [notes] })
      await cluster.clock.sleep(2_000)
      finish()
      first.resume()
      await cluster.clock.sleep(1_000)
      expect(first.logs.filter((line) => line.startsWith('error'))).toEqual([])
      expect((await app.consumer(notes).status()).deadLetters).toEqual([])
    })
  })

  it('rejects a change of its partition count', () =>
    scenario({ modules: [recordingConsumer().notes] }, async ({ cluster }) => {
      expect(
        await errorOf(cluster.host({ name: 'test', modules: [recordingConsumer({ partitions: 2 }).notes] })),
      ).toMatch(/set partitions: 1/)
    }))
})
