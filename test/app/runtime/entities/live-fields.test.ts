import { describe, expect, it } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import type { Checkpoint } from '../../../../src/app/model/entity/live/types.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { readFailures } from '../../../../src/app/runtime/storage/inspect/failures.js'
import { sweep } from '../../../support/sweep.js'
import { scenario } from './fixtures.js'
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
  readonly start: (seats: readonly string[]) => object
  /** Changes the world in the first tick of this release's host. */
  readonly play?: (world: World) => unknown
  readonly everyTick?: (world: World) => unknown
}

function roomOf({ start, play, everyTick }: Release) {
  let hasPlayed = false
  return entity(
    'room',
    {
      shards: 1,
      initialState: () => ({ seats: [] as string[] }),
      events: { seated: (state, name: string) => void state.seats.push(name) },
    },
    {
      commands: { seat: (ctx, name: string) => ctx.emit('seated', name), close: (ctx) => ctx.delete() },
      live: {
        initialState: ({ seats }) => ({ ticks: 0, world: start(seats) as World }),
        tick(_, state) {
          state.ticks++
          if (!hasPlayed) play?.(state.world)
          hasPlayed = true
          everyTick?.(state.world)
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
  sweep(it).each<[string, Release, Release['start'], object]>([
    [
      'in a nested object',
      { start: () => ({ ball: { x: 0 } }), play: (world) => world.ball.x++ },
      () => ({ ball: { x: 0, spin: { rate: 2 } } }),
      { ball: { x: 1, spin: { rate: 2 } } },
    ],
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

describe('a restart with the same code adds nothing', () => {
  const randomWalls = () =>
    Object.fromEntries([...'abcdefghijklmnop'].filter(() => Math.random() < 0.3).map((cell) => [cell, 1]))
  const clear = (world: World) => Object.keys(world).map((key) => delete world[key])

  sweep(it).each<[string, Release['start']]>([
    ['if ticks have deleted fields', () => ({ gold: 1, silver: 2 })],
    ['if the durable state has grown', (seats) => Object.fromEntries(byName(seats, () => 1))],
    ['if the keys are random', randomWalls],
  ])('%s', async (_, start) => {
    expect(await playThrough({ start, play: clear }, { start })).toEqual({ world: {} })
  })
})

describe('the ticks fail, and keep the live state,', () => {
  const runners = (of: (seat: number) => object): Release => ({
    start: (seats) => ({ runners: seats.map((_, seat) => of(seat)) }),
  })

  sweep(it).each<[string, Release, string]>([
    [
      'if a new field differs between items',
      runners((team) => ({ x: 0, team })),
      'world.runners[].team starts with another value',
    ],
    ['if a field is renamed', runners(() => ({ left: 0 })), 'world.runners[].left may replace world.runners[].x'],
    ['if a field changes its type', runners(() => ({ x: [0] })), 'world.runners[].x has changed from number to array'],
    [
      'if they compute with a field that initialState does not show',
      { start: moved.start, everyTick: (world) => world.runners[2]!.fuel!-- },
      'state.world.runners[2].fuel is NaN',
    ],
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
