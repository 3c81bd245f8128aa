// Who counts as present in a room whose view, and not its rule, keeps strangers out.
import { expect, it } from 'vitest'
import { entity, expose, RejectedError } from '../../../../src/app/index.js'
import type { Client } from '../../../../src/browser/index.js'
import { expensive } from '../../../support/cases.js'
import { scenario } from '../../runtime/entities/fixtures.js'
import { SocketWorld } from './fixtures.js'

type Door = 'opens' | 'rejects' | 'throws' | 'fills up'

const Club = entity(
  'club',
  {
    shards: 1,
    initialState: () => ({ door: 'opens' as Door, log: [] as string[] }),
    events: {
      set: (state, door: Door) => Object.assign(state, { door }),
      logged: (state, line: string) => state.log.push(line),
    },
  },
  {
    createdBy: ['set'],
    commands: {
      set: (ctx, door: Door) => ctx.emit('set', door),
      join: (ctx) => ctx.emit('set', 'opens'),
      who: (ctx) => [...ctx.present],
    },
    views: {
      log: (state) => state.log,
      inside({ door, log }) {
        if (door === 'rejects') throw new RejectedError('NO_MEMBER')
        if (door === 'throws') throw new Error('a bug')
        if (door === 'fills up' && log.at(-1) === '+eve') throw new RejectedError('FULL')
        return log
      },
    },
    presence: {
      grace: '1s',
      onConnect: (ctx, caller) => ctx.emit('logged', `+${caller}`),
      onDisconnect: (ctx, caller) => ctx.emit('logged', `-${caller}`),
    },
  },
)

function withClub(body: (world: SocketWorld) => Promise<void>): Promise<void> {
  return scenario({ modules: [Club] }, async (fixture) => {
    const exposure = expose(Club, { commands: ['who', 'join'], views: ['inside'], authorize: 'everybody' })
    const world = new SocketWorld(fixture, { expose: [exposure] })
    await world.startServer()
    await body(world)
    await world.close()
  })
}

function watchAsEve(world: SocketWorld) {
  const club = (world.connect({ token: () => 'eve' }) as unknown as Client).entity('club', 'a')
  club.watch('inside', () => {}, { onError() {} })
  return club
}

expensive(it).each<[(Door | 'is missing')[], string[]]>([
  [['rejects'], []],
  [['throws'], []],
  [['fills up'], ['+eve']],
  [['rejects', 'opens'], ['+eve']],
  [['is missing', 'rejects'], []],
  [['is missing', 'opens'], ['+eve']],
  [['opens', 'throws'], ['+eve']],
  [
    ['opens', 'rejects', 'opens'],
    ['+eve', '-eve', '+eve'],
  ],
  [['opens', 'is missing', 'rejects'], []],
])('if a watched view %j, the members see %j', (doors, log) =>
  withClub(async (world) => {
    const { app } = world.fixture
    for (const [at, door] of doors.entries()) {
      if (door === 'is missing') await app.deleteEntity(Club, 'a')
      else await app.entity(Club, 'a').set(door)
      if (at === 0) watchAsEve(world)
      await world.sleep(2_500)
    }
    expect(await app.entity(Club, 'a').query('log')).toEqual(log)
  }),
)

it('a rejected watcher who joins is present for the next command', () =>
  withClub(async (world) => {
    await world.fixture.app.entity(Club, 'a').set('rejects')
    const club = watchAsEve(world)
    await world.sleep(3_000)
    await club.join!()
    expect(await club.who!()).toEqual(['eve'])
  }))

expensive(it).each(['rejects', 'throws'] as const)('a command runs behind a watch whose view %s', (door) =>
  withClub(async (world) => {
    await world.fixture.app.entity(Club, 'a').set(door)
    expect(await watchAsEve(world).who!()).toEqual([])
  }),
)
