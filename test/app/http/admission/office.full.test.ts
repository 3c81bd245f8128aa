import { expect, it } from 'vitest'
import { Player } from '../../../../examples/arena/leaderboard.js'
import { Lobby } from '../../../../examples/arena/lobby.js'
import { Match } from '../../../../examples/arena/match.js'
import { expose, exposeList } from '../../../../src/app/index.js'
import { gatewayLimitsFor } from '../../../../src/app/process/browser-limits.js'
import { hostLimits } from '../../../../src/app/process/host-limits.js'
import { scenario, upTo } from '../../runtime/entities/fixtures.js'
import { SocketWorld, withSockets } from '../socket/fixtures.js'
import { Page } from './page.js'

const DEFAULT_HOST = gatewayLimitsFor(512)
const OFFICE = '192.0.2.1'

it.each([
  { who: 'signed-in users', callerOf: String, views: ['items', 'value', ['item', 0]] as const },
  { who: 'anonymous visitors', callerOf: () => null, views: ['items', 'value'] as const },
])('a default host serves a thousand $who behind one address, also while their pages move', ({ callerOf, views }) =>
  withSockets({ limits: DEFAULT_HOST, maxStreamDuration: '16s' }, async (world) => {
    const pages: Page[] = []
    for (const n of upTo(1_000)) {
      const page = new Page(world, OFFICE, callerOf(n))
      for (const view of views) page.watch('board', 'a', view as string)
      pages.push(page)
      await world.sleep(10)
    }
    await world.sleep(8_000)
    expect(world.sockets.length).toBeGreaterThan(1_200)
    expect(pages.flatMap(({ errors }) => [...errors])).toEqual([])
    expect(pages.filter(({ served }) => served.size === views.length)).toHaveLength(1_000)
  }),
)

it('a default host serves a thousand players in the lobby of the arena, behind one address', () =>
  scenario({ modules: [Lobby, Match, Player], limits: hostLimits(512) }, async (fixture) => {
    // The arena's own app.ts cannot be imported here, because its login connects to a real cluster.
    const exposures = [
      expose(Lobby, { commands: ['play'], views: ['hall', 'seat'], authorize: 'everybody' }),
      expose(Player, { views: ['totals'], authorize: 'everybody' }),
      exposeList(Player, 'byPoints', { name: 'top', prefix: [], reverse: true, limit: 10, authorize: 'everybody' }),
    ]
    const world = new SocketWorld(fixture, { limits: DEFAULT_HOST, expose: exposures })
    await world.startServer()
    await fixture.app.entity(Lobby, 'main').open()
    const pages: Page[] = []
    for (const n of upTo(1_000)) {
      const page = new Page(world, OFFICE, `guest#${n}`)
      page.watch('lobby', 'main', 'seat')
      page.watch('lobby', 'main', 'hall')
      page.watch('player', `guest#${n}`, 'totals')
      page.watchList('player', 'top')
      pages.push(page)
      await world.sleep(5)
    }
    await world.sleep(3_000)
    expect([...new Set(pages.flatMap(({ errors }) => [...errors]))]).toEqual([])
    expect(pages.filter(({ served }) => served.size === 4)).toHaveLength(1_000)
    expect((await fixture.app.entity(Lobby, 'main').query('hall')).onlineCount).toBe(1_000)
    await world.close()
  }))
