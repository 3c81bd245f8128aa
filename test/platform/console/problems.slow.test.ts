import { setMaxListeners } from 'node:events'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { checkApp, consumer, entity } from '../../../src/app/index.js'
import { keys, shardNumber } from '../../../src/app/model/entity/rows.js'
import { problemTitle } from '../../../src/app/runtime/diagnostics/problems.js'
import { readFailures } from '../../../src/app/runtime/storage/inspect/failures.js'
import { HoldfastError } from '../../../src/client/index.js'
import { clusterItems } from '../../../src/platform/console/problems.js'
import { readAppHealth } from '../../../src/platform/deploy/health.js'
import { type SimulatedCluster, simulate } from '../../../src/testing/index.js'
import { errorOf, type Fixture, scenario, suspend, take, upTo } from '../../app/runtime/entities/fixtures.js'
import { Analytics, bugs, causes, exportRoom, modules, nightly, Room, search } from './chat.js'

afterEach(() => {
  bugs.isFixed = false
})

const health = ({ db, clock }: SimulatedCluster, signal?: AbortSignal) =>
  readAppHealth({ db, nowMs: clock.nowMs(), signal, mayRead: async () => true }, 'test')

/** Waits, and then returns each problem as a line. */
async function problemsAfter(cluster: SimulatedCluster, ms: number): Promise<string[]> {
  await cluster.clock.sleep(ms)
  return (await health(cluster)).problems.map(
    (each) => `${each.type}: ${problemTitle(each)}: ${each.id ?? '-'}: ${each.cause}`,
  )
}

const Version2 = (migrate: (old: never) => object) =>
  entity(
    'analytics',
    { shards: 4, version: 2, migrations: { 1: migrate }, initialState: () => ({}), events: {} },
    { commands: { track() {} } },
  )

const stalled = consumer('archive', { source: Room, partitions: 1 }, () => {})

interface Case {
  readonly name: string
  cause(fixture: Fixture): Promise<unknown>
  readonly shown: RegExp
  repair(fixture: Fixture): Promise<unknown>
}

const CASES: Case[] = [
  {
    name: 'a failing timer',
    cause: ({ app }) => causes.timer(app),
    shown:
      /^room: 1 entity with a failing timer: lobby: the timer digest keeps failing: TypeError: the digest has no author$/,
    repair: ({ app }) => app.resumeEntity(Room, 'lobby'),
  },
  {
    name: 'a blocked outbox',
    cause: ({ app }) => causes.outbox(app),
    shown: /^room: 1 blocked outbox: sales: messages to analytics\/daily are waiting: .*analytics/,
    repair: ({ cluster }) => cluster.host({ name: 'test', modules: [Analytics] }),
  },
  {
    name: 'dead letters',
    cause: ({ app }) => causes.deadLetter(app),
    shown: /^room: 4 dead letters: lobby: deliver to inbox\/ann failed: INBOX_FULL/,
    async repair({ app }) {
      for (const { id } of await take(4, app.listDeadLetters(Room))) await app.resendDeadLetter(id)
    },
  },
  {
    name: 'a suspended entity',
    cause: ({ app, cluster }) =>
      app
        .entity(Room, 'a')
        .post('hi')
        .then(() => suspend(cluster, Room, 'a')),
    shown: /^room: 1 suspended entity: a: an endless loop$/,
    repair: ({ app }) => app.resumeEntity(Room, 'a'),
  },
  {
    name: 'an entity whose migration throws',
    async cause({ app, cluster }) {
      const old = await cluster.host({ name: 'test', modules: [Analytics] })
      await app.entity(Analytics, 'a').track('x')
      await old.close()
      const migrate = () => {
        if (!bugs.isFixed) throw new Error('no such field')
        return {}
      }
      await cluster.host({ name: 'test', modules: [Version2(migrate)] })
      await errorOf(app.entity(Analytics, 'a').track('y'))
    },
    shown: /^analytics: 1 entity that cannot be loaded: a: .*no such field/,
    repair: ({ app }) => app.resumeEntity(Analytics, 'a'),
  },
  {
    name: 'a stuck run',
    cause: ({ app }) => causes.stuckRun(app),
    shown: /^export-room: 1 stuck run: export-7: upload: .*the bucket does not exist/,
    repair: ({ app }) => app.listRuns({ workflow: exportRoom, status: 'stuck' }).retry(),
  },
  {
    name: 'a commit that a consumer cannot handle',
    cause: ({ app }) => causes.failedCommit(app),
    shown: /^search: 1 commit that cannot be consumed: -: revision 1 of room\/emoji: .*cannot tokenize/,
    repair: ({ app }) => app.consumer(search).retry(),
  },
  {
    name: 'a lagging consumer',
    async cause({ app, cluster }) {
      await (await cluster.host({ name: 'test', modules: [stalled] })).close()
      await app.entity(Room, 'a').post('hi')
    },
    shown: /^archive: 1 commit of lag: /,
    repair: ({ cluster }) => cluster.host({ name: 'test', modules: [stalled] }),
  },
  {
    name: 'a failing schedule',
    cause: ({ app }) => causes.schedule(app),
    shown: /^holdfast.scheduler: 1 failing schedule: nightly: .*the bucket does not exist/,
    repair: ({ app }) => app.schedule(nightly).trigger(),
  },
]

it.each(CASES)('$name is found with its cause, until it is repaired', ({ cause, shown, repair }) =>
  scenario({ modules }, async (fixture) => {
    await cause(fixture)
    expect(await problemsAfter(fixture.cluster, 35_000)).toEqual([expect.stringMatching(shown)])
    bugs.isFixed = true
    await repair(fixture)
    expect(await problemsAfter(fixture.cluster, 8_000)).toEqual([])
  }),
)

it('work that is merely in progress is not a problem', () =>
  scenario({ modules }, async ({ app, cluster }) => {
    await causes.outbox(app)
    await app.entity(Room, 'a').post('hi')
    expect(await problemsAfter(cluster, 0)).toEqual([])
    expect(await problemsAfter(cluster, 5_000)).toEqual([])
  }))

it('a self-managed app counts its hosts, and says when due work has none', () =>
  scenario({ modules, hosts: 2 }, async ({ app, cluster, hosts }) => {
    expect(await health(cluster)).toMatchObject({ state: 'active', hosts: 2 })
    await causes.timer(app)
    for (const host of hosts) await host.close()
    expect(await problemsAfter(cluster, 5_000)).toContainEqual(expect.stringMatching(/^room: no host: /))
    expect(await health(cluster)).toMatchObject({ state: 'no host', hosts: 0 })
  }))

describe('a failing timer', () => {
  const lobby = { shard: { app: 'test', type: 'room', number: shardNumber('lobby', 4) }, id: 'lobby' } as const
  const withFailingTimer = (body: (fixture: Fixture) => Promise<void>) =>
    scenario({ modules }, async (fixture) => {
      await causes.timer(fixture.app)
      expect(await problemsAfter(fixture.cluster, 1_000)).toHaveLength(1)
      await body(fixture)
    })

  it.each<[string, (fixture: Fixture) => Promise<unknown>]>([
    ['it is cancelled', ({ app }) => app.entity(Room, 'lobby').forget()],
    ['its entity is deleted', ({ app }) => app.deleteEntity(Room, 'lobby')],
    [
      'a new host has the fix',
      async ({ hosts }) => {
        hosts[0]!.crash()
        bugs.isFixed = true
        await hosts[0]!.restart()
      },
    ],
  ])('leaves no row behind once %s', (_, end) =>
    withFailingTimer(async (fixture) => {
      await end(fixture)
      expect(await problemsAfter(fixture.cluster, 10_000)).toEqual([])
      expect(await readFailures(fixture.cluster.db, lobby)).toEqual([])
    }),
  )

  it('is written once, however often it is retried and by whichever host', () =>
    withFailingTimer(async ({ cluster, hosts }) => {
      const read = () => cluster.db.getEntry(keys.index(lobby.shard, 'failures', 'lobby'))
      const before = await read()
      hosts[0]!.crash()
      await hosts[0]!.restart()
      expect(await problemsAfter(cluster, 60_000)).toHaveLength(1)
      expect((await read())!.version).toBe(before!.version)
    }))

  it('has its error in the warnings of check', () =>
    withFailingTimer(async ({ cluster }) => {
      await cluster.clock.sleep(25_000)
      expect((await checkApp(cluster.db, 'test')).warnings).toEqual([
        'room/lobby: the timer digest is overdue: TypeError: the digest has no author',
      ])
    }))
})

it.each([
  ['a failing timer', causes.timer, /^room\/lobby: the timer digest is overdue: TypeError/],
  ['a blocked outbox', causes.outbox, /^room\/sales: .*analytics\/daily.* is not delivered yet/],
])('check warns of %s while the app has no host', (_, cause, warning) =>
  scenario({ modules }, async ({ app, cluster, hosts }) => {
    await cause(app)
    await cluster.clock.sleep(25_000)
    for (const host of hosts) await host.close()
    expect((await checkApp(cluster.db, 'test')).warnings).toEqual([expect.stringMatching(warning)])
  }),
)

it('reads no more with more entities', () =>
  scenario({ modules }, async ({ app, cluster }) => {
    const scan = cluster.db.scan.bind(cluster.db)
    let rows = 0
    const scans = vi.spyOn(cluster.db, 'scan').mockImplementation(async function* (options: never) {
      for await (const row of scan(options)) {
        if ((row.key as unknown[][])[0]![2] === 'room') rows++
        yield row
      }
    } as never)
    const costWith = async (entities: number) => {
      await Promise.all(upTo(entities).map((n) => app.entity(Room, `r${n}`).post('hi')))
      await cluster.clock.sleep(2_000)
      scans.mockClear()
      rows = 0
      await health(cluster)
      return { scans: scans.mock.calls.filter(([options]) => JSON.stringify(options).includes('"room"')).length, rows }
    }
    await causes.timer(app)
    expect(await costWith(20)).toEqual({ scans: 9, rows: 1 })
    expect(await costWith(500)).toEqual({ scans: 9, rows: 1 })
    scans.mockRestore()
  }))

it.each([
  ['fails', () => Promise.reject(new HoldfastError('UNAVAILABLE', 'no leader')), 'no leader'],
  ['does not answer', () => new Promise<never>(() => {}), 'the store did not answer in time'],
])('a type whose range %s is reported as unchecked, beside the problems of the others', (_, answer, cause) =>
  scenario({ modules }, async ({ app, cluster }) => {
    await causes.timer(app)
    await cluster.clock.sleep(1_000)
    const getMany = cluster.db.getMany.bind(cluster.db)
    const spy = vi
      .spyOn(cluster.db, 'getMany')
      .mockImplementation((rows) => (JSON.stringify(rows).includes('"inbox"') ? answer() : getMany(rows)))
    const controller = new AbortController()
    setMaxListeners(0, controller.signal)
    cluster.clock.setTimer(3_000, () => controller.abort())
    const { problems } = await health(cluster, controller.signal)
    spy.mockRestore()
    expect(problems).toMatchObject([
      { type: 'inbox', kind: 'unchecked', cause },
      { type: 'room', kind: 'timer' },
    ])
  }),
)

it.each([
  [[3], /^Node 3 is unreachable, \d+ ranges at risk$/],
  [[2, 3], /^Node 2 is unreachable, Node 3 is unreachable, \d+ ranges without a leader$/],
])('with the nodes %j down, the overview names them and the ranges', async (down, titles) => {
  const cluster = simulate({ seed: 1, nodes: 3 })
  const titlesNow = async () => clusterItems(await cluster.db.cluster.status()).map(({ title }) => title)
  await cluster.run(async () => {
    await cluster.clock.sleep(10_000)
    expect(await titlesNow()).toEqual([])
    for (const node of down) cluster.crash(node)
    await cluster.clock.sleep(20_000)
    expect((await titlesNow()).join(', ')).toMatch(titles)
  })
})
