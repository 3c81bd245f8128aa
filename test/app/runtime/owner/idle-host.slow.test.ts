// An idle host remembers when its next work is due, in place of scanning for it. These tests read the store to see what has
// happened, because a request would load the entity, and so make it catch up.
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import { collection, consumer, entity, fn, schedule, workflow } from '../../../../src/app/index.js'
import { type ConsumerOffset, partitionId } from '../../../../src/app/model/consumer/partition.js'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { keys, type RowKey } from '../../../../src/app/model/entity/rows.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { INLINE_INPUT_BYTES_MAX, type ValueKey } from '../../../../src/app/model/workflow/rows/large-values.js'
import { entityRestorerOf } from '../../../../src/app/runtime/host/app.js'
import { ShardOwner } from '../../../../src/app/runtime/host/owner.js'
import {
  type BlockingHandlers,
  recordBlockingHandler,
  recordSuspectedHandler,
} from '../../../../src/app/runtime/owner/blocking-handlers.js'
import { readEarlierTail } from '../../../../src/app/runtime/storage/earlier-tail.js'
import { START_WITHIN_MS } from '../../../../src/app/runtime/storage/values/liveness.js'
import { pendingValue, ValueStorage } from '../../../../src/app/runtime/storage/values/storage.js'
import { ValueWriter } from '../../../../src/app/runtime/storage/values/writer.js'
import { HoldfastClient } from '../../../../src/client/holdfast.js'
import { FORMAT_OF_0_9 } from '../../../../src/common/base/library.js'
import type { SimulatedCluster, SimulatedHost } from '../../../../src/testing/index.js'
import { isFullVolume } from '../../../support/volume.js'
import { type Fixture, listEntity, scenario, setAppFormat } from '../entities/fixtures.js'
import { textOf, valueRows } from '../graphs/large-fixtures.js'

const PERIOD_MS = 3_000
const limits = { timerIndexPeriodMs: PERIOD_MS }
/** A host needs this long to find that a shard is quiet, and to read its first entries. */
const SETTLE_MS = 6 * PERIOD_MS
const DUE_MS = 20 * PERIOD_MS

const shardOf = (type: string) => ({ app: 'test', type, number: 0 })
const commitOf = (type: string, revision: number) => keys.commit({ shard: shardOf(type), id: 'a' }, revision)
const noteOf = (name: string, options: object) =>
  entity(
    name,
    { shards: 1, ...options, initialState: () => ({}), events: { wrote(_, _text: string) {} } },
    // The text is long enough for a snapshot, up to which a log can be trimmed.
    { commands: { write: (ctx) => ctx.emit('wrote', 'x'.repeat(5_000)) } },
  )

const List = listEntity({ shards: 1 })
const Trimmed = noteOf('trimmed', { retention: DUE_MS })
const Expiring = noteOf('expiring', { expireAfter: DUE_MS })
const Rows = collection('rows', { schema: z.object({ id: z.string() }), key: ['id'], ttl: DUE_MS })
const Box = entity(
  'box',
  { shards: 1, initialState: () => ({}), events: {}, collections: [Rows] },
  { commands: { fill: (ctx) => ctx.rows(Rows).put({ id: 'row' }) } },
)
const brief = fn('brief', { shards: 1, retention: DUE_MS }, () => 'done')
const napping = workflow('napping', { shards: 1 }, async (ctx) => {
  await ctx.sleep('nap', DUE_MS)
})
const scheduled = fn('scheduled', { shards: 1 }, () => 'done')
const copier = consumer('copier', { source: List, partitions: 1 }, (batch, ctx) => {
  for (const { id, revision } of batch) ctx.put([id, revision], true)
})

async function countOf({ cluster }: Fixture, prefix: RowKey): Promise<number> {
  return (await Array.fromAsync(cluster.db.scan({ prefix, keysOnly: true }))).length
}
const has = async ({ cluster }: Fixture, key: RowKey) => (await cluster.db.getEntry(key)) !== undefined
const hasCompleted = async (fixture: Fixture, type: string) =>
  (await countOf(fixture, keys.index(shardOf(type), 'status', 'completed'))) > 0
const spyOnScans = ({ db }: SimulatedHost) => vi.spyOn(HoldfastClient.coreOf(db)!, 'scanPage')

/** Each kind of work is due after `DUE_MS`, and may be this late. Retention runs once in each period. */
const WORK: { name: string; lateMs: number; isDone: (fixture: Fixture) => Promise<boolean> }[] = [
  { name: 'a timer', lateMs: 0, isDone: (f) => has(f, commitOf('list', 2)) },
  { name: 'a sleep', lateMs: 0, isDone: (f) => hasCompleted(f, 'napping') },
  { name: 'a schedule', lateMs: 0, isDone: (f) => hasCompleted(f, 'scheduled') },
  { name: 'expireAfter', lateMs: 0, isDone: async (f) => !(await has(f, keys.index(shardOf('expiring'), 'all', 'a'))) },
  { name: "a row's TTL", lateMs: PERIOD_MS, isDone: (f) => has(f, commitOf('box', 2)) },
  { name: 'the retention of a run', lateMs: PERIOD_MS, isDone: async (f) => !(await has(f, commitOf('brief', 1))) },
  {
    name: 'the retention of a log',
    lateMs: DUE_MS / 4 + 2 * PERIOD_MS,
    isDone: async (f) => !(await has(f, commitOf('trimmed', 1))),
  },
]
const STEP_MS = 1_000

describe.each(['has served the calls', 'has started after the calls'])('an idle host that %s', (history) => {
  const doneAfterMs = new Map<string, number>()
  let scans: number

  beforeAll(() => {
    const modules = [List, Trimmed, Expiring, Box, brief, napping, scheduled, copier]
    const minutely = schedule('minutely', { cron: '* * * * *' } as never, scheduled)
    return scenario({ hosts: 0, limits }, async (fixture) => {
      const { app, cluster } = fixture
      // Everything begins just after the start of a minute, so that the schedule is due with the rest.
      await cluster.clock.sleep(DUE_MS - (app.nowMs() % DUE_MS) + 100)
      const startMs = app.nowMs() - (app.nowMs() % DUE_MS)
      const sleepUntil = (afterMs: number) => cluster.clock.sleep(Math.max(1, startMs + afterMs - app.nowMs()))
      const host = await cluster.host({ name: 'test', modules: [...modules, minutely], limits })
      await Promise.all([
        app.entity(List, 'a').ring('bell', DUE_MS),
        app.entity(Trimmed, 'a').write(),
        app.entity(Trimmed, 'a').write(),
        app.entity(Expiring, 'a').write(),
        app.entity(Box, 'a').fill(),
        app.start('brief', null, { id: 'a' }),
        app.start('napping', null, { id: 'a' }),
      ])
      await cluster.clock.sleep(STEP_MS)
      if (history === 'has started after the calls') await host.restart()
      await cluster.clock.sleep(SETTLE_MS)
      const spy = spyOnScans(host)
      await sleepUntil(DUE_MS - 3 * PERIOD_MS)
      scans = spy.mock.calls.length
      for (let afterMs = DUE_MS - STEP_MS; afterMs < 1.5 * DUE_MS; afterMs += STEP_MS) {
        await sleepUntil(afterMs)
        for (const { name, isDone } of WORK) if (await isDone(fixture)) doneAfterMs.getOrInsert(name, afterMs)
      }
    })
  })

  it('makes no scans', () => {
    expect(scans).toBe(0)
  })

  it.each(WORK)('is on time for $name', ({ name, lateMs }) => {
    expect(doneAfterMs.get(name)).toBeGreaterThanOrEqual(DUE_MS)
    expect(doneAfterMs.get(name)).toBeLessThanOrEqual(DUE_MS + lateMs + 2 * STEP_MS)
  })
})

describe('a host that has stopped scanning finds a timer', () => {
  const expectRing = async (fixture: Fixture, { dueAtMs, revision }: { dueAtMs: number; revision: number }) => {
    await fixture.cluster.clock.sleep(dueAtMs - STEP_MS - fixture.app.nowMs())
    expect(await has(fixture, commitOf('list', revision))).toBe(false)
    await fixture.cluster.clock.sleep(2 * STEP_MS)
    expect(await has(fixture, commitOf('list', revision))).toBe(true)
  }

  it.each(['a call', 'another host'])('that %s has set', (writer) =>
    scenario({ modules: [List], limits }, async (fixture) => {
      const { app, cluster, hosts } = fixture
      await app.entity(List, 'a').add('tea')
      if (writer === 'another host') await hosts[0]!.restart()
      await cluster.clock.sleep(SETTLE_MS)
      if (writer === 'another host') hosts[0]!.pause()
      const other = writer === 'another host' ? await cluster.host({ name: 'test', modules: [List], limits }) : null
      await app.entity(List, 'a').ring('bell', DUE_MS)
      const dueAtMs = app.nowMs() + DUE_MS
      await other?.close()
      if (writer === 'another host') hosts[0]!.resume()
      await expectRing(fixture, { dueAtMs, revision: 3 })
    }),
  )

  it('that a restore has brought back', () =>
    scenario({ modules: [List], limits }, async (fixture) => {
      const { app, cluster } = fixture
      await app.entity(List, 'a').ring('bell', DUE_MS)
      const dueAtMs = app.nowMs() + DUE_MS
      const tail = await readEarlierTail(cluster.db, { shard: shardOf('list'), id: 'a' }, 1)
      await app.deleteEntity(List, 'a')
      await cluster.clock.sleep(SETTLE_MS)
      const rules = { overwrite: false, includeErased: false, dueTimers: 'refuse', dryRun: false } as const
      await entityRestorerOf(app)({ type: 'list', id: 'a' }, tail, rules)
      await expectRing(fixture, { dueAtMs, revision: 4 })
    }))
})

/** Gives the only host the time limit of a watchdog, which the simulator lacks, and returns its list of handlers. */
async function addWatchdog({ app }: Fixture): Promise<BlockingHandlers> {
  using serve = vi.spyOn(ShardOwner.prototype, 'serve')
  await app.entity(List, 'watchdog').add('tea')
  const owner = serve.mock.contexts[0] as ShardOwner
  Object.assign(owner.ports.userCode, { timeLimit: <T>(code: () => T) => code() })
  return owner.blockingHandlers
}

const echo = fn('echo', { shards: 2 }, (_, text: string) => text)

it('an idle host with a watchdog, large values and work that is due later makes no scans', () => {
  const hours = isFullVolume ? 3 : 1
  const waiting = workflow('waiting', (ctx) => ctx.sleep('nap', '30d'))
  const yearly = schedule('yearly', { cron: '0 0 1 7 *' } as never, scheduled)
  return scenario({ modules: [List, echo, waiting, scheduled, yearly, copier], timeout: '4h' }, async (fixture) => {
    const { app, cluster, hosts } = fixture
    await addWatchdog(fixture)
    await app.entity(List, 'a').ring('bell', 24 * 3_600_000)
    await app.start(waiting)
    await app.invoke(echo, textOf(2 * INLINE_INPUT_BYTES_MAX))
    await cluster.clock.sleep(START_WITHIN_MS + 5 * 60_000)
    const scans = spyOnScans(hosts[0]!)
    await cluster.clock.sleep(hours * 3_600_000)
    expect(scans.mock.calls.map(([{ start }]) => start)).toEqual([])
    expect(await valueRows(cluster.db)).not.toEqual([])
  })
})

it('an idle consumer makes no commits, and its next owner goes on from its latest cursor', () =>
  scenario({ modules: [List, copier], limits }, async (fixture) => {
    const { app, cluster, hosts } = fixture
    const partition = { shard: shardOf('copier'), id: partitionId(0, 1) }
    await app.entity(List, 'a').add('tea')
    await cluster.clock.sleep(SETTLE_MS)
    const logRows = await countOf(fixture, keys.entity(partition))
    await cluster.clock.sleep(DUE_MS)
    expect(await countOf(fixture, keys.entity(partition))).toBe(logRows)

    const idleCursor = () => cluster.db.get<ConsumerOffset>(keys.index(partition.shard, 'idleCursor', partition.id))
    await hosts[0]!.close()
    const { watchCursor } = (await idleCursor())!
    const writer = await cluster.host({ name: 'test', modules: [List], limits })
    await app.entity(List, 'b').add('milk')
    await writer.close()
    using watch = vi.spyOn(HoldfastClient.prototype, 'watch')
    await cluster.host({ name: 'test', modules: [List, copier], limits })
    await cluster.clock.sleep(SETTLE_MS)
    expect(watch.mock.calls.flatMap(([options]) => options?.from ?? [])).toEqual([watchCursor])
    expect(await countOf(fixture, keys.index(partition.shard, 'rows'))).toBe(2)
  }))

describe('a host that has stopped reading the list of blocking handlers', () => {
  const entry = { handler: 'add', ttlMs: 10_000 }
  const RECORDS: Record<string, (cluster: SimulatedCluster) => Promise<unknown>> = {
    'a stuck handler': ({ db }) => recordBlockingHandler(db, shardOf('list'), entry),
    'a suspected handler': ({ db }) => recordSuspectedHandler(db, shardOf('list'), { ...entry, token: 'token' }),
    async 'an entry of 0.8.0, before the upgrade is finalized'(cluster) {
      await setAppFormat(cluster, FORMAT_OF_0_9 - 1)
      await cluster.db.put(keys.blockingHandlers('test', 'list', 'add'), true, { ttl: entry.ttlMs })
    },
  }

  it.each(Object.entries(RECORDS))('learns of %s, and of its expiry', (_, record) =>
    scenario({}, async (fixture) => {
      const { cluster } = fixture
      const handlers = await addWatchdog(fixture)
      await cluster.clock.sleep(SETTLE_MS)
      await record(cluster)
      await cluster.clock.sleep(appLimits.recentCallsMs + 100)
      expect(handlers.has('list', 'add')).toBe(true)
      await cluster.clock.sleep(entry.ttlMs + appLimits.recentCallsMs)
      expect(handlers.has('list', 'add')).toBe(false)
    }),
  )
})

describe('a host that has stopped sweeping large values deletes', () => {
  const storeUnder = ({ cluster }: Fixture, scope: ValueKey) =>
    new ValueWriter({ db: cluster.db, clock: HoldfastClient.coreOf(cluster.db)!.clock }, 'test').store(
      pendingValue(['echo', ...scope], null, encode('garbage'), 'hash'),
    )
  /** As 0.8.0 does it, without the marker. */
  const putSilently = ({ cluster }: Fixture, scope: ValueKey) =>
    new ValueStorage(cluster.db, 'test').bucketOf('echo').put([...scope, 'hash'], 'garbage')
  const [INPUT, RESULT] = [
    ['a', 'input', 'hash'],
    ['gone', 1, 0],
  ]

  const GARBAGE: { name: string; afterMs: number; leave(fixture: Fixture): Promise<unknown> }[] = [
    { name: 'an upload whose start never comes', afterMs: START_WITHIN_MS, leave: (f) => storeUnder(f, INPUT) },
    { name: 'what a lost worker stores for a run that is gone', afterMs: 0, leave: (f) => storeUnder(f, RESULT) },
    {
      name: 'an upload without a marker, once it has been seen',
      afterMs: START_WITHIN_MS,
      leave: (f) => putSilently(f, INPUT).then(() => f.app.start('echo', '')),
    },
    {
      name: 'garbage after a change to a run that only another host has',
      afterMs: 0,
      async leave(fixture) {
        await fixture.cluster.host({ name: 'test', modules: [scheduled], limits })
        await fixture.cluster.clock.sleep(SETTLE_MS)
        await putSilently(fixture, RESULT)
        await fixture.app.start('scheduled', null)
      },
    },
    {
      name: 'what 0.8.0 stores before the upgrade is finalized',
      afterMs: 0,
      leave: (f) => setAppFormat(f.cluster, FORMAT_OF_0_9 - 1).then(() => putSilently(f, RESULT)),
    },
  ]

  it.each(GARBAGE)('$name', ({ afterMs, leave }) =>
    scenario({ modules: [echo], limits, timeout: '1h' }, async (fixture) => {
      const { cluster } = fixture
      await cluster.clock.sleep(SETTLE_MS)
      await leave(fixture)
      expect(await valueRows(cluster.db)).not.toEqual([])
      await cluster.clock.sleep(afterMs + 2 * PERIOD_MS)
      expect(await valueRows(cluster.db)).toEqual([])
    }),
  )
})

it('a heartbeat does not wait for its reply before it reads the registry, and reads it only once', () =>
  scenario({}, async ({ cluster, hosts }) => {
    const { db } = hosts[0]!
    const batch = db.batch.bind(db)
    const events: string[] = []
    const getEntry = db.getEntry.bind(db)
    vi.spyOn(db, 'batch').mockImplementation((...args) => batch(...args).finally(() => events.push('written')))
    vi.spyOn(db, 'getEntry').mockImplementation((key, options) => {
      if (JSON.stringify(key) === JSON.stringify(keys.registryChanged('test'))) events.push('read')
      return getEntry(key, options)
    })
    await cluster.clock.sleep(2_500)
    expect(events).toEqual(['read', 'written', 'read', 'written'])
  }))
