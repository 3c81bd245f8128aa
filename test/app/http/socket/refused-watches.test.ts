import { expect, it } from 'vitest'
import { entity, expose } from '../../../../src/app/index.js'
import type { Client } from '../../../../src/browser/index.js'
import { scenario } from '../../runtime/entities/fixtures.js'
import { SocketWorld } from './fixtures.js'

const TEXT = 'x'.repeat(30_000)

const Hall = entity(
  'hall',
  {
    shards: 1,
    initialState: () => ({ arrivals: [] as string[] }),
    events: { arrived: (state, caller: string) => void state.arrivals.push(caller) },
  },
  {
    commands: { open() {}, who: (ctx) => [...ctx.present] },
    views: {
      arrivals: (state) => state.arrivals,
      mine: { perCaller: ({ state }) => ({ arrivals: state.arrivals, text: TEXT }) },
    },
    presence: { onConnect: (ctx, caller) => ctx.emit('arrived', caller) },
    live: { initialState: () => ({}), tick() {}, views: { seat: { perCaller: () => TEXT } } },
  },
)

function withHall(limits: object, body: (world: SocketWorld) => Promise<void>): Promise<void> {
  return scenario({ modules: [Hall], limits }, async (fixture) => {
    const parts = { commands: ['who'], views: ['mine'], live: { views: ['seat'] } } as const
    const world = new SocketWorld(fixture, { expose: [expose(Hall, { ...parts, authorize: 'everybody' })] })
    await fixture.app.entity(Hall, 'a').open()
    await world.startServer()
    await body(world)
    await world.close()
  })
}

/** Opens a page that watches the hall, and collects its values and error codes. */
function enter(world: SocketWorld, caller: string, view: 'mine' | 'seat') {
  const hall = (world.connect({ token: () => caller }) as unknown as Client).entity('hall', 'a')
  const seen: unknown[] = []
  const watched = view === 'seat' ? hall.live : hall
  watched.watch(view, (value) => seen.push(value), { onError: ({ code }) => seen.push(code) })
  return { hall, seen }
}

it.each([
  { view: 'mine', limits: { entityFeedsMax: 2 } },
  { view: 'seat', limits: { entityFeedsMax: 2 } },
  { view: 'mine', limits: { watchedViewBytesMax: 12 * TEXT.length } },
] as const)('a watch of $view that exceeds $limits never makes its caller present', ({ view, limits }) =>
  withHall(limits, async (world) => {
    world.address = '192.0.2.1'
    const callers = ['ann', 'bob', 'cy', 'dee', 'eve', 'flo', 'gus']
    const pages = callers.map((caller) => enter(world, caller, view))
    await world.sleep(3_000)
    const served = callers.filter((_, at) => pages[at]!.seen.some((value) => value !== 'OVERLOADED'))
    expect(served.length).toBeGreaterThan(0)
    expect(served.length).toBeLessThan(callers.length)
    expect((await world.fixture.app.entity(Hall, 'a').query('arrivals')).toSorted()).toEqual(served)
  }),
)

it('a command that follows a refused watch runs, and its caller is not present', () =>
  withHall({ entityFeedsMax: 1 }, async (world) => {
    enter(world, 'ann', 'mine')
    await world.sleep(500)
    expect(await enter(world, 'eve', 'mine').hall.who!()).toEqual(['ann'])
  }))

it('the first value of an admitted watch shows its caller as present', () =>
  withHall({}, async (world) => {
    const { seen } = enter(world, 'ann', 'mine')
    await world.sleep(500)
    expect(seen).toMatchObject([{ arrivals: ['ann'] }])
  }))
