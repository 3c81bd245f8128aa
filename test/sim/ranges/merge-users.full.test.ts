import { afterEach, expect, it, vi } from 'vitest'
import { consumer } from '../../../src/app/index.js'
import { table } from '../../../src/client/tables/index.js'
import { RequestHandler } from '../../../src/store/replicas/requests/request-handler.js'
import { simulate } from '../../../src/testing/index.js'
import { List, upTo } from '../../app/runtime/entities/fixtures.js'
import { ManyWatches } from '../client/many-watches.js'
import { startCluster } from '../recovery/backup-fixture.js'
import { MergeFixture, MergeNetwork, RETENTION_MS } from './merge-fixture.js'

const BOUNDARIES = ['l', 'o', 'r', 'u']

afterEach(() => {
  vi.restoreAllMocks()
})

it.each([1, 2, 3])('parked watches get each change once through merges and splits (seed %i)', async (seed) => {
  const fixture = await MergeFixture.start({ seed, limits: { historyRetentionMs: 3 * RETENTION_MS } })
  const { cluster, db } = fixture
  const watches = new ManyWatches(cluster)
  const spans = BOUNDARIES.flatMap((start) => ['m', 'p', 's', 'z'].map((end) => ({ start, end })))
  const followers = spans.filter(({ start, end }) => start < end).map((span) => ({ span, of: watches.follow(span) }))
  await cluster.runFor(2_000)
  const written: string[] = []
  for (const round of upTo(3)) {
    await cluster.run(async () => {
      await db.put('!', 'stays')
      // The first batch meets the merged range of the round before, and the second one its former boundaries.
      await db.batch(BOUNDARIES.map((put) => ({ put, value: round })))
      for (const key of BOUNDARIES.slice(round === 1 ? 0 : 1)) await db.cluster.split(key)
      await db.batch(BOUNDARIES.map((key) => ({ delete: key })))
    })
    written.push(...BOUNDARIES.flatMap((key) => [`${key}=${round}`, `${key}=`]))
    await fixture.waitFor(() => fixture.ranges === 2, 60_000)
    await cluster.runFor(round * 700)
  }
  await cluster.runFor(2_000)
  for (const { span, of } of followers) {
    expect(of.error).toBeNull()
    const byKey = of.changes.toSorted((a, b) => a[0]!.localeCompare(b[0]!))
    const expected = written.filter((change) => span.start <= change && change < span.end)
    expect(byKey).toEqual(expected.sort((a, b) => a[0]!.localeCompare(b[0]!)))
  }
})

it('incremental and continuous backups restore across a merge, and a split at the former boundary', async () => {
  const { cluster, db, put, snapshot, follow, kinds, check } = await startCluster({
    limits: { historyRetentionMs: 3 * RETENTION_MS, readPinMs: 600 },
  })
  const countRanges = async () => (await cluster.run(() => db.cluster.status())).ranges.length
  await put(1, '!')
  for (const key of BOUNDARIES) await cluster.run(() => db.cluster.split(key))
  await put(1, 'm', ...BOUNDARIES)
  await snapshot()
  await cluster.run(() => db.deleteRange({ start: 'l', end: 'z' }))
  for (let round = 0; round < 60 && (await countRanges()) > 3; round++) {
    await follow()
    await cluster.runFor(1_000)
  }
  expect(await countRanges()).toBe(3)
  await put(2, 'o', 'u')
  await follow()
  expect(new Set((await kinds()).slice(1))).toEqual(new Set(['changes']))
  await snapshot()
  await cluster.run(() => db.cluster.split('r'))
  await put(3, 'l', 'r')
  await follow()
  await snapshot()
  await check()
})

it('the tokens of a lock keep rising across a merge', async () => {
  const fixture = await MergeFixture.start()
  const { cluster, db } = fixture
  const lockAndRelease = () => cluster.run(() => db.lock('o').then((lock) => lock.release().then(() => lock.token)))
  await fixture.drain(BOUNDARIES)
  const before = await lockAndRelease()
  await fixture.expectSettled(2)
  expect(await lockAndRelease()).toBeGreaterThan(before)
})

it('entities, their timers and a bucket work while the empty ranges among their rows merge', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  const { db } = cluster
  const countRanges = async () => (await db.cluster.status()).ranges.length
  const run = async () => {
    await cluster.host({ name: 'test', modules: [List] })
    const list = (await cluster.app({ name: 'test' })).entity(List, 'a')
    const bucket = db.bucket(['b'])
    const unusedShards = [100, 101, 102].map((shard) => [['$app', 'test', 'list', shard]])
    for (const key of [...unusedShards, [['$app', 'test', 'list', 103]], ['b'], ['b', 'm'], ['c']])
      await db.cluster.split(key)
    for (const key of [...unusedShards, ['b', 'm'], ['c']]) await db.put(key, 1).then(() => db.delete(key))
    await list.add('before')
    await list.ring('bell', 700_000)
    const before = await countRanges()
    await cluster.clock.sleep(720_000)
    expect(await countRanges()).toBeLessThanOrEqual(before - 3)
    expect(await list.add('after')).toBe(3)
    await bucket.put('k', 'x'.repeat(1_200_000))
    expect(await bucket.get('k')).toHaveLength(1_200_000)
  }
  await cluster.run(run, { timeout: '1h' })
  await cluster.verify()
})

it('a consumer gets each commit once if it runs through merges, and if it is down during them', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  const { db } = cluster
  const countRanges = async () => (await db.cluster.status()).ranges.length
  const seen = { running: [] as unknown[], stopped: [] as unknown[] }
  const copyTo = (name: keyof typeof seen) =>
    consumer(name, { source: List, partitions: 2, from: 'earliest' }, (batch) => {
      for (const { events } of batch) seen[name].push(events[0]![1])
    })
  const run = async () => {
    // There are two empty ranges behind each of the first shards.
    const empty = [0, 1, 2].flatMap((shard) => [0.3, 0.6].map((part) => [['$app', 'test', 'list', shard + part]]))
    for (const key of [...empty, ...[1, 2, 3].map((shard) => [['$app', 'test', 'list', shard]])])
      await db.cluster.split(key)
    for (const key of empty) await db.put(key, 1).then(() => db.delete(key))
    await cluster.host({ name: 'test', modules: [List, copyTo('running')] })
    const stopped = await cluster.host({ name: 'test', modules: [copyTo('stopped')] })
    const app = await cluster.app({ name: 'test' })
    const addAll = (prefix: string) => Promise.all(upTo(30).map((n) => app.entity(List, `${n}`).add(`${prefix}${n}`)))
    await addAll('a')
    await cluster.clock.sleep(2_000)
    stopped.crash()
    const before = await countRanges()
    await cluster.clock.sleep(720_000)
    expect(await countRanges()).toBeLessThanOrEqual(before - 3)
    await addAll('c')
    await stopped.restart()
    await cluster.clock.sleep(15_000)
    const expected = upTo(30)
      .flatMap((n) => [`a${n}`, `c${n}`])
      .sort()
    expect([seen.running.sort(), seen.stopped.sort()]).toEqual([expected, expected])
  }
  await cluster.run(run, { timeout: '1h' })
  await cluster.verify()
})

it('an index is complete if its backfill meets a merge, and a row is inserted into the merged range', async () => {
  type Item = { id: number; tag: string }
  const plain = table<Item>()('items', { key: ['id'] })
  const indexed = table<Item>()('items', { key: ['id'], indexes: { byTag: { on: ['tag'] } } })
  const network = new MergeNetwork(({ type }) => type === 'retireAnswer')
  const fixture = await MergeFixture.start()
  const { cluster, db } = fixture
  await cluster.run(async () => {
    await plain.migrate(db)
    for (const id of upTo(12)) await plain.in(db).insert({ id, tag: 'x' })
    const { entries } = await db.scanPage({ prefix: ['$table', 'items'] })
    const rows = entries.filter(({ value }) => (value as Item).tag === 'x')
    for (const { key } of rows.slice(3, 9)) await db.cluster.split(key)
    for (const id of [4, 5, 6, 7, 8]) await plain.in(db).delete([id])
  }, 60_000)
  await fixture.waitFor(() => network.has('retireAnswer'))
  const sealed = network.held[0]!.message.range
  const requests = vi.spyOn(RequestHandler.prototype, 'handle')
  const migrated = indexed.migrate(db)
  await fixture.waitFor(
    () => requests.mock.calls.some(([each]) => each.kind === 'scan' && each.range === sealed),
    60_000,
  )
  const before = fixture.ranges
  const inserted = indexed.in(cluster.client()).insert({ id: 6, tag: 'x' })
  await cluster.runFor(300)
  network.heal()
  await cluster.run(() => Promise.all([migrated, inserted]), 60_000)
  expect(fixture.ranges).toBeLessThan(before)
  const ids: number[] = []
  await cluster.run(async () => {
    for await (const { id } of indexed.in(db).index.byTag.scan()) ids.push(id)
  })
  expect([ids, cluster.violations]).toEqual([[1, 2, 3, 6, 9, 10, 11, 12], []])
})
