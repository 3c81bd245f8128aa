import { expect, it } from 'vitest'
import { KeyvHoldfast } from '../../src/adapters/keyv.js'
import { HoldfastSaver } from '../../src/adapters/langgraph/index.js'
import type { Holdfast } from '../../src/client/index.js'
import { noise, simulated } from './fixtures.js'

const LARGE = noise(300_000)
const CHECKPOINT = { configurable: { thread_id: 'chat', checkpoint_id: '1' } }

/** Returns a call that waits for the earlier ones, because they use the same key. */
type Open = (db: Holdfast) => () => Promise<unknown>

const setLarge: Open = (db) => {
  const store = new KeyvHoldfast(db)
  return () => store.set('key', LARGE)
}

const putWrites: Open = (db) => {
  const saver = new HoldfastSaver(db)
  return () => saver.putWrites(CHECKPOINT, [['log', 1]], 'task')
}

it.each([
  ['Keyv', setLarge],
  ['LangGraph', putWrites],
])(
  'queued calls of %s fail within one timeout while the cluster is down, and work again afterwards',
  simulated(async (cluster, _: string, open: Open) => {
    const call = open(cluster.db)
    for (const node of [1, 2, 3]) cluster.crash(node)
    const start = cluster.clock.nowMs()
    const outcomes = await Promise.allSettled([call(), call(), call()])
    expect(cluster.clock.nowMs() - start).toBeLessThan(6_000)
    expect(outcomes.slice(1)).toMatchObject(
      Array(2).fill({ reason: { code: 'UNAVAILABLE', mayHaveBeenApplied: false } }),
    )

    for (const node of [1, 2, 3]) cluster.restart(node)
    await cluster.clock.sleep('5s')
    expect(await Promise.allSettled([call(), call()])).toMatchObject(Array(2).fill({ status: 'fulfilled' }))
  }),
)

it(
  'a queued call is sent although the one before it was invalid',
  simulated(async ({ db }) => {
    const store = new KeyvHoldfast(db)
    const outcomes = await Promise.allSettled([store.set('key', () => {}), store.set('key', 'valid')])
    expect([outcomes[0].status, await store.get('key')]).toEqual(['rejected', 'valid'])
  }),
)
