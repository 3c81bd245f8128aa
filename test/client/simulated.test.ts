import { getEventListeners } from 'node:events'
import { expect, it, vi } from 'vitest'
import { entity } from '../../src/app/index.js'
import type { BatchOperation } from '../../src/client/index.js'
import { simulate } from '../../src/testing/index.js'

const Counter = entity(
  'counter',
  { initialState: () => ({ n: 0 }), events: {} },
  { commands: {}, views: { value: ({ n }) => n } },
)

async function consume(items: AsyncIterable<unknown>): Promise<void> {
  for await (const item of items) void item
}

it('50 calls, scans and watches share one abort listener, and the signal ends them all', async () => {
  const cluster = simulate({ seed: 1 })
  const { db, clock } = cluster
  const abort = new AbortController()
  const { signal } = abort
  const fifty = (call: () => Promise<unknown>) => Promise.allSettled(Array.from({ length: 50 }, call))
  await cluster.run(async () => {
    await cluster.host({ name: 'test', entities: [Counter] })
    const counter = (await cluster.app({ name: 'test' })).entity(Counter, 'a')
    const entityWatches = fifty(() => consume(counter.watch('value', { signal })))
    const watches = fifty(() => consume(db.watch({ signal })))
    await clock.sleep(2_000)
    const calls = [watches, fifty(() => db.put('a', 1, { signal })), fifty(() => consume(db.scan({ signal })))]
    expect(getEventListeners(signal, 'abort')).toHaveLength(1)
    abort.abort()
    expect((await Promise.all(calls)).flat()).toMatchObject(Array(150).fill({ reason: { code: 'CANCELLED' } }))
    expect(await entityWatches).toEqual(Array(50).fill({ status: 'fulfilled' }))
  })
})

it('puts and deletes in a batch take conditions, and one that fails prevents every write', async () => {
  const cluster = simulate({ seed: 1 })
  const { db } = cluster
  await cluster.run(async () => {
    const { version } = await db.batch(['a', 'b'].map((put) => ({ put, value: 1, ifAbsent: true })))
    const failing: BatchOperation[] = [
      { put: 'a', value: 2, ifAbsent: true },
      { put: 'a', value: 2, ifVersion: version + 1 },
      { put: 'a', value: 2, ifValue: 9 },
      { delete: 'a', ifVersion: version + 1 },
      { delete: 'a', ifValue: 1, codec: 'json' },
    ]
    for (const operation of failing) {
      await expect(db.batch([{ put: 'c', value: 1 }, operation])).rejects.toMatchObject({
        failed: [{ key: 'a', version }],
      })
    }
    await db.batch([
      { put: 'a', value: 3, ifVersion: version },
      { delete: 'b', ifValue: 1 },
    ])
    expect(await db.getMany(['a', 'b', 'c'])).toEqual([3, undefined, undefined])
  })
})

it('duration options accept strings', async () => {
  const cluster = simulate({ seed: 1 })
  const { db, clock } = cluster
  const secondsOf = async (action: Promise<unknown>) => {
    const startMs = clock.nowMs()
    await action
    return Math.round((clock.nowMs() - startMs) / 1_000)
  }
  await cluster.run(async () => {
    await db.cluster.configure({ deadAfter: '2m' }, { timeout: '1m' })
    expect((await db.cluster.placement()).settings.deadAfterMs).toBe(120_000)
    await db.cluster.transferLeader({ range: 2, to: 1 }, { timeout: '1m' })
    expect((await db.cluster.status({ timeout: '1m' })).nodes.filter(({ up }) => up)).toHaveLength(3)
    const batches = db.watch({ batch: { linger: '3s' }, timeout: '1m' })[Symbol.asyncIterator]()
    await batches.next()
    await db.put('a', 1)
    expect(await secondsOf(batches.next())).toBe(3)
    await batches.return?.()
    expect(await db.get('a', { consistency: 'stale', maxStaleness: '1s' })).toBe(1)
    for (const node of cluster.nodes) cluster.crash(node)
    expect(await secondsOf(db.get('a', { timeout: '7s' }).catch(() => {}))).toBe(7)
  })
})

it('a simulated cluster sends the log of its nodes to the logger', async () => {
  const log = vi.fn()
  const cluster = simulate({ seed: 1, logger: { debug: log, info: log, warn: log, error: log } })
  await cluster.run(() => cluster.db.put('a', 1))
  expect(log).toHaveBeenCalled()
})
