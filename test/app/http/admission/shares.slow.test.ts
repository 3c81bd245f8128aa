// Watches and ticks are shared among clients: one cannot take them all.
import { describe, expect, it } from 'vitest'
import config, { Matchmaker, Room } from '../../../../docs/snippets/games/app.js'
import { WATCH_BYTES } from '../../../../src/app/http/limits.js'
import { gatewayLimitsFor } from '../../../../src/app/process/browser-limits.js'
import { scenario, upTo } from '../../runtime/entities/fixtures.js'
import { Board, SocketWorld, withSockets } from '../socket/fixtures.js'
import { Page } from './page.js'

const DEFAULT_HOST = gatewayLimitsFor(512)
const [OFFICE, HOME, CAFE] = ['192.0.2.1', '192.0.2.2', '192.0.2.3']

/** Opens a page that watches `count` boards, and gives it a second. */
async function openBoards(world: SocketWorld, address: string, caller: string | null, count: number): Promise<Page> {
  const page = new Page(world, address, caller)
  for (const n of upTo(count)) page.watch('board', `${address} ${n}`, 'items')
  await world.sleep(1_000)
  return page
}

describe('a default host', () => {
  it.each([
    ['a caller', 'eve'],
    ['an anonymous visitor', null],
  ])('gives %s an eighth of its watches, and serves the next at the same address', (_, caller) =>
    withSockets({ limits: DEFAULT_HOST }, async (world) => {
      const eve = new Page(world, OFFICE, caller)
      for (const n of upTo(800)) eve.watch('board', String(n), 'items')
      await world.sleep(2_000)
      expect(eve.served.size).toBe(DEFAULT_HOST.watchesMax / 8)
      expect((await openBoards(world, OFFICE, caller && 'ann', 5)).served.size).toBe(5)
    }),
  )
})

describe('a nearly full server refuses first', () => {
  const roomy = { watches: 1_000 }

  it.each([
    { who: 'the address that holds the most', perAddress: roomy, eve: [OFFICE, 'eve'], ann: [HOME, 'ann'] },
    { who: 'the caller that holds the most', perAddress: false, eve: [OFFICE, 'eve'], ann: [OFFICE, 'ann'] },
    { who: 'the anonymous page that holds the most', perAddress: false, eve: [OFFICE, null], ann: [OFFICE, null] },
  ] as const)('$who', ({ perAddress, eve, ann }) =>
    withSockets({ limits: { watchesMax: 50 }, clientLimits: { perCaller: roomy, perAddress } }, async (world) => {
      const greedy = await openBoards(world, eve[0], eve[1], 60)
      expect(greedy.served.size).toBe(40)
      expect((await openBoards(world, ann[0], ann[1], 5)).served.size).toBe(5)
      expect(greedy.served.size).toBe(40)
    }),
  )
})

it("an anonymous page cannot take all watches of its address's anonymous visitors", () =>
  withSockets({ clientLimits: { perAddress: { watches: 100 } } }, async (world) => {
    expect((await openBoards(world, OFFICE, null, 60)).served.size).toBe(40)
    expect((await openBoards(world, OFFICE, null, 5)).served.size).toBe(5)
  }))

it('a process without free memory admits only the reserved watches, and more once it has some', () => {
  let freeBytes = -1
  return withSockets({ limits: { reservedWatches: 10 }, deps: { freeBytes: () => freeBytes } }, async (world) => {
    const page = await openBoards(world, OFFICE, 'ann', 20)
    expect(page.served.size).toBe(8)
    freeBytes = 100 * WATCH_BYTES
    await world.sleep(10_000)
    expect(page.served.size).toBe(20)
  })
})

it("a socket's wait for a result counts as a watch", () =>
  withSockets({ clientLimits: { perCaller: { watches: 2 } } }, async (world) => {
    const client = world.connect({ token: () => 'eve' })
    for (const id of ['a', 'b']) {
      const run = await client.start('votes', undefined, { id })
      run.result().catch(() => {})
    }
    await world.sleep(1_000)
    expect((await openBoards(world, OFFICE, 'eve', 1)).served.size).toBe(0)
  }))

it("one address cannot fill an entity's host with polls through several servers", () =>
  scenario({ modules: [Board], limits: { visitorPollsMax: 50 } }, async (fixture) => {
    const worlds = upTo(3).map(() => new SocketWorld(fixture, {}))
    let served = 0
    for (const world of worlds) {
      await world.startServer()
      served += (await openBoards(world, OFFICE, 'eve', 30)).served.size
    }
    expect(served).toBe(40)
    expect((await openBoards(worlds[0]!, HOME, 'ann', 5)).served.size).toBe(5)
    for (const world of worlds) await world.close()
  }))

describe('the rooms of the guide to games', () => {
  /** A room ticks five times a second, and a caller has 400 ticks. */
  const ROOMS_PER_CALLER = 80

  function withRooms(clientLimits: object, body: (world: SocketWorld) => Promise<void>): Promise<void> {
    return scenario({ modules: [Matchmaker, Room] }, async (fixture) => {
      const world = new SocketWorld(fixture, { expose: config.expose, clientLimits })
      await world.startServer()
      await Promise.all(upTo(100).map((n) => fixture.app.entity(Room, String(n)).openFor(['bob'])))
      await body(world)
      await world.close()
    })
  }

  const watchRooms = (page: Page, numbers: number[]) => numbers.map((n) => page.watch('room', String(n), 'players'))

  it('tick for one player only up to its quota, which leaves room for the next', () =>
    withRooms({}, async (world) => {
      const eve = new Page(world, OFFICE, 'eve')
      watchRooms(eve, upTo(100))
      const ann = new Page(world, OFFICE, 'ann')
      watchRooms(ann, [99])
      await world.sleep(12_000)
      expect(eve.served.size).toBe(ROOMS_PER_CALLER)
      expect(ann.served.size).toBe(1)
      expect([...eve.errors]).toEqual([expect.stringContaining('clientLimits.perCaller.ticksPerSecond')])
    }))

  it('count when only a live view is watched', () =>
    withRooms({ perCaller: { ticksPerSecond: 10 } }, async (world) => {
      const { client } = new Page(world, OFFICE, 'eve')
      const served = new Set<number>()
      for (const n of upTo(3))
        client.entity('room', String(n)).live.watch('moods', () => served.add(n), { onError() {} })
      await world.sleep(2_000)
      expect(served.size).toBe(2)
    }))

  it('count until they have stopped, so that a player cannot keep more ticking by going round', () =>
    withRooms({ perCaller: { ticksPerSecond: 10 } }, async (world) => {
      const eve = new Page(world, OFFICE, 'eve')
      const stops = watchRooms(eve, [1, 2])
      await world.sleep(1_000)
      for (const stop of stops) stop()
      watchRooms(eve, [3, 4])
      await world.sleep(3_000)
      expect(eve.served.size).toBe(2)
      await world.sleep(25_000)
      expect(eve.served.size).toBe(4)
    }))

  it('count once for an address, however many of its players are in them', () =>
    withRooms({ perAddress: { ticksPerSecond: 10 } }, async (world) => {
      const pages = []
      for (const [n, room] of [1, 1, 1, 2, 2, 3].entries()) {
        pages.push(new Page(world, OFFICE, `guest ${n}`))
        watchRooms(pages[n]!, [room])
        await world.sleep(200)
      }
      const outsider = new Page(world, CAFE, 'ann')
      watchRooms(outsider, [3])
      await world.sleep(1_000)
      expect([...pages, outsider].map(({ served }) => served.size)).toEqual([1, 1, 1, 1, 1, 0, 1])
    }))
})
