import { z } from 'zod'
import { type GatewayLimits, gatewayLimits } from '../../../../src/app/http/limits.js'
import { type HttpDeps, HttpService } from '../../../../src/app/http/service.js'
import {
  type AccessRule,
  defineApp,
  entity,
  expose,
  fn,
  type HttpHandlerOptions,
  RejectedError,
  workflow,
} from '../../../../src/app/index.js'
import { createClient } from '../../../../src/browser/client.js'
import type { Client, ClientError, ClientOptions } from '../../../../src/browser/index.js'
import type { ClientPorts } from '../../../../src/browser/ports.js'
import { PROTOCOL } from '../../../../src/browser/protocol.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { type AcceptSocket, MemorySocket } from '../../../support/memory-socket.js'
import { type Fixture, scenario } from '../../runtime/entities/fixtures.js'
import { TAB_PARTS, tab } from '../transports/tab.js'

export const Board = entity(
  'board',
  {
    shards: 1,
    initialState: () => ({ items: [] as unknown[], value: null as unknown }),
    events: {
      added: (state, item: unknown) => void state.items.push(item),
      set(state, value: unknown) {
        state.value = value
      },
    },
  },
  {
    schemas: { add: [z.unknown()], set: [z.unknown()], reject: [z.unknown()], double: [z.int()], item: [z.int()] },
    commands: {
      add(ctx, item: unknown) {
        ctx.emit('added', item)
        return ctx.state.items.length
      },
      set: (ctx, value: unknown) => ctx.emit('set', value),
      double: (_, number: number) => 2 * number,
      whoAmI: (ctx) => ctx.caller,
      reject(_, details: unknown): void {
        throw new RejectedError('NO', details)
      },
      crash(): void {
        throw new Error('a secret')
      },
      now: (ctx) => ctx.nowMs,
      hidden: () => 'hidden',
    },
    views: {
      items: (state) => state.items,
      value: (state) => state.value,
      item: { perCaller: ({ state, caller }, at: number) => ({ viewer: caller, item: state.items[at] }) },
      secret: () => 'secret',
    },
  },
)

const count = fn('count', { shards: 1, input: z.int() }, async (ctx, upTo: number) => {
  if (upTo < 0) throw new Error('a secret')
  for (let number = 1; number <= upTo; number++) ctx.write(number)
  return new Date(upTo)
})

const votes = workflow('votes', { shards: 1, signals: { vote: z.string() } }, async (ctx) => [
  await ctx.waitForSignal('vote'),
  await ctx.waitForSignal('vote'),
])

function configWith(authorize: AccessRule = 'everybody') {
  return defineApp({
    expose: [
      expose(Board, {
        commands: ['add', 'set', 'double', 'whoAmI', 'reject', 'crash'],
        views: ['items', 'value', 'item'],
        authorize,
      }),
      expose(count, { operations: ['start', 'result', 'output'], authorize: 'everybody' }),
      expose(votes, {
        operations: ['start', 'result', 'cancel'],
        signals: ['vote'],
        authorizeId: () => true,
        authorize: 'everybody',
      }),
      expose(tab, { ...TAB_PARTS, authorize }),
    ],
  })
}

export type Config = ReturnType<typeof configWith>

interface WorldOptions extends HttpHandlerOptions {
  readonly authorize?: AccessRule
  readonly deps?: Pick<HttpDeps, 'guard' | 'tracer' | 'freeBytes' | 'operations'>
  readonly limits?: Partial<GatewayLimits>
}

/** The token is the caller's name. */
function bearerOf({ headers }: Request): string | null {
  return headers.get('authorization')?.slice('Bearer '.length) ?? null
}

/** Servers and clients around a simulated app. New sockets go to the server that was started last. */
export class SocketWorld {
  readonly fixture: Fixture
  readonly sockets: MemorySocket[] = []
  readonly logs: string[] = []
  readonly random = new SeededRandom(1)
  server!: HttpService
  serverApp!: SimHost
  isReachable = true
  /** The address from which new sockets come. */
  address: string | undefined
  /** Configures each new socket. */
  onSocket: (socket: MemorySocket) => void = () => {}
  readonly #options: WorldOptions
  readonly #clock: ClientPorts['clock']
  readonly #clients: { close(): void }[] = []

  constructor(fixture: Fixture, options: WorldOptions) {
    const { clock } = fixture.cluster
    this.fixture = fixture
    this.#options = options
    this.#clock = { monotonicMs: () => clock.nowMs(), setTimer: (ms, action) => clock.setTimer(ms, action) }
  }

  /** The socket that was opened last. */
  get socket(): MemorySocket {
    return this.sockets.at(-1)!
  }

  get nowMs(): number {
    return this.#clock.monotonicMs()
  }

  sleep(ms: number): Promise<void> {
    return this.fixture.cluster.clock.sleep(ms)
  }

  /** The entity, as the server's own code sees it. */
  board(id = 'a') {
    return this.fixture.app.entity(Board, id)
  }

  async startServer(changes: WorldOptions = {}): Promise<void> {
    const { authorize, limits, deps: extraDeps, ...options } = { ...this.#options, ...changes }
    const app = await this.fixture.cluster.app({ name: 'test' })
    const deps = {
      ...extraDeps,
      app,
      db: (app as SimHost).db,
      name: 'test',
      graceMs: 8_000,
      clock: (app as SimHost).process.clock,
      random: this.random,
      logger: { log: (_: string, message: string) => void this.logs.push(message) },
      userCode: { runEntity: run, runHandler: run },
      limits: { ...gatewayLimits, ...limits },
      newRunId: () => app.idempotencyKey(),
    }
    this.serverApp = app as SimHost
    this.server = new HttpService(deps, { authenticate: bearerOf, expose: configWith(authorize).expose, ...options })
  }

  /** Starts a server, and then stops the one before. */
  async deploy(changes: WorldOptions = {}): Promise<void> {
    const old = this.server
    await this.startServer(changes)
    await old.close()
  }

  openSocket(protocols: readonly string[] = [PROTOCOL]): MemorySocket {
    const { address } = this
    const accept: AcceptSocket = (port, handshake) =>
      this.isReachable ? this.server.acceptSocket(port, { ...handshake, address }) : null
    const socket = new MemorySocket(this.#clock, protocols, accept)
    this.sockets.push(socket)
    this.onSocket(socket)
    return socket
  }

  connect(options: ClientOptions = {}): Client<Config> {
    const ports = {
      clock: this.#clock,
      random: this.random,
      openSocket: (offered: string[]) => this.openSocket(offered),
    }
    const client = createClient<Config>(ports, options)
    this.#clients.push(client)
    return client
  }

  /** Returns a client whose socket is open, and its handle of the entity. */
  async join(options: ClientOptions = {}) {
    const client = this.connect(options)
    const board = client.entity('board', 'a')
    await board.whoAmI()
    return { client, board }
  }

  async close(): Promise<void> {
    for (const client of this.#clients) client.close()
    await this.server.close()
  }
}

function run<T>(_: unknown, action: () => T): T {
  return action()
}

/** Runs a test of real clients and sessions on virtual time. */
export function withSockets(options: WorldOptions, body: (world: SocketWorld) => Promise<void>): Promise<void> {
  return scenario({ modules: [Board, count, votes, tab] }, async (fixture) => {
    const world = new SocketWorld(fixture, options)
    await world.startServer()
    await body(world)
    await world.close()
  })
}

export function codeOf(request: Promise<unknown>): Promise<string> {
  return request.then(
    () => 'no error',
    (error: ClientError) => error.code,
  )
}
