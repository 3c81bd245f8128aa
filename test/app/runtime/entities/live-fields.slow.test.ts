import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import type { Checkpoint } from '../../../../src/app/model/entity/live/types.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { readFailures } from '../../../../src/app/runtime/storage/inspect/failures.js'
import { scenario, setAppFormat } from './fixtures.js'
import { SHARD } from './live-fixture.js'
import { join } from './presence-fixture.js'

/** Each case has some of these fields. */
interface World {
  [name: string]: unknown
  ball: { x: number }
  runners: { x: number; fuel?: number }[]
  players: Map<string, object>
}

interface Release {
  readonly version?: number
  /** The app's format, which the first release sets. */
  readonly format?: number
  readonly durableMigrations?: Record<number, (old: never) => unknown>
  readonly migrations?: Record<
    number,
    (old: { world: World }, state: { readonly seats: readonly string[] }) => object | null
  >
  readonly start: (seats: readonly string[]) => object
  /** Changes the world in the first tick of this release's host. */
  readonly play?: (world: World) => unknown
}

function roomOf({ version = 1, durableMigrations = {}, migrations = {}, start, play }: Release) {
  let hasPlayed = false
  return entity(
    'room',
    {
      shards: 1,
      version,
      migrations: durableMigrations,
      initialState: () => ({ seats: [] as string[] }),
      events: { seated: (state, name: string) => void state.seats.push(name) },
    },
    {
      commands: { seat: (ctx, name: string) => ctx.emit('seated', name), close: (ctx) => ctx.delete() },
      live: {
        initialState: ({ seats }) => ({ ticks: 0, world: start(seats) as World }),
        migrations,
        tick(_, state) {
          state.ticks++
          if (!hasPlayed) play?.(state.world)
          hasPlayed = true
        },
        views: {},
      },
    },
  )
}

/** Ann and Bob start a match, and Cid is seated later. Each further release then takes over the running match. */
async function playThrough(first: Release, ...others: Release[]): Promise<{ world: unknown; error?: string }> {
  let result: { world: unknown; error?: string } | undefined
  const Room = roomOf(first)
  await scenario({ modules: [Room] }, async ({ app, cluster, hosts: [host] }) => {
    const readCheckpoint = async () =>
      (await cluster.db.get<Checkpoint>(keys.index(SHARD, 'live', 'a')))!.state as { ticks: number; world: World }
    if (first.format !== undefined) await setAppFormat(cluster, first.format)
    const room = app.entity(Room, 'a')
    await Promise.all([room.seat('ann'), room.seat('bob')])
    join(app, 'ann')
    await cluster.clock.sleep('2s')
    await room.seat('cid')
    let ticks = 0
    for (const release of others) {
      await host!.close()
      ticks = (await readCheckpoint()).ticks
      await host!.restart({ modules: [roomOf(release)] })
      await cluster.clock.sleep('5s')
    }
    const [failure] = await readFailures(cluster.db, { shard: SHARD, id: 'a' })
    const checkpoint = await readCheckpoint()
    expect(checkpoint.ticks > ticks).toBe(failure === undefined)
    result = { world: checkpoint.world, ...(failure && { error: failure.error }) }

    await room.close()
    expect(await cluster.db.get(keys.index(SHARD, 'live', 'a', 'origin'))).toBeUndefined()
  })
  return result!
}

const byName = (seats: readonly string[], of: (seat: number) => unknown) =>
  seats.map((name, seat) => [name, of(seat)] as const)
const moved: Release = {
  start: (seats) => ({ runners: seats.map(() => ({ x: 0 })) }),
  play: (world) => world.runners.push({ x: 7 }),
}

describe('a running match gets a new live field', () => {
  it.each<[string, Release, Release['start'], object]>([
    [
      'in a nested object',
      { start: () => ({ ball: { x: 0 } }), play: (world) => world.ball.x++ },
      () => ({ ball: { x: 0, spin: { rate: 2 } } }),
      { ball: { x: 1, spin: { rate: 2 } } },
    ],
    [
      'whose value follows from the key',
      { start: (seats) => Object.fromEntries(byName(seats, () => ({}))) },
      (seats) => Object.fromEntries(byName(seats, (team) => ({ team }))),
      { ann: { team: 0 }, bob: { team: 1 } },
    ],
    ['that starts at random', { start: () => ({}) }, () => ({ wind: Math.random() }), { wind: expect.any(Number) }],
  ])('%s', async (_, first, start, world) => {
    expect(await playThrough(first, { start })).toEqual({ world })
  })

  it('once, so that a tick can delete it', async () => {
    const start = () => ({ bonus: 1 })
    const taken = { start, play: (world: World) => delete world.bonus }
    expect(await playThrough({ start: () => ({}) }, taken, { start })).toEqual({ world: {} })
  })
})

describe.each<[string, Release, Release['start'], object]>([
  [
    'in all items of a list, including those that ticks have added',
    moved,
    (seats) => ({ runners: seats.map(() => ({ x: 0, hits: [] })) }),
    { runners: [0, 0, 7].map((x) => ({ x, hits: [] })) },
  ],
  [
    'in the values of a Map',
    {
      start: (seats) => ({ players: new Map(byName(seats, () => ({}))) }),
      play: (world) => world.players.delete('ann'),
    },
    (seats) => ({ players: new Map(byName(seats, () => ({ hp: 3 }))) }),
    { players: new Map([['bob', { hp: 3 }]]) },
  ],
  [
    'in the entries of an object whose keys are ids',
    {
      start: (seats) => Object.fromEntries(byName(seats, () => ({}))),
      play: (world) => Object.assign(world, { cid: {} }),
    },
    (seats) => Object.fromEntries(byName(seats, () => ({ hp: 3 }))),
    { ann: { hp: 3 }, bob: { hp: 3 }, cid: { hp: 3 } },
  ],
])('a new field %s', (_, first, start, world) => {
  it('fails the ticks, because only a migration knows its value', async () => {
    const { error } = await playThrough(first, { start })
    expect(error).toMatch(/is in the items of a collection.*live\.migrations/)
  })

  it('is added until the upgrade is finalized', async () => {
    expect(await playThrough({ ...first, format: 9 }, { start })).toEqual({ world })
  })
})

describe('a restart with the same code adds nothing', () => {
  const randomWalls = () =>
    Object.fromEntries([...'abcdefghijklmnop'].filter(() => Math.random() < 0.3).map((cell) => [cell, 1]))
  const clear = (world: World) => Object.keys(world).map((key) => delete world[key])

  it.each<[string, Release['start']]>([
    ['if ticks have deleted fields', () => ({ gold: 1, silver: 2 })],
    ['if the durable state has grown', (seats) => Object.fromEntries(byName(seats, () => 1))],
    ['if the keys are random', randomWalls],
  ])('%s', async (_, start) => {
    expect(await playThrough({ start, play: clear }, { start })).toEqual({ world: {} })
  })

  it('if the match has begun without a field that nearly all matches have', async () => {
    const random = vi.spyOn(Math, 'random').mockReturnValue(0)
    onTestFinished(() => random.mockRestore())
    const start = () => (Math.random() === 0 ? {} : { bonus: 1 })
    expect(await playThrough({ start, play: () => random.mockRestore() }, { start })).toEqual({ world: {} })
  })
})

describe('the ticks fail, and keep the live state,', () => {
  const runners = (of: (seat: number) => object): Release => ({
    start: (seats) => ({ runners: seats.map((_, seat) => of(seat)) }),
  })

  it.each<[string, Release, string]>([
    [
      'if a new field differs between items',
      runners((team) => ({ x: 0, team })),
      'world.runners[].team starts with another value',
    ],
    ['if a field is renamed', runners(() => ({ left: 0 })), 'world.runners[].left may replace world.runners[].x'],
    ['if a field changes its type', runners(() => ({ x: [0] })), 'world.runners[].x has changed from number to array'],
  ])('%s', async (_, next, error) => {
    expect(await playThrough(moved, next)).toEqual({
      world: { runners: [{ x: 0 }, { x: 0 }, { x: 7 }] },
      error: expect.stringContaining(error),
    })
  })

  it('until the release is rolled back', async () => {
    const { error } = await playThrough(
      moved,
      runners(() => ({ left: 0 })),
      { start: moved.start },
    )
    expect(error).toBeUndefined()
  })
})

describe('a higher version', () => {
  const start = () => ({ runners: [] })
  const first: Release = { start, play: (world) => world.runners.push({ x: 7 }) }
  const mapRunners = (convert: (runner: World['runners'][number]) => object) => (old: { world: World }) => ({
    ...old,
    world: { runners: old.world.runners.map(convert) },
  })
  const refuel = mapRunners(({ x, fuel = 0 }) => ({ x, fuel: fuel + 5 }))
  const double = mapRunners(({ x, fuel }) => ({ x, fuel: 2 * fuel! }))
  const second: Release = { version: 2, start, migrations: { 1: refuel } }
  const broken: Release = { ...second, migrations: { 1: (old) => JSON.parse(`${old.world.runners.pop()}`) } }

  it.each<[string, Release[], object]>([
    ['migrates the objects that ticks have created, once', [second, second], { runners: [{ x: 7, fuel: 5 }] }],
    ['keeps the match without a migration', [{ version: 2, start }], { runners: [{ x: 7 }] }],
    [
      'runs the migrations of skipped versions in order',
      [{ version: 4, start, migrations: { 1: refuel, 3: double } }],
      { runners: [{ x: 7, fuel: 10 }] },
    ],
    [
      'adds the new fields of initialState',
      [{ ...second, start: () => ({ runners: [], wind: 1 }) }],
      { runners: [{ x: 7, fuel: 5 }], wind: 1 },
    ],
    [
      'takes a new field of items from its migration',
      [{ ...second, start: () => ({ runners: [{ x: 0, fuel: 1 }] }) }],
      { runners: [{ x: 7, fuel: 5 }] },
    ],
    [
      'gives a migration the durable state',
      [{ ...second, migrations: { 1: (old, { seats }) => ({ ...old, world: { ...old.world, seats } }) } }],
      { runners: [{ x: 7 }], seats: ['ann', 'bob', 'cid'] },
    ],
    ['starts again if a migration returns null', [{ ...second, migrations: { 1: () => null } }], { runners: [] }],
    ['continues once its migration is repaired', [broken, second], { runners: [{ x: 7, fuel: 5 }] }],
    ['can be rolled back if its migration fails', [broken, { start }], { runners: [{ x: 7 }] }],
  ])('%s', async (_, releases, world) => {
    expect(await playThrough(first, ...releases)).toEqual({ world })
  })

  const migrating = (migrate: (old: object, state: { seats: string[] }) => unknown): Release => ({
    ...second,
    migrations: { 1: migrate as never },
  })

  it.each<[string, Release, string]>([
    ['throws', broken, 'live.migrations[1] failed'],
    ['returns nothing', migrating(() => {}), 'or null to start again'],
    ['sets a field to undefined', migrating((old) => ({ ...old, ticks: undefined })), 'live.ticks is undefined'],
    ['drops a field', migrating((old) => ({ ...old, world: {} })), 'live.world.runners is missing'],
    ['computes NaN', { ...second, migrations: { 1: double } }, 'live.world.runners[0].fuel is NaN'],
    ['is asynchronous', migrating(async (old) => old), 'must be synchronous'],
    ['changes the durable state', migrating((_, { seats }) => seats.pop()), 'only reducers may'],
    ['is missing for a renamed field', { version: 2, start: () => ({ racers: [] }) }, 'may replace world.runners'],
  ])('keeps the checkpoint if a migration %s', async (_, next, error) => {
    expect(await playThrough(first, next)).toEqual({
      world: { runners: [{ x: 7 }] },
      error: expect.stringContaining(error),
    })
  })

  it('does not skip a migration that has been removed', async () => {
    const { error } = await playThrough(first, broken, { version: 2, start })
    expect(error).toContain('live.migrations[1] failed: it has been removed')
  })

  it('does not leave a migrated match to a lower version', async () => {
    expect(await playThrough(first, second, { start })).toEqual({
      world: { runners: [{ x: 7, fuel: 5 }] },
      error: expect.stringContaining('stored by version 2'),
    })
  })

  it('finds new fields with the migrated durable state from the start of the match', async () => {
    const durableMigrations = { 1: ({ seats }: { seats: string[] }) => ({ seats: seats.map((name) => `@${name}`) }) }
    const next: Release = { version: 2, durableMigrations, start: (seats) => ({ runners: [], seats: [...seats] }) }
    expect(await playThrough(first, next)).toEqual({ world: { runners: [{ x: 7 }], seats: ['@ann', '@bob'] } })
  })

  it('cannot convert the live state in a second argument of initialState', () => {
    const live = { initialState: (_: unknown, old?: object) => old ?? {}, tick() {}, views: {} }
    const model = { version: 2, initialState: () => ({}), events: {} }
    expect(() => entity('room', model, { commands: {}, live })).toThrow('live.migrations')
  })

  it('is needed for a migration', () => {
    expect(() => roomOf({ ...second, version: 1 })).toThrow('a key of live.migrations')
  })
})
