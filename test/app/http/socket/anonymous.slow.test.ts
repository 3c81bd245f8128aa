import { describe, expect, it } from 'vitest'
import { scenario, upTo } from '../../runtime/entities/fixtures.js'
import { Board, SocketWorld, withSockets } from './fixtures.js'

const FOUR_SOCKETS = { limits: { streamsMax: 4 } }

/** Opens an anonymous socket from each address in turn. Returns the addresses of those that stay open. */
async function survivorsOf(world: SocketWorld, addresses: readonly string[]): Promise<string[]> {
  const sockets = []
  for (const address of addresses) {
    world.address = address
    sockets.push({ address, socket: world.openSocket() })
    await world.sleep(400)
  }
  return sockets.filter(({ socket }) => socket.isOpenAtServer).map(({ address }) => address)
}

describe('anonymous sockets', () => {
  it('leave room for a named caller behind the same proxy', () =>
    withSockets(FOUR_SOCKETS, async (world) => {
      expect(await survivorsOf(world, Array(9).fill('10.0.0.1'))).toHaveLength(4)
      expect(world.socket.down.frames.join()).toContain('OVERLOADED')
      const { board } = await world.join({ token: () => 'ann' })
      expect(await board.whoAmI()).toBe('ann')
    }))

  it.each([
    ['IPv4', (_: number) => '192.0.2.1', '192.0.2.2'],
    ['mapped IPv4', (_: number) => '::ffff:192.0.2.1', '::ffff:192.0.2.2'],
    ['IPv6', (n: number) => (n % 2 === 0 ? `2001:db8::${n}` : `2001:db8:0:0:${n}:1:1:1`), '2001:db8:0:1::1'],
  ])('of the client with the most give way to another: %s', (_, attacker, honest) =>
    withSockets(FOUR_SOCKETS, async (world) => {
      const flood = upTo(6).map(attacker)
      const survivors = await survivorsOf(world, [...flood, honest, honest, ...flood])
      expect(survivors).toEqual([attacker(3), attacker(4), honest, honest])
    }),
  )

  it('give their places back when they close', () =>
    withSockets(FOUR_SOCKETS, async (world) => {
      await survivorsOf(world, ['a', 'a', 'a', 'a', 'b'])
      for (const socket of world.sockets) socket.close(1000)
      expect(await survivorsOf(world, Array(5).fill('a'))).toHaveLength(4)
    }))

  it('give up their memory for a named caller, however little each holds', () =>
    withSockets({ limits: { heldBytesMax: 80 * 1024 } }, async (world) => {
      for (const _ of upTo(10))
        world
          .connect()
          .entity('board', 'a')
          .watch('items', () => {}, { onError() {} })
      await world.sleep(3_000)
      const { board } = await world.join({ token: () => 'ann' })
      expect(await board.add(1)).toBe(1)
    }))

  it("leave half of an entity's feeds to named callers and plain views, through any number of servers", () =>
    scenario({ modules: [Board], limits: { entityFeedsMax: 10 } }, async (fixture) => {
      const worlds = upTo(3).map(() => new SocketWorld(fixture, {}))
      const served: string[] = []
      for (const [at, world] of worlds.entries()) {
        await world.startServer()
        const board = world.connect().entity('board', 'a')
        for (const n of upTo(4)) board.watch(['item', 4 * at + n], () => served.push('eve'), { onError() {} })
      }
      const [world] = worlds as [SocketWorld]
      await world.sleep(2_000)
      world
        .connect({ token: () => 'ann' })
        .entity('board', 'a')
        .watch(['item', 0], () => served.push('ann'))
      world
        .connect()
        .entity('board', 'a')
        .watch('items', () => served.push('spectator'))
      await world.sleep(2_000)
      expect(served.sort()).toEqual(['ann', ...Array(5).fill('eve'), 'spectator'])
      for (const each of worlds) await each.close()
    }))
})
