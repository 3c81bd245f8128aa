/** What a developer is told after a mistake in the setup of a page or its server. */
import { describe, expect, it } from 'vitest'
import { type Exposure, expose, fn } from '../../../../src/app/index.js'
import type { Client, ClientError } from '../../../../src/browser/index.js'
import { expensive } from '../../../support/cases.js'
import { inLiveRoom, liveRoom, Probe } from '../../runtime/entities/live-fixture.js'
import { Board, SocketWorld } from './fixtures.js'

const Room = liveRoom(new Probe())
const greet = fn('greet', () => 'hello')

type Mistake = (client: Client, onError: (error: ClientError) => void) => unknown

/** Returns the messages of the errors that a page gets. */
async function errorsOf(exposures: Exposure[], caller: string | null, mistake: Mistake): Promise<string[]> {
  const messages: string[] = []
  await inLiveRoom({}, async (fixture) => {
    const world = new SocketWorld(fixture, { expose: exposures })
    await world.startServer()
    await mistake(world.connect({ token: () => caller }) as unknown as Client, ({ message }) => messages.push(message))
    await world.sleep(1_000)
    await world.close()
  })
  return messages
}

const roomOf = (client: Client) => client.entity('room', 'a')
const ignore = () => {}

const setInput: Mistake = (client, onError) => {
  roomOf(client).live.watch('world', ignore)
  roomOf(client).live.setInput('up', { onError })
}

describe('the error for something that is not exposed says what to change', () => {
  const exposures = [
    expose(Room, { views: ['score'], live: { views: ['world'] }, authorize: 'everybody' }),
    expose(greet, { authorize: 'everybody' }),
  ]

  expensive(it).each<[string, Mistake]>([
    [
      '"rooms" is not exposed; check the name',
      (client, fail) => client.entity('rooms', 'a').query('score').catch(fail),
    ],
    ['command "x" of "room" is not exposed; list it under commands', (client, fail) => roomOf(client).x!().catch(fail)],
    ['view "x" of "room" is not exposed; list it under views', (client, fail) => roomOf(client).query('x').catch(fail)],
    ['list it under views', (client, onError) => roomOf(client).watch('mine', ignore, { onError })],
    ['list it under live.views', (client, onError) => roomOf(client).live.watch('mine', ignore, { onError })],
    ['"world" of "room" is a live view', (client, onError) => roomOf(client).watch('world', ignore, { onError })],
    [
      '"score" of "room" is a durable view',
      (client, onError) => roomOf(client).live.watch('score', ignore, { onError }),
    ],
    ['pass live: { input: true }', setInput],
    ['list it under signals', (client, fail) => client.getRun('greet', 'a').signal('x').catch(fail)],
    ['list it under operations', (client, fail) => client.getRun('greet', 'a').cancel().catch(fail)],
  ])('%s', async (advice, mistake) => {
    expect(await errorsOf(exposures, 'ann', mistake)).toEqual([expect.stringContaining(advice)])
  })
})

it('the error for an anonymous input says how a caller gets a name', async () => {
  const exposure = expose(Room, { live: { views: ['world'], input: true }, authorize: 'everybody' })
  expect(await errorsOf([exposure], null, setInput)).toEqual([expect.stringMatching(/authenticate.*reconnect/)])
})

it.each<[string, Exposure, (() => string) | undefined, number]>([
  [
    'a live view without authenticate',
    expose(Room, { live: { views: ['world', 'mine'] }, authorize: 'everybody' }),
    undefined,
    1,
  ],
  [
    'a view with presence, without authenticate',
    expose(Room, { views: ['score'], authorize: 'everybody' }),
    undefined,
    1,
  ],
  [
    'a live view with authenticate',
    expose(Room, { live: { views: ['world'] }, authorize: 'everybody' }),
    () => 'ann',
    0,
  ],
  [
    'a view without presence or authenticate',
    expose(Board, { views: ['items'], authorize: 'everybody' }),
    undefined,
    0,
  ],
])('a server warns if nobody can be present: %s', (_, exposure, authenticate, warnings) =>
  inLiveRoom({}, async (fixture) => {
    const world = new SocketWorld(fixture, { expose: [exposure], authenticate })
    await world.startServer()
    expect(world.logs.filter((line) => line.includes('without the option authenticate'))).toHaveLength(warnings)
    await world.close()
  }),
)

it('the log of a failed tick says that a changed live state needs a new version', () =>
  inLiveRoom({}, async (fixture) => {
    const world = new SocketWorld(fixture, {
      expose: [expose(Room, { live: { views: ['world'] }, authorize: 'everybody' })],
    })
    await world.startServer()
    fixture.probe.isBroken = true
    roomOf(world.connect({ token: () => 'ann' }) as unknown as Client).live.watch('world', ignore)
    await world.sleep(1_000)
    expect(JSON.stringify(fixture.hosts.map(({ logs }) => logs))).toContain("raise the entity's version")
    await world.close()
  }))
