import { expect, it } from 'vitest'
import { z } from 'zod'
import { entity, expose } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { fingerprintOf } from '../../../../src/app/runtime/owner/quarantine.js'
import type { Client } from '../../../../src/browser/index.js'
import { scenario, take, upTo } from '../../runtime/entities/fixtures.js'
import { SocketWorld } from './fixtures.js'

const Page = entity(
  'page',
  {
    shards: 1,
    initialState: () => ({ text: '' }),
    events: {
      filled(state) {
        state.text = LARGE
      },
    },
  },
  {
    schemas: { copy: [z.int()] },
    commands: { fill: (ctx) => ctx.emit('filled') },
    views: { copy: (state, _number: number) => state.text, mine: { perCaller: ({ state }) => state.text } },
  },
)
const LARGE = 'x'.repeat(30_000)
const ROOM_FOR_24 = { watchedViewBytesMax: 24 * LARGE.length }
const [OFFICE, HOME] = ['192.0.2.1', '192.0.2.2']

type View = [name: string, ...args: unknown[]]

function withPage(limits: object, body: (world: SocketWorld) => Promise<void>): Promise<void> {
  return scenario({ modules: [Page], limits }, async (fixture) => {
    const world = new SocketWorld(fixture, {
      expose: [expose(Page, { views: ['copy', 'mine'], authorize: 'everybody' })],
    })
    await world.startServer()
    world.address = OFFICE
    await body(world)
    await world.close()
  })
}

/** Returns a list that collects the values and error codes of all the watches. */
function watch(world: SocketWorld, caller: string | null, views: View[]): unknown[] {
  const client = world.connect(caller === null ? {} : { token: () => caller }) as unknown as Client
  const seen: unknown[] = []
  for (const view of views)
    client.entity('page', 'a').watch(view, (value) => seen.push(value), { onError: ({ code }) => seen.push(code) })
  return seen
}

const copies = (count: number) => upTo(count).map((n): View => ['copy', n])

it.each([
  { what: 'arguments of a caller', callers: ['eve'], views: copies(30), honest: OFFICE },
  { what: 'arguments of an anonymous visitor', callers: [null], views: copies(30), honest: OFFICE },
  { what: 'guests of an address', callers: upTo(30).map(String), views: [['mine'] as View], honest: HOME },
])("the many $what get only a part of a host's memory", ({ callers, views, honest }) =>
  withPage(ROOM_FOR_24, async (world) => {
    await world.fixture.app.entity(Page, 'a').fill()
    const attacks = callers.map((caller) => watch(world, caller, views))
    await world.sleep(2_500)
    world.address = honest
    const seen = watch(world, 'ann', [['copy', 0]])
    await world.sleep(500)
    expect(attacks.flat().filter((value) => value === LARGE).length).toBeLessThanOrEqual(8)
    expect(seen).toEqual([LARGE])
  }),
)

it("values that grow later take only their client's part, and others who share one keep it", () =>
  withPage(ROOM_FOR_24, async (world) => {
    const attack = watch(world, 'eve', copies(30))
    await world.sleep(500)
    const seen = watch(world, 'ann', [['copy', 30]])
    await world.sleep(500)
    await world.fixture.app.entity(Page, 'a').fill()
    await world.sleep(2_500)
    expect(attack.filter((value) => value === LARGE).length).toBeLessThanOrEqual(8)
    expect(seen).toEqual(['', LARGE])
  }))

it("anonymous visitors cannot take the feeds of the app's own code", () =>
  withPage({ entityFeedsMax: 10 }, async (world) => {
    watch(world, null, copies(10))
    await world.sleep(500)
    const updates = world.fixture.app.entity(Page, 'a').watch(['copy', 0])
    expect(await take(1, updates)).toMatchObject([{ value: '' }])
  }))

it('a watched view recovers from its quarantine, although the state does not change', () =>
  withPage({}, async (world) => {
    const { app, cluster } = world.fixture
    const quarantined = [fingerprintOf({ handler: 'the view copy', input: encode([1]) })]
    await cluster.db.put(keys.entity({ shard: { app: 'test', type: 'page', number: 0 }, id: 'a' }), {
      reason: '',
      ttlMs: 60_000,
      quarantined,
    })
    const seen = watch(world, 'ann', copies(1))
    await world.sleep(500)
    await app.resumeEntity(Page, 'a')
    await world.sleep(4_000)
    expect(seen).toEqual(['COMMAND_FAILED', ''])
  }))
