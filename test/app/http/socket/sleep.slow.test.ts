import { expect, it } from 'vitest'
import { createClient } from '../../../../src/browser/client.js'
import type { ClientPorts } from '../../../../src/browser/ports.js'
import { type Config, type SocketWorld, withSockets } from './fixtures.js'

/** A device whose timers and monotonic clock stand still while it sleeps. */
class Laptop implements ClientPorts {
  readonly clock: ClientPorts['clock']
  readonly random: ClientPorts['random']
  readonly #world: SocketWorld
  #sleptMs = 0

  constructor(world: SocketWorld) {
    this.#world = world
    this.random = world.random
    const monotonicMs = () => world.nowMs - this.#sleptMs
    const setTimer = (delayMs: number, action: () => void) => {
      const dueMs = monotonicMs() + delayMs
      const arm = (): (() => void) =>
        world.fixture.cluster.clock.setTimer(dueMs - monotonicMs(), () => {
          if (dueMs - monotonicMs() < 1) action()
          else cancel = arm()
        })
      let cancel = arm()
      return () => cancel()
    }
    this.clock = { monotonicMs, setTimer, wallMs: () => world.nowMs }
  }

  openSocket(protocols: string[]) {
    return this.#world.openSocket(protocols)
  }

  async sleep(ms: number): Promise<void> {
    this.#world.socket.up.isStalled = true
    this.#world.socket.down.isStalled = true
    this.#sleptMs += ms
    await this.#world.sleep(ms)
  }
}

it.each(['nothing', 'an old frame'])(
  'a command runs at once on a device that has slept, and then received %s',
  (what) =>
    withSockets({}, async (world) => {
      const laptop = new Laptop(world)
      const client = createClient<Config>(laptop)
      const board = client.entity('board', 'a')
      board.watch('items', () => {})
      await board.add('before')
      const { socket } = world
      await laptop.sleep(130_000)
      if (what === 'an old frame') socket.onmessage!({ data: socket.down.frames.at(-1) })
      const wokeMs = world.nowMs
      expect(await board.add('after')).toBe(2)
      expect(world.nowMs - wokeMs).toBeLessThan(1_000)
      client.close()
    }),
)
