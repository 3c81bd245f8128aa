import { describe, expect, it } from 'vitest'
import { entity, expose, RejectedError } from '../../../../src/app/index.js'
import type { Client, ClientError } from '../../../../src/browser/index.js'
import { scenario } from '../../runtime/entities/fixtures.js'
import { SocketWorld } from './fixtures.js'

function show({ mode }: { readonly mode: string }): string {
  if (mode === 'reject') throw new RejectedError('NOT_SEATED', { since: new Date(0) })
  if (mode === 'throw') throw new Error('a bug')
  return mode === 'large' ? 'x'.repeat(3_000_000) : mode
}

const Table = entity(
  'table',
  {
    shards: 1,
    initialState: () => ({ mode: 'first', departures: 0 }),
    events: {
      set(state, mode: string) {
        state.mode = mode
      },
      left: (state) => void state.departures++,
    },
  },
  {
    commands: { set: (ctx, mode: string) => ctx.emit('set', mode) },
    views: { shown: show, departures: (state) => state.departures },
    presence: { grace: '1s', onDisconnect: (ctx) => ctx.emit('left') },
    live: {
      initialState: () => ({ mode: '' }),
      tick(ctx, world) {
        world.mode = ctx.state.mode
      },
      views: { shown: show },
    },
  },
)

interface Seat {
  readonly world: SocketWorld
  /** The values and the codes of the errors that the page has got. */
  readonly seen: unknown[]
  readonly errors: ClientError[]
  /** Changes what the view does, and lets some time pass. */
  set(mode: string, waitMs?: number): Promise<void>
}

describe.each(['durable', 'live'])('the watch of a %s view', (kind) => {
  const atTable = (body: (seat: Seat) => Promise<void>) =>
    scenario({ modules: [Table] }, async (fixture) => {
      const world = new SocketWorld(fixture, {
        expose: [expose(Table, { views: ['shown'], live: { views: ['shown'] }, authorize: 'everybody' })],
      })
      await world.startServer()
      const seen: unknown[] = []
      const errors: ClientError[] = []
      const onError = (error: ClientError) => {
        seen.push(error.code)
        errors.push(error)
      }
      const set = async (mode: string, waitMs = 1_500) => {
        await fixture.app.entity(Table, 'a').set(mode)
        await world.sleep(waitMs)
      }
      const table = (world.connect({ token: () => 'ann' }) as unknown as Client).entity('table', 'a')
      const watchable = kind === 'live' ? table.live : table
      watchable.watch('shown', (value) => seen.push(value), { onError })
      await set('first')
      await body({ world, seen, errors, set })
      await world.close()
    })

  it.each([
    ['reject', 'NOT_SEATED'],
    ['throw', 'COMMAND_FAILED'],
    ['large', 'TOO_LARGE'],
  ])('resumes each time that the view has recovered: %s', (mode, code) =>
    atTable(async ({ seen, set }) => {
      for (const each of [mode, 'second', mode, 'third']) await set(each)
      expect(seen).toEqual(['first', code, 'second', code, 'third'])
    }),
  )

  it('keeps its caller present while the view fails, and reports and logs that once', () =>
    atTable(async ({ world, set }) => {
      await set('throw', 20_000)
      expect(await world.fixture.app.entity(Table, 'a').query('departures')).toBe(0)
      expect([world.logs.length, world.socket.down.frames.join().match(/COMMAND_FAILED/g)?.length]).toEqual([1, 1])
    }))

  it('gets the details of a rejection', () =>
    atTable(async ({ errors, set }) => {
      await set('reject')
      expect(errors).toMatchObject([{ isRejection: true, details: { since: new Date(0) } }])
    }))

  it('ends with the newest value if the view fails and recovers while the socket is congested', () =>
    atTable(async ({ world, seen, set }) => {
      world.socket.up.isStalled = true
      for (const mode of ['second', 'third', 'reject', 'fourth']) await set(mode, 1_000)
      world.socket.up.resume()
      await world.sleep(1_500)
      expect(seen.slice(-2)).toEqual(kind === 'live' ? ['third', 'fourth'] : ['NOT_SEATED', 'fourth'])
    }))
})
