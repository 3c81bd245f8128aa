import { describe, expect, it } from 'vitest'
import { consumer, type EntityModel, entity } from '../../../../src/app/index.js'
import type { RestoreRules } from '../../../../src/app/model/entity/lifecycle/restore.js'
import { entityRestorerOf } from '../../../../src/app/runtime/host/app.js'
import { readEarlierTail } from '../../../../src/app/runtime/storage/earlier-tail.js'
import { errorOf, type Fixture, listEntity, scenario, setAppFormat, take, upTo } from './fixtures.js'

const List = listEntity({ shards: 1, retention: '1m' })

function tailOf({ cluster }: Fixture, revision?: number, type = 'list') {
  return readEarlierTail(cluster.db, { shard: { app: 'test', type, number: 0 }, id: 'a' }, revision)
}

/** Reads a revision of the entity `a` now, like a backup, and returns a function that restores it. */
async function save(fixture: Fixture, revision?: number, type = 'list') {
  const tail = await tailOf(fixture, revision, type)
  return (rules: Partial<RestoreRules> = {}) => {
    const options = { overwrite: false, includeErased: false, dueTimers: 'refuse', dryRun: false, ...rules } as const
    return entityRestorerOf(fixture.app)({ type, id: 'a' }, structuredClone(tail), options)
  }
}

const listOf = ({ app }: Fixture) => app.entity(List, 'a')

/** Starts with a list that has tea at revision 1, and also jam at revision 2. */
function withList(body: (fixture: Fixture, list: ReturnType<typeof listOf>) => Promise<void>, ...modules: object[]) {
  return scenario({ modules: [List, ...modules], limits: { timerIndexPeriodMs: 1_000 } }, async (fixture) => {
    const list = listOf(fixture)
    await list.add('tea')
    await list.add('jam')
    await body(fixture, list)
  })
}

async function deleteAndSave(fixture: Fixture) {
  await fixture.app.deleteEntity(List, 'a')
  return save(fixture)
}

describe('a restored entity', () => {
  it('is listed, and survives a crash of its host', () =>
    withList(async (fixture, list) => {
      const restore = await deleteAndSave(fixture)
      expect(await restore()).toEqual({ status: 'restored' })
      await fixture.hosts[0]!.crash()
      await fixture.hosts[0]!.restart()
      expect(await take(2, fixture.app.listEntities(List))).toEqual(['a'])
      expect(await list.query('items')).toEqual(['tea', 'jam'])
    }))

  it('does not reuse the revisions of its purged log', () =>
    withList(async (fixture, list) => {
      const restore = await deleteAndSave(fixture)
      await fixture.cluster.clock.sleep('4m')
      expect(await errorOf(tailOf(fixture))).toMatch(/^NOT_FOUND.*restore-data/)
      await restore()
      expect(await list.stateAt()).toEqual({ revision: 4, state: { items: ['tea', 'jam'] } })
    }))

  it('reaches the watchers of its views and events', () =>
    withList(async (fixture, list) => {
      const restore = await save(fixture, 1)
      const values = take(2, list.watch('items'))
      const events = take(1, list.watchEvents())
      await fixture.cluster.clock.sleep('1s')
      await restore({ overwrite: true })
      expect((await values)[1]).toEqual({ revision: 3, value: ['tea'] })
      expect(await events).toEqual([{ revision: 3, events: [], restored: true }])
    }))

  it.each([false, true])('reaches a consumer (withState: %s), which gets no event twice', (withState) => {
    const seen: unknown[] = []
    const handler = (batch: readonly unknown[]) => void seen.push(...batch)
    const feed = withState
      ? consumer('feed', { source: List, withState }, handler)
      : consumer('feed', { source: List }, handler)
    const state = withState && { state: { items: ['tea', 'jam'] } }
    return withList(async (fixture) => {
      const restore = await deleteAndSave(fixture)
      await restore()
      await fixture.cluster.clock.sleep('5s')
      expect(seen.slice(2)).toMatchObject([{ deleted: true }, { revision: 4, events: [], restored: true, ...state }])
    }, feed)
  })

  it('does not send its messages again', () =>
    withList(async (fixture, list) => {
      await list.tell('b', 'add', ['hello'])
      const restore = await save(fixture, 3)
      await fixture.app.deleteEntity(List, 'a')
      await fixture.cluster.clock.sleep('2s')
      await restore()
      await fixture.cluster.clock.sleep('2s')
      expect(await fixture.app.entity(List, 'b').query('items')).toEqual(['hello'])
    }))

  it('is rebuilt from the restored state', () =>
    withList(async (fixture, list) => {
      const restore = await deleteAndSave(fixture)
      await restore()
      await list.add('rum')
      expect((await fixture.app.rebuildEntity(List, 'a')).state).toEqual({ items: ['tea', 'jam', 'rum'] })
    }))

  it('keeps its later calls if the restore is repeated', () =>
    withList(async (fixture, list) => {
      const restore = await save(fixture, 1)
      await restore({ overwrite: true })
      await list.add('rum')
      expect(await restore({ overwrite: true })).toMatchObject({ reason: expect.stringContaining('--revision 3') })
      expect(await list.query('items')).toEqual(['tea', 'rum'])
    }))

  it.each([0, 1, 2, 4, 8])('gets one commit if its host crashes after %d ms', (delayMs) =>
    withList(async (fixture, list) => {
      const restore = await deleteAndSave(fixture)
      const restoring = restore()
      await fixture.cluster.clock.sleep(delayMs)
      await fixture.hosts[0]!.crash()
      await fixture.hosts[0]!.restart()
      await restoring
      expect(await list.stateAt()).toEqual({ revision: 4, state: { items: ['tea', 'jam'] } })
    }),
  )
})

describe('an erased state', () => {
  const STEPS = {
    change: (fixture: Fixture) => listOf(fixture).add('nuts'),
    delete: ({ app }: Fixture) => app.deleteEntity(List, 'a'),
    erase: ({ app }: Fixture) => app.eraseHistory(List, 'a'),
    expire: ({ cluster }: Fixture) => cluster.skip('1h'),
  }

  it.each([
    [['delete', 'erase']],
    [['change', 'erase']],
    [['delete', 'erase', 'expire']],
    [['delete', 'expire', 'erase']],
    [['delete', 'erase', 'expire', 'change']],
  ] as const)('comes back only with includeErased after %j', (steps) =>
    withList(async (fixture) => {
      const restore = await save(fixture, 2)
      for (const step of steps) await STEPS[step](fixture)
      await fixture.hosts[0]!.crash()
      await fixture.hosts[0]!.restart()
      expect(await restore({ overwrite: true })).toMatchObject({ reason: expect.stringContaining('been erased') })
      expect((await restore({ overwrite: true, includeErased: true })).status).toMatch(/restored|overwritten/)
    }),
  )

  it('of another entity is not an obstacle', () =>
    withList(async (fixture) => {
      const restore = await deleteAndSave(fixture)
      await fixture.app.entity(List, 'b').add('tea')
      await fixture.app.eraseHistory(List, 'b')
      expect(await restore()).toEqual({ status: 'restored' })
    }))
})

it.each(['changed', 'deleted'])('the indexes follow the restore of a %s entity', (damage) => {
  const Ticket = entity(
    'ticket',
    {
      shards: 1,
      initialState: () => ({ status: 'new' }),
      events: { moved: (s, status: string) => void Object.assign(s, { status }) },
      indexes: { byStatus: { on: ['status'] } },
    },
    { createdBy: 'any', commands: { move: (ctx, status: string) => ctx.emit('moved', status) } },
  )
  return scenario({ modules: [Ticket] }, async (fixture) => {
    const { app } = fixture
    for (const status of ['open', 'closed']) await app.entity(Ticket, 'a').move(status)
    await app.index(Ticket, 'byStatus').ready()
    if (damage === 'deleted') await app.deleteEntity(Ticket, 'a')
    const restore = await save(fixture, 1, 'ticket')
    await restore({ overwrite: true })
    expect((await app.index(Ticket, 'byStatus').scanPage()).rows).toEqual([{ id: 'a', status: 'open' }])
  })
})

describe('timers', () => {
  it.each([
    { dueInMs: 5_000, dueTimers: 'refuse', status: 'restored', items: 3 },
    { dueInMs: 5_000, dueTimers: 'drop', status: 'restored', items: 3 },
    { dueInMs: 1_000, dueTimers: 'refuse', status: 'conflict', items: 0 },
    { dueInMs: 1_000, dueTimers: 'drop', status: 'restored', items: 2 },
    { dueInMs: 1_000, dueTimers: 'fire', status: 'restored', items: 3 },
  ] as const)(
    'of $dueInMs ms, restored after 2 s with $dueTimers, leave $items items',
    ({ dueInMs, dueTimers, status, items }) =>
      withList(async (fixture, list) => {
        await list.ring('bell', dueInMs)
        const restore = await deleteAndSave(fixture)
        await fixture.cluster.clock.sleep('2s')
        expect(await restore({ dueTimers })).toMatchObject({ status })
        await fixture.cluster.clock.sleep('5s')
        expect(await list.query('items')).toHaveLength(items)
      }),
  )

  it('that were set after the restored revision are cancelled', () =>
    withList(async (fixture, list) => {
      await list.ring('bell', 2_000)
      const restore = await save(fixture, 2)
      await restore({ overwrite: true })
      await fixture.cluster.clock.sleep('5s')
      expect(await list.query('items')).toEqual(['tea', 'jam'])
    }))
})

describe('after a deploy, a restore', () => {
  type Settings = Pick<EntityModel<{ price: number }, unknown>, 'version' | 'migrations'>
  const offer = (settings: Settings = {}) =>
    entity(
      'offer',
      {
        shards: 1,
        ...settings,
        initialState: () => ({ price: 0 }),
        events: { priced: (s, price: number) => void Object.assign(s, { price }) },
      },
      { commands: { set: (ctx, price: number) => ctx.emit('priced', price) }, views: { price: (s) => s.price } },
    )
  const Offer = offer()
  const toCents = ({ price }: { price: number }) => {
    if (price < 0) throw new Error('a negative price')
    return { price: 100 * price }
  }

  it.each([
    ['migrates the state', [4, 5], 'no error', 400],
    ['replaces a state that cannot be loaded', [4, -1], 'no error', 400],
    ['refuses a state whose migration fails', [-1, 5], 'a negative price', 500],
  ])('%s', (_, prices, error, expected) =>
    scenario({ modules: [Offer] }, async (fixture) => {
      const handle = fixture.app.entity(Offer, 'a')
      for (const price of prices) await handle.set(price)
      const restore = await save(fixture, 1, 'offer')
      await fixture.hosts[0]!.close()
      await fixture.hosts[0]!.restart({ modules: [offer({ version: 2, migrations: { 1: toCents } })] })
      expect(await errorOf(restore({ overwrite: true }))).toContain(error)
      expect(await handle.query('price')).toBe(expected)
    }),
  )
})

it.each([
  [3, /^INVALID_ARGUMENT.*one at which list\/a existed/],
  [9, /^INVALID_ARGUMENT.*one at which list\/a existed/],
  [undefined, /^INVALID_ARGUMENT.*is not deleted/],
])('the revision %s of an entity that was deleted and created again is refused', (revision, message) =>
  withList(async (fixture, list) => {
    await fixture.app.deleteEntity(List, 'a')
    await list.add('rum')
    expect(await errorOf(tailOf(fixture, revision))).toMatch(message)
  }),
)

describe.each<[string, (fixture: Fixture, name: string) => string]>([
  ['a key of its own', (_, name) => name],
  ['a key that ends with digits', (_, name) => `${name}@7`],
  ['a generated key', ({ app }) => app.idempotencyKey()],
])('a call with %s', (_, keyOf) => {
  const UNDONE = /^OUTCOME_UNKNOWN: .*restored/

  /** Makes a call, and returns a function that sends it again. */
  async function add(fixture: Fixture, item: string) {
    const list = listOf(fixture).withOptions({ idempotencyKey: keyOf(fixture, item) })
    await list.add(item)
    return () => list.add(item)
  }

  const saveNow = async (fixture: Fixture) => save(fixture, (await listOf(fixture).stateAt()).revision)

  it.each(['exists', 'was deleted'])('is refused once a restore has undone it, if the entity %s', (how) =>
    withList(async (fixture, list) => {
      const kept = await add(fixture, 'kept')
      const restore = await saveNow(fixture)
      const undone = await add(fixture, 'undone')
      if (how === 'was deleted') await fixture.app.deleteEntity(List, 'a')
      await restore({ overwrite: true })
      const later = await add(fixture, 'later')
      expect(await errorOf(undone())).toMatch(UNDONE)
      await fixture.hosts[0]!.restart()
      expect(await errorOf(undone())).toMatch(UNDONE)
      expect({ kept: await kept(), later: await later() }).toEqual({ kept: 3, later: 4 })
      expect(await list.query('items')).toEqual(['tea', 'jam', 'kept', 'later'])
    }),
  )

  it('stays refused after many further restores', () =>
    withList(async (fixture) => {
      const rounds = []
      for (const round of upTo(20)) {
        const kept = await add(fixture, `kept${round}`)
        const restore = await saveNow(fixture)
        rounds.push({ kept, undone: await add(fixture, `undone${round}`) })
        await restore({ overwrite: true })
      }
      for (const { undone } of rounds) expect(await errorOf(undone())).toMatch(UNDONE)
      expect(await rounds.at(-2)!.kept()).toBe(2 + 19)
    }))

  it('is refused from the end of the upgrade on, even if it was undone before', () =>
    withList(async (fixture) => {
      await setAppFormat(fixture.cluster, 9)
      const restore = await saveNow(fixture)
      const undone = await add(fixture, 'undone')
      await restore({ overwrite: true })
      expect(await undone()).toBe(3)
      await setAppFormat(fixture.cluster, 10)
      expect(await errorOf(undone())).toMatch(UNDONE)
    }))
})
