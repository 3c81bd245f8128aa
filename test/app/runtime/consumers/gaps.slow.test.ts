/** A consumer delivers nothing beyond commits that were deleted unread, until an operator has acknowledged their loss. */
import { describe, expect, it, vi } from 'vitest'
import { type ConsumerOptions, consumer } from '../../../../src/app/index.js'
import { readTypeProblems } from '../../../../src/app/runtime/diagnostics/problems.js'
import { readConsumerProgress } from '../../../../src/app/runtime/storage/inspect/consumers.js'
import { readEntityTypes } from '../../../../src/app/runtime/storage/inspect/lists.js'
import { HoldfastError } from '../../../../src/client/index.js'
import { CliHarness } from '../../../cli/harness.js'
import { errorOf, type Fixture, listEntity, scenario, setAppFormat, upTo } from '../entities/fixtures.js'

const Brief = listEntity({ retention: '20s', shards: 4 })
const limits = { timerIndexPeriodMs: 1_000 }
const EXPIRY = '60s'
const IDS = ['a', 'b', 'c', 'd', 'e', 'f']
const REMEDY = '`holdfast consumer acknowledge notes --app test`'

/** Returns a consumer that records the items that it gets, and the options of a host for it. */
function recorder(options: Partial<ConsumerOptions<unknown>> = {}, onBatch: () => unknown = () => {}) {
  const items: unknown[] = []
  const notes = consumer('notes', { partitions: 1, ...options, source: Brief }, async (batch) => {
    await onBatch()
    items.push(...batch.map(({ events }) => events[0]?.[1] ?? 'state'))
  })
  return { items, release: { name: 'test', modules: [notes], limits } }
}

const withSource = (body: (fixture: Fixture) => Promise<void>) => scenario({ modules: [Brief], limits }, body)
const addToAll = ({ app }: Fixture, item: string, ids = IDS) =>
  Promise.all(ids.map((id) => app.entity(Brief, id).add(item)))
const statusOf = ({ app }: Fixture) => app.consumer('notes').status()

/** Lets a commit of each of the entities expire, and then gives all entities one that is kept. */
async function makeGap(fixture: Fixture, ids = IDS): Promise<void> {
  await addToAll(fixture, 'lost', ids)
  await fixture.cluster.clock.sleep(EXPIRY)
  await addToAll(fixture, 'kept')
}

async function acknowledge({ app, cluster }: Fixture): Promise<void> {
  await app.consumer('notes').acknowledgeMissed()
  await cluster.clock.sleep('2s')
}

async function startAtGap(fixture: Fixture) {
  const { items, release } = recorder()
  await makeGap(fixture)
  const host = await fixture.cluster.host(release)
  await fixture.cluster.clock.sleep('2s')
  return { items, host }
}

describe('a new consumer', () => {
  it.each<[string, string[], Partial<ConsumerOptions<unknown>>]>([
    ['in every shard', IDS, {}],
    ...IDS.map((id): [string, string[], object] => [`only in the entity ${id}`, [id], { batch: { maxSize: 1 } }]),
    ['with states', IDS, { withState: true }],
    ['in several partitions', IDS, { partitions: 4 }],
  ])('stops before a gap %s, and one acknowledgement lets it go on', (_, ids, options) =>
    withSource(async (fixture) => {
      const { items, release } = recorder(options)
      await makeGap(fixture, ids)
      const host = await fixture.cluster.host(release)
      await fixture.cluster.clock.sleep('2s')
      await Promise.all([host.restart(), addToAll(fixture, 'later'), fixture.cluster.clock.sleep('4s')])
      expect(items).toEqual([])
      expect(await statusOf(fixture)).toMatchObject({ isStopped: true, missed: ids.length, lag: ids.length + 12 })
      await acknowledge(fixture)
      expect(items.toSorted()).toEqual([...IDS.map(() => 'kept'), ...IDS.map(() => 'later')])
      expect(await statusOf(fixture)).toMatchObject({ isStopped: false, missed: 0, lag: 0 })
    }),
  )

  it('stops before a history that was erased', () =>
    withSource(async (fixture) => {
      const { items, release } = recorder()
      await addToAll(fixture, 'lost', ['a'])
      await fixture.app.eraseHistory(Brief, 'a')
      await addToAll(fixture, 'kept')
      await Promise.all([fixture.cluster.host(release), fixture.cluster.clock.sleep('2s')])
      expect(items).toEqual([])
      expect(await statusOf(fixture)).toMatchObject({ isStopped: true, missed: 1 })
    }))

  it.each([
    ['now', ['later']],
    ['state', [...IDS.map(() => 'state'), 'later']],
  ] as const)('needs no past with from: %s', (from, expected) =>
    withSource(async (fixture) => {
      const { items, release } = recorder({ from })
      await makeGap(fixture)
      await fixture.cluster.host(release)
      await Promise.all([addToAll(fixture, 'later', ['a']), fixture.cluster.clock.sleep('2s')])
      expect(items).toEqual(expected)
      expect(await statusOf(fixture)).toMatchObject({ isStopped: false, lag: 0 })
    }),
  )

  it('stops before commits that are deleted after it has counted them', () =>
    withSource(async (fixture) => {
      const { cluster } = fixture
      const firstBatch = vi.fn().mockImplementationOnce(() => cluster.clock.sleep(EXPIRY))
      const { items, release } = recorder({ retentionHold: '1s', timeout: '5m', batch: { maxSize: 1 } }, firstBatch)
      for (const item of ['first', 'second', 'third']) await addToAll(fixture, item)
      await Promise.all([cluster.host(release), cluster.clock.sleep('50s')])
      await Promise.all([addToAll(fixture, 'beyond'), cluster.clock.sleep('13s')])
      expect(items).not.toContain('beyond')
      expect(await statusOf(fixture)).toMatchObject({ isStopped: true })
      await acknowledge(fixture)
      expect(items.filter((item) => item === 'beyond')).toHaveLength(IDS.length)
      expect(await statusOf(fixture)).toMatchObject({ isStopped: false, lag: 0 })
    }))

  it('resumes a scan of several pages without finding a gap', () =>
    withSource(async ({ app, cluster }) => {
      const { items, release } = recorder({ batch: { maxSize: 100 } }, () => cluster.clock.sleep(100))
      await Promise.all(upTo(1_200).map((n) => app.entity(Brief, 'a').add(n)))
      const host = await cluster.host(release)
      while (items.length < 300) await cluster.clock.sleep(50)
      await Promise.all([host.restart(), app.entity(Brief, 'a').add(1_201), cluster.clock.sleep('8s')])
      expect([...new Set(items)]).toEqual(upTo(1_201))
      expect(await app.consumer('notes').status()).toMatchObject({ missed: 0, lag: 0 })
    }))
})

it('one acknowledgement covers all initial states that are gone', () =>
  withSource(async (fixture) => {
    const { cluster } = fixture
    const options = { from: 'state', retentionHold: '1s' } as const
    await addToAll(fixture, 'initial')
    const host = await cluster.host(recorder(options, () => new Promise(() => {})).release)
    host.crash()
    await makeGap(fixture)
    const { items, release } = recorder(options)
    await Promise.all([cluster.host(release), cluster.clock.sleep('2s')])
    expect([items, (await statusOf(fixture)).isStopped]).toEqual([[], true])
    await acknowledge(fixture)
    expect(items).toEqual(IDS.map(() => 'kept'))
    expect(await statusOf(fixture)).toMatchObject({ isStopped: false, lag: 0 })
  }))

describe('a consumer that has stopped', () => {
  it('says so with the remedy, and keeps no host awake', async () => {
    // Loading a command takes real time, so it must not happen in the simulation.
    await new CliHarness().run(['consumer', '--help'])
    await withSource(async (fixture) => {
      const { cluster, app } = fixture
      const { host } = await startAtGap(fixture)
      await cluster.clock.sleep('1m')
      const type = (await readEntityTypes(cluster.db, ['test'])).find((each) => each.type === 'notes')!
      const problems = await readTypeProblems({ db: cluster.db, nowMs: app.nowMs() }, type)
      const { out } = await new CliHarness(async () => cluster.client()).run(['consumer', 'list'])
      for (const text of [host.logs.join(), problems.map(({ cause }) => cause).join(), out]) {
        expect(text).toContain('has stopped')
        expect(text).toContain(REMEDY)
      }
      expect(problems).toHaveLength(1)
      expect(await readConsumerProgress(cluster.db, type)).toMatchObject({ hasWork: false })
    })
  })

  it('is named by an erasure that it blocks, which succeeds after the remedy', () =>
    withSource(async (fixture) => {
      await startAtGap(fixture)
      const error = await errorOf(fixture.app.eraseHistory(Brief, 'a'))
      expect(error).toMatch(/^FAILED_PRECONDITION.*the consumer notes .* has stopped/)
      expect(error).toContain(REMEDY)
      await acknowledge(fixture)
      await fixture.app.eraseHistory(Brief, 'a')
    }))

  it('stops again at the next gap', () =>
    withSource(async (fixture) => {
      const { cluster } = fixture
      const { items, release } = recorder({ retentionHold: '1s' })
      await makeGap(fixture)
      const host = await cluster.host(release)
      await cluster.clock.sleep('2s')
      await acknowledge(fixture)
      await host.close()
      items.length = 0
      await makeGap(fixture)
      const next = await cluster.host(release)
      // The stored cursor must have expired too, or the watch would still have the commits.
      vi.spyOn(next.db, 'watch').mockImplementationOnce(() => {
        throw new HoldfastError('COMPACTED', 'the cursor has expired')
      })
      await cluster.clock.sleep('2s')
      expect([items, (await statusOf(fixture)).isStopped]).toEqual([[], true])
    }))
})

it('a consumer passes a gap until the upgrade is finalized, and then goes on', () =>
  withSource(async (fixture) => {
    await setAppFormat(fixture.cluster, 9)
    const { items, host } = await startAtGap(fixture)
    await setAppFormat(fixture.cluster, 10)
    await Promise.all([host.restart(), addToAll(fixture, 'later'), fixture.cluster.clock.sleep('4s')])
    expect(items).toHaveLength(2 * IDS.length)
    expect(await statusOf(fixture)).toMatchObject({ isStopped: false, missed: IDS.length })
  }))
