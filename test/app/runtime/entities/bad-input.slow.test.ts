import { describe, expect, it } from 'vitest'
import { checkApp, entity } from '../../../../src/app/index.js'
import { keys, shardNumber } from '../../../../src/app/model/entity/rows.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { fingerprintOf } from '../../../../src/app/runtime/owner/quarantine.js'
import type { SimulatedCluster } from '../../../../src/testing/index.js'
import { errorOf, List, listEntity, scenario, suspend, upTo } from './fixtures.js'

describe('a command that has emitted an event', () => {
  it.each([
    ['throws', /^COMMAND_FAILED: the command "misbehave" of list\/a failed, and changed nothing: TypeError: a bug/],
    ['rejects', /^LATE/],
    ['waits', /^COMMAND_FAILED: .*returned a promise; it must be synchronous/],
    ['replies with a WeakMap', /^COMMAND_FAILED: .*the reply can't be stored: .*class WeakMap.*use plain objects/],
    ['replies too much', /^TOO_LARGE: .*the reply would take 10000\d\d bytes or more; expected at most 921600/],
  ] as const)('and then %s is rolled back without affecting adjacent calls', (how, expected) =>
    scenario({}, async ({ app }) => {
      const list = app.entity(List, 'a')
      expect(await errorOf(list.misbehave(how))).toMatch(expected)
      const results = await Promise.all([list.add(1), errorOf(list.misbehave(how)), list.add(2)])
      expect(results).toEqual([1, expect.stringMatching(expected), 2])
      expect(await list.query('items')).toEqual([1, 2])
    }),
  )
})

it.each(['expires', 'is lifted'])('a quarantine fails only its own inputs, until it %s', (end) =>
  scenario({}, async ({ app, cluster }) => {
    const quarantined = [
      { handler: 'the command add', input: encode(['bad']) },
      { handler: 'the view items', input: encode([]) },
      { handler: 'the timer bell', input: 'bell' },
      ...upTo(3).map((n) => ({ handler: 'the command reject', input: encode([n]) })),
    ].map(fingerprintOf)
    const key = keys.entity({ shard: { app: 'test', type: 'list', number: shardNumber('a', 4) }, id: 'a' })
    await cluster.db.put(key, { reason: 'slow', ttlMs: 5_000, quarantined })
    const list = app.entity(List, 'a')
    expect(await errorOf(list.add('bad'))).toMatch(/^COMMAND_FAILED: .*quarantined.*the same input/)
    expect(await errorOf(list.query('items'))).toMatch(/^COMMAND_FAILED: .*quarantined/)
    expect(await errorOf(list.reject(4))).toMatch(/^COMMAND_FAILED: .*3 different inputs/)
    await list.ring('bell', 0)
    await cluster.clock.sleep(500)
    expect(await list.add('good')).toBe(1)
    await (end === 'expires' ? cluster.clock.sleep(20_000) : app.resumeEntity(List, 'a'))
    expect(await list.add('bad')).toBe(3)
    expect(await cluster.db.get(key)).toBeUndefined()
  }),
)

describe('an entity is suspended', () => {
  it('on every host, until it is resumed; other entities keep running', () =>
    scenario({ modules: [listEntity({ shards: 1 })] }, async ({ app, cluster, hosts }) => {
      const list = app.entity(List, 'a')
      await list.add(1)
      await suspend(cluster, listEntity({ shards: 1 }), 'a')
      await hosts[0]!.restart()
      expect(await app.entity(List, 'b').add(1)).toBe(1)
      expect(await errorOf(list.add(2))).toMatch(
        /^SUSPENDED: .*endless loop.*holdfast entity resume list\/a --app test/,
      )
      await app.resumeEntity(List, 'a')
      expect(await list.add(2)).toBe(2)
    }))

  it('only temporarily if the watchdog never confirms its provisional suspension', () =>
    scenario({}, async ({ app, cluster }) => {
      const list = app.entity(List, 'a')
      await list.add(1)
      await cluster.db.put(
        keys.entity({ shard: { app: 'test', type: 'list', number: shardNumber('a', 4) }, id: 'a' }),
        {
          reason: 'slow',
          ttlMs: 5_000,
        },
      )
      await errorOf(list.misbehave('throws'))
      expect(await errorOf(list.add(2))).toMatch(/^SUSPENDED/)
      await cluster.clock.sleep(7_500)
      expect(await list.add(2)).toBe(2)
      expect((await checkApp(cluster.db, 'test')).warnings).toEqual([])
    }))

  it('visibly, and messages to it wait', () =>
    scenario({}, async ({ app, cluster, hosts }) => {
      await app.entity(List, 'a').add(0)
      await suspend(cluster, List, 'a')
      await hosts[0]!.restart()
      expect((await checkApp(cluster.db, 'test')).warnings).toEqual([
        expect.stringMatching(/list\/a: suspended: .*loop/),
      ])
      await app.entity(List, 'b').tell('a', 'add', [1])
      await cluster.clock.sleep(22_000)
      expect((await checkApp(cluster.db, 'test')).warnings.join()).toMatch(
        /add to list\/a of commit 1 is not delivered/,
      )
    }))

  it('as long as its migration fails', () =>
    scenario({}, async ({ app, hosts }) => {
      const list = app.entity(List, 'a')
      await Promise.all([list.add(1), list.add(2)])
      const model = { shards: 4, version: 2, migrations: { 1: () => 0 }, initialState: () => ({}), events: {} }
      await hosts[0]!.restart({ modules: [entity('list', model, { commands: {} })] })
      expect(await errorOf(list.query('items'))).toMatch(/^SUSPENDED: .*migrations\[1\] is 0.*run a version that can/)
      await hosts[0]!.restart({ modules: [List] })
      expect(await list.add(3)).toBe(3)
    }))
})

describe('a failing timer', () => {
  it('is retried until a command cancels it', () =>
    scenario({}, async ({ app, cluster, hosts }) => {
      const attempts = () => hosts[0]!.logs.filter((line) => line.includes('bang')).length
      await app.entity(List, 'a').ring('bomb', 0)
      await cluster.clock.sleep(40_000)
      await app.entity(List, 'a').ring('bomb', null)
      const before = attempts()
      await cluster.clock.sleep(35_000)
      expect(before).toBeGreaterThan(5)
      expect(attempts()).toBe(before)
    }))
})

describe('an error says what to do', () => {
  it('if the state would exceed the size limit, and the state can still shrink', () =>
    scenario({ limits: { rowBytesMax: 10_000 } }, async ({ app }) => {
      const list = app.entity(List, 'a')
      for (const _ of upTo(3)) await list.add('x'.repeat(3_000))
      expect(await errorOf(list.add('x'.repeat(3_000)))).toMatch(/^TOO_LARGE: .*the state.*several entities/)
      expect(await list.query('items')).toHaveLength(3)
      await list.clear()
    }))

  it('if no host runs the entity type, or the command or view does not exist', () =>
    scenario({}, async ({ app, hosts }) => {
      expect(await errorOf(app.entity('lost', 'a').add!())).toMatch(/^NOT_FOUND: .*"lost", only list; start a/)
      expect(await errorOf(app.entity('list', 'a').sub!())).toMatch(
        /^INVALID_ARGUMENT: .*no command "sub"; expected add/,
      )
      expect(await errorOf(app.entity('list', 'a').query('all'))).toMatch(/^INVALID_ARGUMENT: .*; expected items/)
      await hosts[0]!.close()
      expect(await errorOf(app.entity(List, 'a').add(1))).toMatch(/^UNAVAILABLE: no host .* runs list.*; start a/)
    }))

  it('if an entity type is stored with a different shard count', () =>
    scenario({}, async ({ cluster }) => {
      const opened = cluster.host({ name: 'test', modules: [listEntity({ shards: 8 })] })
      expect(await errorOf(opened)).toMatch(/^FAILED_PRECONDITION: .*in 4 shards, not 8; set shards: 4/)
    }))
})

describe('a host whose entity type has changed', () => {
  const listWith = (fields: object, changes: object = {}) => {
    const model = { shards: 4, initialState: () => ({ items: [], ...fields }), events: { touched() {} }, ...changes }
    return entity('list', model, { commands: { touch: (ctx) => ctx.emit('touched') } })
  }
  const start = (cluster: SimulatedCluster, type: object) => cluster.host({ name: 'test', modules: [type] })

  const addSize = (old: object) => ({ ...old, size: 0 })

  it('is refused if stored entities lack a new field of the same version', () =>
    scenario({}, async ({ app, cluster }) => {
      await app.entity(List, 'a').add(1)
      expect(await errorOf(start(cluster, listWith({ size: 0 })))).toMatch(
        /^FAILED_PRECONDITION: list has a new field size.*, but is still version 1; set version: 2/,
      )
    }))

  it('is refused if stored entities lack a new nested field', () =>
    scenario({ modules: [listWith({ rules: {} })] }, async ({ app, cluster }) => {
      await app.entity(listWith({}), 'a').touch()
      expect(await errorOf(start(cluster, listWith({ rules: { size: 0 } })))).toMatch('a new field rules.size')
    }))

  it.each<[string, (month: number) => object]>([
    ['in a nested object', (month) => ({ usage: { [`2027-0${month}`]: 0 } })],
    ['at the top', (month) => ({ [`2027-0${month}`]: 0 })],
    ['as a number', (month) => ({ usage: { [month]: { calls: 0 } } })],
    ['after a word', (month) => ({ usage: { [`month ${month}`]: 0 } })],
  ])('starts next month, if its initial state has the month as a key %s', (_, fieldsIn) =>
    scenario({ modules: [listWith(fieldsIn(1))] }, async ({ app, cluster }) => {
      await app.entity(listWith({}), 'a').touch()
      expect((await start(cluster, listWith(fieldsIn(2)))).logs).toEqual([])
    }),
  )

  it('is refused for a new field whose name has a digit', () =>
    scenario({}, async ({ app, cluster }) => {
      await app.entity(List, 'a').add(1)
      expect(await errorOf(start(cluster, listWith({ line2: '' })))).toMatch(
        /a new field line2.*not depend on the time/,
      )
    }))

  it('is refused if a higher version adds a field without a migration', () =>
    scenario({}, async ({ app, cluster }) => {
      await app.entity(List, 'a').add(1)
      expect(await errorOf(start(cluster, listWith({ size: 0 }, { version: 2 })))).toMatch(
        /^FAILED_PRECONDITION: list has a new field size, which stored states do not have.*migrations: \{ 1:/,
      )
    }))

  it('starts with a new event or an undefined field, and after a canary that had a new field', () =>
    scenario({}, async ({ app, cluster, hosts }) => {
      await app.entity(List, 'a').add(1)
      const host = await start(cluster, listWith({ note: undefined }))
      expect(host.logs).toEqual([expect.stringMatching(/^warn: list has a new event touched, but/)])
      await host.restart({ modules: [listWith({ size: 0 }, { version: 2, migrations: { 1: addSize } })] })
      await host.restart({ modules: [List] })
      await hosts[0]!.restart()
      expect(await app.entity(List, 'a').add(2)).toBe(2)
    }))

  it('starts with a new field while no entity exists, and again once one does', () =>
    scenario({}, async ({ app, hosts }) => {
      const Sized = listWith({ size: 0 })
      await hosts[0]!.restart({ modules: [Sized] })
      await app.entity(Sized, 'a').touch()
      expect(await errorOf(hosts[0]!.restart({ modules: [Sized] }))).toBe('no error')
    }))
})

describe('a host', () => {
  it.each([3_600_000, -3_600_000])('whose clock is off by %i ms follows cluster time and logs a warning', (skewMs) =>
    scenario({}, async ({ app, cluster, hosts }) => {
      const list = app.entity(List, 'a')
      await list.ring('bell', 5_000)
      hosts[0]!.skewClock(skewMs)
      await cluster.clock.sleep(4_900)
      expect(await list.query('items')).toEqual([])
      await cluster.clock.sleep(200)
      expect(await list.query('items')).toEqual([expect.closeTo(cluster.clock.nowMs(), -3)])
      expect(hosts[0]!.logs).toEqual([expect.stringMatching(/clock of this machine is 3600 s (ahead of|behind)/)])
    }),
  )

  it('that resumes after a one-minute pause serves no stale data and repeats no work', () =>
    scenario({ hosts: 2 }, async ({ app, cluster, hosts }) => {
      const ids = upTo(12).map(String)
      const queryItems = (id: string) => hosts[0]!.entity(List, id).query('items')
      await Promise.all(ids.map((id) => app.entity(List, id).ring('bell', 20_000)))
      await Promise.all(ids.map(queryItems))
      hosts[0]!.pause()
      await Promise.all(ids.map((id) => app.entity(List, id).add('once')))
      await cluster.clock.sleep(60_000)
      const results = Promise.all(ids.map(queryItems))
      hosts[0]!.resume()
      expect(await results).toEqual(ids.map(() => ['once', expect.any(Number)]))
      await cluster.clock.sleep(3_000)
      expect(await Promise.all(ids.map(queryItems))).toEqual(await results)
      expect(hosts[0]!.logs).toContainEqual(expect.stringMatching(/sent no heartbeat for 6\d s/))
    }))
})
