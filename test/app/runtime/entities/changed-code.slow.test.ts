import { describe, expect, it } from 'vitest'
import { type EntityContext, type EntityModel, entity, RejectedError } from '../../../../src/app/index.js'
import type { SimulatedCluster } from '../../../../src/testing/index.js'
import { errorOf, type Fixture, scenario, take, upTo } from './fixtures.js'

interface State {
  score: number
  record?: number
  notes?: string
}
type Events = Record<string, (state: State, data?: never) => void>
type Model = Partial<EntityModel<State, Events>>

const worth = (points: number): Events => ({ coin: (s) => void Object.assign(s, { score: s.score + points }) })
const keep = (old: State) => old
const fail = (): never => {
  throw new Error('a bug')
}

/** Defines a game in which a coin is worth one point, unless `model` says otherwise. */
function game(model: Model = {}, onCall = () => {}) {
  const events = model.events ?? worth(1)
  const collect = (ctx: EntityContext<State, Events>, data?: string) => {
    onCall()
    ctx.emit(Object.keys(events)[0]!, data as never)
    return ctx.state.score
  }
  return entity(
    'game',
    { shards: 1, initialState: (): State => ({ score: 0 }), ...model, events },
    {
      commands: { collect, ring: (ctx, delayMs: number) => ctx.setTimer('bell', delayMs) },
      timers: { bell: (ctx) => void collect(ctx) },
      views: { state: (s) => s, score: (s) => s.score },
    },
  )
}

const Game = game()
const FivePoints = game({ version: 2, migrations: { 1: keep }, events: worth(5) })
const ONE_SECOND_PERIODS = { timerIndexPeriodMs: 1_000 }

const playerOf = ({ app }: Fixture) => app.entity(Game, 'ann')
type Player = ReturnType<typeof playerOf>

/** Runs a scenario that starts after ten coins have been acknowledged. */
function afterTenCoins(
  body: (fixture: Fixture & { player: Player; deploy(next: object): Promise<void> }) => Promise<void>,
  first = Game,
) {
  return scenario({ modules: [first], limits: ONE_SECOND_PERIODS }, async (fixture) => {
    const player = playerOf(fixture)
    for (const _ of upTo(10)) await player.collect()
    const deploy = async (next: object) => {
      await fixture.hosts[0]!.close()
      await fixture.hosts[0]!.restart({ modules: [next] })
    }
    await body({ ...fixture, player, deploy })
  })
}

describe('acknowledged state', () => {
  const deploys: [string, object][] = [
    ['a changed reducer', game({ events: worth(5) })],
    ['a changed reducer with a higher version', game({ version: 2, events: worth(5) })],
    ['a changed reducer with a migration', FivePoints],
    ['a reducer that throws', game({ events: { coin: fail } })],
    ['a renamed event', game({ events: { gem: worth(1).coin! } })],
    ['a changed initialState', game({ initialState: () => ({ score: 100 }) })],
  ]

  describe.each(['close', 'crash'] as const)('after a %s', (stop) => {
    it.each(deploys)('and its history survive %s', (_, next) =>
      afterTenCoins(async ({ player, hosts }) => {
        await hosts[0]![stop]()
        await hosts[0]!.restart({ modules: [next] })
        expect(await player.query('score')).toBe(10)
        expect(await take(1, player.watch('score'))).toEqual([{ revision: 10, value: 10 }])
        expect(await player.stateAt(4)).toEqual({ revision: 4, state: { score: 4 } })
      }),
    )
  })

  it('survives an eviction after a constant of the reducer has changed', () => {
    const rule = { points: 1 }
    const Ruled = game({ events: { coin: (s) => worth(rule.points).coin!(s) } })
    return afterTenCoins(async ({ player, cluster }) => {
      rule.points = 5
      await cluster.clock.sleep('70s')
      expect(await player.collect()).toBe(15)
    }, Ruled)
  })

  it('survives a restart if the reducer is not deterministic', () => {
    let calls = 0
    const Counting = game({ events: { coin: (s) => worth(++calls).coin!(s) } })
    return afterTenCoins(async ({ player, deploy }) => {
      await deploy(Counting)
      expect(await player.query('score')).toBe(55)
      expect(calls).toBe(10)
    }, Counting)
  })

  it('keeps the effect of each release through a rollback', () =>
    afterTenCoins(async ({ player, deploy }) => {
      await deploy(game({ events: worth(5) }))
      expect(await player.collect()).toBe(15)
      await deploy(Game)
      expect(await player.collect()).toBe(16)
    }))

  it('is the same on old and new hosts that take turns', () =>
    afterTenCoins(async ({ player, cluster, hosts }) => {
      const newer = await cluster.host({ name: 'test', modules: [game({ events: worth(5) })] })
      let score = 10
      for (const host of [hosts[0]!, newer, hosts[0]!, newer]) {
        host.crash()
        expect(await player.query('score')).toBe(score)
        score = await player.collect()
        await host.restart()
      }
      expect(score).toBe(22)
    }))

  it.each([
    ['fits into the commit', 100],
    ['does not fit into the commit beside its event', 600_000],
  ])('survives a deploy if the change %s', (_, length) => {
    const Noting = game({ events: { noted: (s, notes) => void Object.assign(s, { notes }) } })
    return afterTenCoins(async ({ player, deploy }) => {
      for (const letter of 'xy') await player.collect(letter.repeat(length))
      await deploy(game({ events: { noted: fail } }))
      expect((await player.query('state')).notes === 'y'.repeat(length)).toBe(true)
    }, Noting)
  })
})

describe('a migration', () => {
  const withRecord = (record: (old: State) => number) =>
    game({ version: 2, migrations: { 1: (old: State) => ({ ...old, record: record(old) }) } })

  it('receives the state after the last event', () =>
    afterTenCoins(async ({ player, deploy }) => {
      await deploy(withRecord((old) => old.score))
      expect(await player.query('state')).toEqual({ score: 10, record: 10 })
    }))

  it('does not run again once a command has succeeded', () =>
    afterTenCoins(async ({ player, deploy }) => {
      await deploy(withRecord(() => 1))
      await player.ring(3_600_000)
      await deploy(withRecord(() => 2))
      expect(await player.query('state')).toEqual({ score: 10, record: 1 })
    }))

  it('that is removed too early fails the entities that need it, until it is restored', () =>
    afterTenCoins(async ({ player, deploy }) => {
      await deploy(withRecord(() => 1))
      await deploy(game({ version: 2 }))
      expect(await errorOf(player.query('state'))).toMatch(/^SUSPENDED: .*migrations\[1\] has been removed/)
      await deploy(withRecord(() => 1))
      expect(await player.query('state')).toEqual({ score: 10, record: 1 })
    }))
})

describe('a canary with a higher version that has acknowledged nothing', () => {
  const reject = (): never => {
    throw new RejectedError('NO')
  }
  const canary = (onCall: () => void, model: Model = {}) =>
    game({ version: 2, migrations: { 1: () => ({ score: -1 }) }, ...model }, onCall)
  type Use = (player: Player, cluster: SimulatedCluster) => Promise<unknown>
  const collect: Use = (player) => errorOf(player.collect())
  const wait: Use = (_, cluster) => cluster.clock.sleep('5s')

  it.each<[string, object, Use]>([
    ['its command threw', canary(fail), collect],
    ['its reducer threw', canary(() => {}, { events: { coin: fail } }), collect],
    ['it rejected a command', canary(reject), collect],
    ['it rejected enough for a snapshot', canary(reject), (...of) => Promise.all(upTo(99).map(() => collect(...of)))],
    ['it answered queries', canary(fail), (player) => Promise.all([player.query('score'), player.stateAt()])],
    ['it served a watcher', canary(fail), (player) => take(1, player.watch('score'))],
    ['its timer threw', canary(fail), wait],
    ['it trimmed the log', canary(fail, { retention: '1s' }), wait],
    ['it set the expiry timer', canary(fail, { expireAfter: '30d' }), wait],
    ['it evicted the entity', canary(reject), (...of) => collect(...of).then(() => of[1].clock.sleep('70s'))],
  ])('leaves the entities to the old version if %s', (_, next, use) =>
    afterTenCoins(async ({ app, cluster, player, deploy }) => {
      const unused = app.entity(Game, 'bob')
      if (use === wait) await player.ring(2_000)
      await deploy(next)
      await Promise.all([use(player, cluster), use(unused, cluster)])
      await deploy(Game)
      await cluster.clock.sleep('2s')
      expect(await player.collect()).toBe(use === wait ? 12 : 11)
      expect(await unused.collect()).toBe(1)
    }),
  )
})

describe('rebuildEntity', () => {
  it('applies all events with the current reducers, durably, and tells watchers', () =>
    afterTenCoins(async ({ app, cluster, player, deploy }) => {
      await deploy(FivePoints)
      const updates = take(2, player.watch('score'))
      await cluster.clock.sleep('1s')
      expect(await app.rebuildEntity(Game, 'ann')).toEqual({ revision: 11, state: { score: 50 } })
      expect((await updates).map(({ value }) => value)).toEqual([10, 50])
      await deploy(game({ version: 2 }))
      expect(await player.collect()).toBe(51)
      expect(await player.stateAt(11)).toEqual({ revision: 11, state: { score: 50 } })
    }))

  it('commits nothing in a dry run', () =>
    afterTenCoins(async ({ app, player, deploy }) => {
      await deploy(FivePoints)
      expect(await app.rebuildEntity(Game, 'ann', { dryRun: true })).toEqual({ revision: 10, state: { score: 50 } })
      expect(await player.stateAt()).toEqual({ revision: 10, state: { score: 10 } })
    }))

  it('keeps the state as of the revision `from`', () =>
    afterTenCoins(async ({ app, deploy }) => {
      await deploy(FivePoints)
      expect((await app.rebuildEntity(Game, 'ann', { from: 8 })).state).toEqual({ score: 18 })
    }))

  it('loses no call that is made at the same time', () =>
    afterTenCoins(async ({ app, player }) => {
      await Promise.all([player.collect(), app.rebuildEntity(Game, 'ann'), player.collect(), player.collect()])
      expect(await player.query('score')).toBe(13)
    }))

  it('ignores the events from before a deletion', () =>
    afterTenCoins(async ({ app, player }) => {
      await app.deleteEntity(Game, 'ann')
      await player.collect()
      expect((await app.rebuildEntity(Game, 'ann')).state).toEqual({ score: 1 })
    }))

  it.each<[string, Model, string, number | undefined, RegExp]>([
    ['a reducer fails', { events: { coin: fail } }, 'ann', 3, /^COMMAND_FAILED: .*event coin of commit 4.*a bug/],
    ['a reducer is missing', { events: { gem: fail } }, 'ann', undefined, /^COMMAND_FAILED: .*has no event "coin"/],
    ['the log was trimmed', { retention: '1s' }, 'ann', undefined, /^COMPACTED: .*rebuild from 10$/],
    ['the revision was trimmed', { retention: '1s' }, 'ann', 3, /^COMPACTED: commit 3 /],
    ['the revision is too high', {}, 'ann', 11, /^INVALID_ARGUMENT: from is 11/],
    ['the entity does not exist', {}, 'bob', undefined, /^NOT_FOUND: game\/bob does not exist/],
  ])('fails and changes nothing if %s', (_, model, id, from, expected) =>
    afterTenCoins(
      async ({ app, cluster, player, deploy }) => {
        await deploy(game(model))
        await cluster.clock.sleep('5s')
        expect(await errorOf(app.rebuildEntity(Game, id, { from }))).toMatch(expected)
        expect(await player.stateAt()).toEqual({ revision: 10, state: { score: 10 } })
      },
      game({ retention: model.retention ?? '1h' }),
    ),
  )
})
