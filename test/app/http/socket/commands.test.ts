import { describe, expect, it } from 'vitest'
import { GatewayGuard } from '../../../../src/app/http/guard.js'
import { RejectedError } from '../../../../src/app/index.js'
import type { Tracer } from '../../../../src/app/runtime/base/tracing.js'
import { HoldfastError } from '../../../../src/client/index.js'
import { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { checkCommandOrder, type IssuedCommand, recordEnd } from '../../../sim/realtime/command-order.js'
import { expensive } from '../../../support/cases.js'
import { upTo } from '../../runtime/entities/fixtures.js'
import { codeOf, type SocketWorld, withSockets } from './fixtures.js'

describe('a command over a socket', () => {
  it('runs as the authenticated caller, and returns its reply', () =>
    withSockets({}, async (world) => {
      const { client, board } = await world.join({ token: async () => 'ann' })
      expect([await board.whoAmI(), client.caller, await board.double(4)]).toEqual(['ann', 'ann', 8])
    }))

  it.each([
    ['reject', [new Set([1n])], { code: 'NO', isRejection: true, details: new Set([1n]) }],
    ['crash', [], { code: 'COMMAND_FAILED', isRejection: false, message: "see the server's log" }],
    ['double', ['x'], { code: 'INVALID_ARGUMENT', details: { issues: [expect.anything()] } }],
    ['hidden', [], { code: 'NOT_FOUND' }],
    ['add', ['forbidden'], { code: 'PERMISSION_DENIED' }],
    ['add', ['members only'], { code: 'UNAUTHENTICATED' }],
    ['add', [() => {}], { code: 'INVALID_ARGUMENT' }],
    ['add', ['x'.repeat(3_000_000)], { code: 'TOO_LARGE' }],
  ])('fails alone with the error of HTTP: %s, case %#', (name, args, expected) => {
    const authorize = ({ input }: { input?: unknown }) => {
      if (String(input) === 'members only') throw new RejectedError('UNAUTHENTICATED')
      return String(input) !== 'forbidden'
    }
    return withSockets({ authorize }, async (world) => {
      const { board } = await world.join()
      const failing = (board as unknown as Record<string, (...args: unknown[]) => Promise<unknown>>)[name]!(...args)
      const [error, next] = await Promise.all([failing.catch((thrown) => thrown), board.add('next')])
      expect(error).toMatchObject({ ...expected, mayHaveBeenApplied: false })
      expect([next, world.sockets.length]).toEqual([1, 1])
    })
  })

  it("needs the cluster's permission at a gateway with TLS, and is audited", () => {
    const audited: string[] = []
    const principal = {
      user: 'ann',
      identity: {},
      auditsCalls: () => true,
      requireApp(permission: string) {
        if (permission !== 'call') throw new HoldfastError('PERMISSION_DENIED', `no ${permission}`)
      },
      logCall: (_: string, outcome: string, { command }: { command: string }) => audited.push(`${command} ${outcome}`),
    }
    const guard = new GatewayGuard({ tls: {} } as never, { name: 'test' }, { host: '', port: 0 })
    guard.identify = async () => principal as never
    return withSockets({ deps: { guard }, authenticate: undefined }, async (world) => {
      const { client, board } = await world.join()
      const code = await codeOf(board.query('items'))
      expect([client.caller, code, audited]).toEqual(['ann', 'PERMISSION_DENIED', ['whoAmI OK']])
    })
  })

  it('has a span', () => {
    const spans: unknown[] = []
    const tracer: Tracer = {
      activeTraceparent: () => undefined,
      startSpan: (name) => ({
        traceparent: undefined,
        run: (action) => action(),
        end: (_, error) => void spans.push([name, error]),
      }),
    }
    return withSockets({ deps: { tracer } }, async (world) => {
      const { board } = await world.join()
      await codeOf(board.crash())
      expect(spans).toEqual([
        ['call board.whoAmI', undefined],
        ['call board.crash', 'COMMAND_FAILED'],
      ])
    })
  })

  it('runs once if its reply is lost', () =>
    withSockets({}, async (world) => {
      const { board } = await world.join()
      world.socket.down.isStalled = true
      expect(await board.add('x')).toBe(1)
      expect([await board.query('items'), world.sockets.length]).toEqual([['x'], 2])
    }))

  it('gets its own rejection if that is lost', () =>
    withSockets({}, async (world) => {
      const { board } = await world.join()
      world.socket.down.isStalled = true
      expect(await codeOf(board.reject(null))).toBe('NO')
    }))

  it('has an unknown outcome if its reply is lost and the next attempt is denied', () => {
    let attempts = 0
    return withSockets({ authorize: ({ name }) => name !== 'add' || ++attempts === 1 }, async (world) => {
      const { board } = await world.join()
      world.socket.down.isStalled = true
      expect(await codeOf(board.add('x'))).toBe('OUTCOME_UNKNOWN')
    })
  })

  it('is not sent again as another caller', () =>
    withSockets({}, async (world) => {
      let user = 'ann'
      const { board } = await world.join({ token: () => user })
      world.socket.down.isStalled = true
      const code = codeOf(board.add('x'))
      user = 'bob'
      expect([await code, await board.query('items'), await board.whoAmI()]).toEqual(['OUTCOME_UNKNOWN', ['x'], 'bob'])
    }))

  it('fails without effect if no server can be reached', () =>
    withSockets({}, async (world) => {
      world.isReachable = false
      const board = world.connect({ timeout: '2s' }).entity('board', 'a')
      await expect(board.add('x')).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED', mayHaveBeenApplied: false })
      world.isReachable = true
      expect(await board.query('items').catch(() => board.query('items'))).toEqual([])
    }))

  it('has an unknown outcome if the client is closed while it is in flight', () =>
    withSockets({}, async (world) => {
      const { client, board } = await world.join()
      const code = codeOf(board.add('x'))
      client.close()
      expect([await code, await codeOf(board.add('y'))]).toEqual(['OUTCOME_UNKNOWN', 'CANCELLED'])
    }))
})

describe('the commands of a client', () => {
  it('stay in order behind a slow authorize', () => {
    let sleep: SocketWorld['sleep']
    const authorize = ({ input }: { input?: unknown }) => sleep(String(input) === '1' ? 900 : 0).then(() => true)
    return withSockets({ authorize }, async (world) => {
      sleep = (ms) => world.sleep(ms)
      const { board } = await world.join()
      expect(await Promise.all(upTo(3).map((item) => board.add(item)))).toEqual([1, 2, 3])
    })
  })

  it('stay in order behind a transient error whose answer is lost', () => {
    let attempts = 0
    const authorize = ({ name }: { name?: string | undefined }) => {
      if (name === 'add' && ++attempts === 1) throw new Error('the session store is down')
      return true
    }
    return withSockets({ authorize }, async (world) => {
      const { board } = await world.join()
      world.socket.down.isStalled = true
      const first = board.add(1)
      await world.sleep(100)
      expect(await Promise.all([first, board.add(2)])).toEqual([1, 2])
    })
  })

  it('do not wait a round trip each', () =>
    withSockets({}, async (world) => {
      const { board } = await world.join()
      world.socket.up.delayMs = 200
      const startedMs = world.nowMs
      expect(await Promise.all(upTo(300).map((item) => board.add(item)))).toEqual(upTo(300))
      expect(world.nowMs - startedMs).toBeLessThan(8_000)
    }))

  expensive(it).each([1, 2, 3])('run at most once and in order under random faults, seed %i', (seed) => {
    const random = new SeededRandom(seed)
    let sleep: SocketWorld['sleep']
    const authorize = async () => {
      if (random.chance(0.1)) await sleep(random.between(0, 1_000))
      if (random.chance(0.03)) throw new Error('the session store is down')
      return random.chance(0.97)
    }
    return withSockets({ authorize, maxStreamDuration: '7s' }, async (world) => {
      sleep = (ms) => world.sleep(ms)
      const boards = ['ann', 'bob'].map((name) => world.connect({ token: () => name }).entity('board', 'a'))
      const issued: IssuedCommand[] = []
      const work: Promise<void>[] = []
      for (const number of upTo(200)) {
        const at = random.below(boards.length)
        const command: IssuedCommand = { id: String(number), client: String(at), end: 'unknown' }
        issued.push(command)
        work.push(recordEnd(command, boards[at]!.add(command.id)))
        await sleep(random.pick([0, 0, 10, 700]))
        if (random.chance(0.1)) work.push(injectFault(world, random))
      }
      await Promise.all(work)
      await sleep(12_000)
      expect(checkCommandOrder(issued, (await world.board().query('items')) as string[])).toEqual([])
      expect(issued.filter(({ end }) => end === 'replied').length).toBeGreaterThan(120)
      expect(world.sockets.length).toBeGreaterThan(10)
    })
  })
})

async function injectFault(world: SocketWorld, random: SeededRandom): Promise<void> {
  const socket = random.pick(world.sockets.slice(-2))
  const fault = random.pick(['cut', 'cutAtClient', 'up', 'down', 'deploy'] as const)
  if (fault === 'deploy') return world.deploy()
  if (fault === 'cut' || fault === 'cutAtClient') return socket[fault]()
  socket[fault].isStalled = true
  await world.sleep(random.between(0, 8_000))
  socket[fault].resume()
}

it.each([
  [['replied'], ['0', '0'], '0 ran twice'],
  [['failed'], ['0'], '0 ran, although it has failed'],
  [['replied'], [], '0 got a reply, but did not run'],
  [['replied', 'replied'], ['1', '0'], '1 ran before 0'],
] as const)('the checker finds that with %j and %j, %s', (ends, applied, problem) => {
  const issued = ends.map((end, at) => ({ id: String(at), client: 'ann', end }))
  expect(checkCommandOrder(issued, applied)).toEqual([problem])
})
