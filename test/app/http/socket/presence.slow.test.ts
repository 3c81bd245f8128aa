import { describe, expect, it } from 'vitest'
import { SocketPresence } from '../../../../src/app/http/socket/presence.js'
import { expose, type HttpAccess } from '../../../../src/app/index.js'
import type { Client } from '../../../../src/browser/index.js'
import { scenario } from '../../runtime/entities/fixtures.js'
import { Room } from '../../runtime/entities/presence-fixture.js'
import { Board, SocketWorld } from './fixtures.js'

interface RoomWorld {
  readonly world: SocketWorld
  /** Opens a page that watches the room. */
  open(caller: string | null): { client: Client; stop(): void }
  log(): Promise<readonly string[]>
  /** Replaces `authorize`. */
  authorize: (access: HttpAccess) => boolean | Promise<boolean>
}

function withRoom(body: (room: RoomWorld) => Promise<void>): Promise<void> {
  return scenario({ modules: [Room, Board] }, async (fixture) => {
    const authorize = (access: HttpAccess) => room.authorize(access)
    const world = new SocketWorld(fixture, {
      expose: [
        expose(Room, { commands: ['who'], views: ['log'], authorize }),
        expose(Board, { views: ['value', 'item'], authorize: 'everybody' }),
      ],
    })
    const handle = fixture.app.entity(Room, 'a')
    const room: RoomWorld = {
      world,
      open(caller) {
        const client = world.connect({ token: () => caller }) as unknown as Client
        return { client, stop: client.entity('room', 'a').watch('log', () => {}, { onError() {} }) }
      },
      log: () => handle.query('log'),
      authorize: () => true,
    }
    await handle.open()
    await world.startServer()
    await body(room)
    await world.close()
  })
}

describe('a page that watches an entity', () => {
  it('is present for the command that it sends next, even if its watch is slower to be authorized', () =>
    withRoom(async (room) => {
      room.authorize = ({ operation }) => operation !== 'view' || room.world.sleep(500).then(() => true)
      expect(await room.open('ann').client.entity('room', 'a').who!()).toEqual(['ann'])
    }))

  it.each(['is anonymous', 'may not watch'])('is never present if it %s', (what) =>
    withRoom(async (room) => {
      room.authorize = ({ caller, operation }) => caller === null || operation !== 'view'
      const { client } = room.open(what === 'is anonymous' ? null : 'ann')
      expect(await client.entity('room', 'a').who!()).toEqual([])
    }),
  )

  it('is never present if its user of the cluster may only view', () =>
    withRoom(async ({ world, log }) => {
      for (const caller of ['viewer', 'player']) {
        const presence = new SocketPresence({ app: world.fixture.app, silenceMs: () => 0 })
        const access = { caller, auditPresence() {}, hasPermission: () => caller === 'player' }
        const watch = { message: { type: 'room', id: 'a' }, access, signal: new AbortController().signal, fail() {} }
        presence.expect(watch)
        presence.maybeHold(watch)
      }
      await world.sleep(1_000)
      expect(await log()).toEqual(['+player'])
    }))

  it.each([
    ['is closed', 3_600],
    ['stops watching', 3_600],
    ['loses its access', 5_000 + 3_600],
    ['falls silent', 5_000 + 10_500 + 3_600],
  ])('leaves if it %s, within %d ms', (what, limitMs) =>
    withRoom(async (room) => {
      const { world, log } = room
      const { client, stop } = room.open('ann')
      await world.sleep(3_000)
      if (what === 'is closed') client.close()
      else if (what === 'stops watching') stop()
      else if (what === 'loses its access') room.authorize = () => false
      else {
        world.isReachable = false
        world.socket.up.isStalled = true
      }
      await world.sleep(2_900)
      expect(await log()).toEqual(['+ann'])
      await world.sleep(limitMs - 2_900)
      expect(await log()).toEqual(['+ann', '-ann'])
    }),
  )

  const EVENTS: Record<string, (room: RoomWorld, client: Client) => Promise<unknown>> = {
    async 'a reload'({ world, open }, client) {
      client.close()
      await world.sleep(2_000)
      open('ann')
    },
    'a deploy of its server': ({ world }) => world.deploy(),
    async 'five seconds without a network'({ world }) {
      world.isReachable = false
      world.socket.cut()
      await world.sleep(5_000)
      world.isReachable = true
    },
  }

  it.each(Object.keys(EVENTS))('stays present through %s', (event) =>
    withRoom(async (room) => {
      const { client } = room.open('ann')
      await room.world.sleep(3_000)
      await EVENTS[event]!(room, client)
      await room.world.sleep(25_000)
      expect(await room.log()).toEqual(['+ann'])
    }),
  )

  it.each(['down', 'up'] as const)('stays present while its link takes 45 s to carry a large message %s', (direction) =>
    withRoom(async ({ world, open, log }) => {
      const { client } = open('ann')
      await world.sleep(1_000)
      // A transfer delays the frames behind it, and with them their acknowledgements.
      world.socket[direction].bytesPerSecond = 20_000
      const board = client.entity('board', 'a')
      const text = 'x'.repeat(900_000)
      if (direction === 'down') await world.board().set(text)
      if (direction === 'down') board.watch('value', () => {})
      else void Promise.allSettled([board.set!(text)])
      await world.sleep(50_000)
      expect([await log(), world.sockets.length]).toEqual([['+ann'], 1])
    }),
  )

  it('is not brought back by a server that resumes, and reads its old acknowledgement', () =>
    withRoom(async ({ world, open, log }) => {
      const { process } = world.serverApp
      open('ann')
      await world.sleep(1_000)
      const { socket } = world
      world.isReachable = false
      socket.up.isStalled = true
      // The page acknowledges a heartbeat, and then vanishes without a close frame.
      await world.sleep(2_000)
      socket.close = () => {}
      process.pause()
      await world.sleep(20_000)
      socket.up.resume()
      await world.sleep(10)
      process.resume()
      await world.sleep(5_000)
      expect(await log()).toEqual(['+ann', '-ann'])
    }))
})
