// Tests the checkpointer without a graph, in the cases that LangGraph's own suite leaves out.
import { type CheckpointTuple, emptyCheckpoint, INTERRUPT } from '@langchain/langgraph-checkpoint'
import { describe, expect, it, vi } from 'vitest'
import { newestFirst } from '../../src/adapters/langgraph/history.js'
import { HoldfastSaver } from '../../src/adapters/langgraph/index.js'
import { noise, ODD_NAMES, simulated } from './fixtures.js'

type Config = CheckpointTuple['config']

const THREAD = { configurable: { thread_id: 'chat' } }

/** Stores a checkpoint without a graph. All its channels have version 1, and `changed` lists the new ones. */
function put(saver: HoldfastSaver, parent: Config, id: string, { values = {}, changed = true, metadata = {} } = {}) {
  const versions = Object.fromEntries(Object.keys(values).map((name) => [name, 1]))
  const checkpoint = { ...emptyCheckpoint(), id, channel_values: values, channel_versions: versions }
  return saver.put(parent, checkpoint, { source: 'loop', step: 0, parents: {}, ...metadata }, changed ? versions : {})
}

const idsOf = async (tuples: AsyncIterable<CheckpointTuple>) =>
  (await Array.fromAsync(tuples)).map((it) => it.checkpoint.id)

describe('HoldfastSaver', () => {
  it(
    'neither serializes nor stores a channel that has not changed',
    simulated(async ({ db }) => {
      const saver = new HoldfastSaver(db)
      const values = { image: noise(300_000) }
      const parent = await put(saver, THREAD, '1', { values })
      const serialize = vi.spyOn(saver.serde, 'dumpsTyped')
      const child = await put(saver, parent, '2', { values, changed: false })
      expect(serialize.mock.calls.some(([value]) => value === values.image)).toBe(false)
      expect((await saver.get(child))!.channel_values).toEqual(values)
    }),
  )

  it(
    'keeps the pending writes of one task that two clients make at once, before their checkpoint exists',
    simulated(async (cluster) => {
      const [first, second] = [new HoldfastSaver(cluster.db), new HoldfastSaver(cluster.client())]
      const config = { configurable: { ...THREAD.configurable, checkpoint_id: '1' } }
      await Promise.all([first.putWrites(config, [['log', 1]], 'a'), second.putWrites(config, [[INTERRUPT, 2]], 'a')])
      await put(first, THREAD, '1')
      expect((await first.getTuple(THREAD))!.pendingWrites).toEqual([
        ['a', INTERRUPT, 2],
        ['a', 'log', 1],
      ])
    }),
  )

  it(
    'keeps the first regular write and the last interrupt of calls that were not awaited',
    simulated(async ({ db }) => {
      const saver = new HoldfastSaver(db)
      const config = await put(saver, THREAD, '1')
      const write = (value: unknown) =>
        saver.putWrites(
          config,
          [
            ['log', value],
            [INTERRUPT, value],
          ],
          'a',
        )
      await Promise.all([1, noise(100_000), 3].map(write))
      expect((await saver.getTuple(config))!.pendingWrites!.map(([, , value]) => value)).toEqual([3, 1])
    }),
  )

  it(
    'orders pending writes by the path of their task, and then by position',
    simulated(async ({ db }) => {
      const saver = new HoldfastSaver(db)
      const config = await put(saver, THREAD, '1')
      const numbers = Array.from({ length: 3_000 }, (_, index) => index)
      await saver.putWrites(config, [['log', 'last']], 'a', 'path 2')
      await saver.putWrites(
        config,
        numbers.map((number) => ['log', number]),
        'b',
        'path 1',
      )
      expect((await saver.getTuple(config))!.pendingWrites!.map(([, , value]) => value)).toEqual([...numbers, 'last'])
    }),
  )

  it(
    'lists the checkpoints of several threads and namespaces newest first',
    simulated(async ({ db }) => {
      const saver = new HoldfastSaver(db)
      const places = [
        ['b', ''],
        ['a', 'child'],
        ['a', ''],
        ['b', 'child'],
        ['a', 'child'],
      ]
      for (const [index, [thread_id, checkpoint_ns]] of places.entries())
        await put(saver, { configurable: { thread_id, checkpoint_ns } }, `${index}`)
      expect(await idsOf(saver.list({}))).toEqual(['4', '3', '2', '1', '0'])
      expect(await idsOf(saver.list({ configurable: { thread_id: 'a' } }))).toEqual(['4', '2', '1'])
    }),
  )

  it(
    'sorts more keys than it holds in memory, even if threads share their checkpoint ids',
    simulated(async ({ db }) => {
      const keys = [...'97531'].flatMap((id) => [...'abc'].map((thread) => ['keys', thread, '', id]))
      await db.batch(keys.map((key) => ({ put: key, value: 0 })))
      expect(await Array.fromAsync(newestFirst(db, ['keys'], () => true, 2))).toEqual(keys)
    }),
  )

  it.each([
    [{ user: 'ann' }, ['39', '37']],
    [{ user: 'bob', tags: ['old'] }, ['2', '0']],
    [{ origin: { number: 5 } }, ['5']],
    [{ user: null }, []],
  ])(
    'applies the limit after the filter %j',
    simulated(async ({ db }, filter: object, ids: string[]) => {
      const saver = new HoldfastSaver(db)
      for (let number = 0; number < 40; number++) {
        const tags = ['chat', number < 4 ? 'old' : 'new']
        const metadata = { user: number % 2 === 1 ? 'ann' : 'bob', tags, origin: { number, host: 'web' } }
        await put(saver, THREAD, `${number}`.padStart(2), { metadata })
      }
      const config = { configurable: { ...THREAD.configurable, checkpoint_ns: '' } }
      expect((await idsOf(saver.list(config, { filter, limit: 2 }))).map((id) => id.trim())).toEqual(ids)
    }),
  )

  it.each<[string, string | number]>([...ODD_NAMES, ['a number', 7]])(
    'deletes a thread whose id has %s, and none whose id begins like it',
    simulated(async ({ db }, _: string, id: string | number) => {
      const saver = new HoldfastSaver(db)
      for (const thread_id of [id, `${id}:2`]) {
        const config = await put(saver, { configurable: { thread_id, checkpoint_ns: `${id}` } }, '1')
        await saver.putWrites(config, [['log', 1]], `${id}`)
      }
      await saver.deleteThread(`${id}`)
      expect(await Array.fromAsync(saver.list({ configurable: { checkpoint_ns: `${id}` } }))).toMatchObject([
        { config: { configurable: { thread_id: `${id}:2` } }, pendingWrites: [[`${id}`, 'log', 1]] },
      ])
    }),
  )

  it.each([[null], [''], [{ user: 7 }]])(
    'rejects the thread id %j',
    simulated(async ({ db }, thread_id: unknown) => {
      await expect(new HoldfastSaver(db).getTuple({ configurable: { thread_id } })).rejects.toThrow('thread_id is')
    }),
  )

  it(
    'leaves no row of a deleted thread that needs several transactions',
    simulated(async ({ db }) => {
      const saver = new HoldfastSaver(db)
      const config = await put(saver, THREAD, '1', { values: { image: noise(300_000) } })
      await Promise.all(Array.from({ length: 450 }, (_, task) => saver.putWrites(config, [['log', 1]], `${task}`)))
      await saver.deleteThread('chat')
      expect(await db.count({ prefix: ['langgraph'] })).toBe(0)
    }),
  )

  it.each([1, 2, 3, 4])(
    'stores a whole checkpoint of 4.4 MB if its thread is deleted before batch %d',
    simulated(async (cluster, batch: number) => {
      const saver = new HoldfastSaver(cluster.db)
      const old = noise(50_000)
      const parent = await put(saver, THREAD, '1', { values: { old } })
      const send = cluster.db.batch.bind(cluster.db)
      const spy = vi.spyOn(cluster.db, 'batch').mockImplementation(async (...args) => {
        if (spy.mock.calls.length === batch) await new HoldfastSaver(cluster.client()).deleteThread('chat')
        return send(...args)
      })
      const values = { old, video: noise(3_300_000) }
      await put(saver, parent, '2', { values })
      spy.mockRestore()
      expect(await idsOf(saver.list(THREAD))).toEqual(['2'])
      expect((await saver.get(THREAD))!.channel_values).toEqual(values)
      expect(await cluster.db.count({ prefix: ['langgraph', 'uploads'] })).toBe(0)
    }),
  )

  it.each([
    ['pending writes', 'small'],
    ['chunks', noise(5_000)],
  ])(
    'returns no checkpoint if its thread is deleted before its %s are read',
    simulated(async ({ db }, _: string, document: string) => {
      const saver = new HoldfastSaver(db)
      const config = await put(saver, THREAD, '1', { values: { document } })
      await saver.putWrites(config, [['log', 1]], 'a')
      const getEntry = db.getEntry.bind(db)
      vi.spyOn(db, 'getEntry').mockImplementationOnce(async (key) => {
        const entry = await getEntry(key)
        await saver.deleteThread('chat')
        return entry
      })
      expect(await saver.getTuple(config)).toBeUndefined()
    }),
  )

  it(
    'reports a checkpoint whose chunks someone has deleted',
    simulated(async ({ db }) => {
      const saver = new HoldfastSaver(db)
      await put(saver, THREAD, '1', { values: { document: noise(5_000) } })
      await db.deleteRange({ prefix: ['langgraph', 'chunks'] })
      await expect(saver.getTuple(THREAD)).rejects.toMatchObject({ code: 'DATA_LOSS' })
    }),
  )
})
