import { z } from 'zod'
import type { Exchange } from '../../../../src/app/http/exchange.js'
import type { Exposure } from '../../../../src/app/http/expose.js'
import { serveFetch } from '../../../../src/app/http/fetch-route.js'
import { createHandler } from '../../../../src/app/http/handler.js'
import { gatewayLimits } from '../../../../src/app/http/limits.js'
import { HttpService } from '../../../../src/app/http/service.js'
import { FetchTransport } from '../../../../src/app/http/transport.js'
import { type App, consumer, entity, expose, fn, workflow } from '../../../../src/app/index.js'
import { createClient } from '../../../../src/browser/client.js'
import { type SimulatedCluster, simulate } from '../../../../src/testing/index.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { type AcceptSocket, MemorySocket } from '../../../support/memory-socket.js'

const IDS = z.array(z.string())
const USERS = 100
const TIMEOUT_MS = 5_000
const AWAITABLE = ['steps', 'calling', 'mapping', 'wide', 'parent'] as const

export const COUNTER = {
  initialState: () => ({ count: 0 }),
  events: {
    counted(current: { count: number }) {
      current.count++
    },
  },
}

/** An app in which each handler calls `work`. */
export function defineModules(work: (kind: 'visits' | 'items') => void) {
  const Account = entity('account', COUNTER, {
    commands: {
      visit(ctx) {
        work('visits')
        ctx.emit('counted')
      },
      receive: () => work('items'),
    },
  })
  const Invoice = entity('invoice', COUNTER, {
    commands: {
      billAt: (ctx, atMs: number) => ctx.setTimer('bill', new Date(atMs)),
      mail(ctx, ids: string[]) {
        for (const id of ids) ctx.send(Account, id).receive()
      },
      count: (ctx) => ctx.state.count,
    },
    timers: {
      bill(ctx) {
        work('items')
        ctx.emit('counted')
      },
    },
  })
  const Order = entity('order', COUNTER, { commands: { place: (ctx) => ctx.emit('counted') } })
  const report = consumer('report', { source: Order, batch: { maxSize: 1 } }, () => work('items'))
  const steps = workflow('steps', async (ctx) => {
    for (let step = 0; step < 3; step++) await ctx.step('work', () => work('items'))
  })
  const item = fn('item', (_, _id: string) => work('items'))
  const mapping = workflow('mapping', { input: IDS }, async (ctx, ids: string[]) => {
    await ctx.map(item, ids, { collect: false })
  })
  const calling = workflow('calling', { input: z.string() }, async (ctx, id: string) => {
    for (let step = 0; step < 3; step++) await ctx.step('call', ({ app }) => app.entity(Account, id).receive())
  })
  const wide = workflow('wide', { input: IDS }, (ctx, ids: string[]) =>
    Promise.all(ids.map((id) => ctx.step(id, () => work('items')))),
  )
  const parent = workflow('parent', (ctx) => ctx.child(steps, undefined))
  const sleeping = workflow('sleeping', (ctx) => ctx.sleep('day', '1d'))
  // Choosing the limit is part of a start, and so gives it a cost.
  const limit = () => {
    work('visits')
    return []
  }
  const costly = workflow('costly', { limit }, (ctx) => ctx.step('work', () => work('items')))
  const Room = entity('room', COUNTER, {
    commands: { open() {} },
    live: {
      initialState: () => ({ ticks: 0 }),
      tick(_, live) {
        live.ticks++
      },
      views: { ticks: (live) => live.ticks },
    },
  })
  return { Account, Room, Invoice, Order, report, steps, item, mapping, calling, wide, parent, sleeping, costly }
}

export interface Visit {
  /** `OK`, or the code of the error. */
  readonly code: string
  readonly latencyMs: number
}

/** One host on virtual time, whose handlers each take `workMs` of its event loop. */
export class LoadWorld {
  readonly cluster: SimulatedCluster = simulate({ seed: 1, nodes: 1 })
  /** How many handlers have run. */
  readonly ran = { visits: 0, items: 0 }
  readonly modules = defineModules((kind) => {
    this.host.process.spend(this.#workMs)
    this.ran[kind]++
  })
  host!: SimHost
  app!: App
  readonly #workMs: number

  constructor(workMs: number) {
    this.#workMs = workMs
  }

  async run(body: (world: LoadWorld) => Promise<void>): Promise<void> {
    const run = async () => {
      const options = { name: 'test', modules: Object.values(this.modules), checkReplay: false }
      this.host = (await this.cluster.host(options)) as SimHost
      this.app = await this.cluster.app({ name: 'test' })
      await body(this)
    }
    await this.cluster.run(run, { timeout: '5m' })
  }

  /** Adds a host with the same costs, which has some of the modules. */
  async addHost(choose: (modules: ReturnType<typeof defineModules>) => object[]): Promise<void> {
    const modules = defineModules((kind) => {
      host.process.spend(this.#workMs)
      this.ran[kind]++
    })
    const host = (await this.cluster.host({ name: 'test', modules: choose(modules), checkReplay: false })) as SimHost
    await this.cluster.clock.sleep('3s')
  }

  /** Starts visits at a multiple of the capacity, until `isOver`. */
  async offer(load: number, visit: (user: string) => Promise<unknown>, isOver: () => boolean): Promise<Visit[]> {
    const { clock } = this.cluster
    const visits: Promise<Visit>[] = []
    while (!isOver()) {
      const startMs = clock.nowMs()
      const ended = (code: string) => ({ code, latencyMs: clock.nowMs() - startMs })
      visits.push(
        visit(`user-${visits.length % USERS}`).then(
          () => ended('OK'),
          ({ code }) => ended(code),
        ),
      )
      await clock.sleep(this.#workMs / load)
    }
    return Promise.all(visits)
  }

  after(ms: number): () => boolean {
    const endMs = this.cluster.clock.nowMs() + ms
    return () => this.cluster.clock.nowMs() >= endMs
  }

  /** Serves HTTP and sockets in a process, and returns the ways to visit it. */
  serve(server: SimHost = this.host, more: readonly Exposure[] = []) {
    const { process, scheduler } = server
    const random = new SeededRandom(1)
    const exposures = [
      expose(this.modules.Account, { commands: ['visit'], authorize: 'everybody' }),
      expose(this.modules.Room, { live: { views: ['ticks'] }, authorize: 'everybody' }),
      expose(this.modules.costly, { operations: ['start'], authorize: () => true }),
      ...AWAITABLE.map((name) =>
        expose(this.modules[name], { operations: ['start', 'result'], authorize: () => true }),
      ),
      expose(this.modules.sleeping, { operations: ['start', 'result'], authorize: () => true }),
    ]
    const service = new HttpService(
      {
        app: server,
        db: server.db,
        name: 'test',
        graceMs: TIMEOUT_MS,
        clock: process.clock,
        scheduler,
        random,
        logger: { log: (_, message) => server.logs.push(message) },
        userCode: { runEntity: (_, action) => action(), runHandler: (_, action) => action() },
        limits: gatewayLimits,
        newRunId: () => server.idempotencyKey(),
      },
      { expose: [...exposures, ...more], authenticate: ({ headers }) => headers.get('authorization') },
    )
    const handler = createHandler(service)
    const send = (path: string, init: RequestInit) => {
      const headers = { authorization: 'ann', 'content-type': 'application/json' }
      const request = new Request(`http://localhost${path}`, { headers, ...init })
      return new Promise<Response>((resolve) => process.enter(() => resolve(handler.fetch(request))))
    }
    const post = (user: string, { id = user, key = '', signal = null as AbortSignal | null } = {}) => {
      const headers = {
        authorization: user,
        'content-type': 'application/json',
        ...(key && { 'idempotency-key': key }),
      }
      return send(`/account/${id}/visit`, { method: 'POST', headers, signal })
    }
    const http = async (user: string, id = user, key = '') => {
      const response = await post(user, { id, key })
      const body = await response.json()
      if (!response.ok) throw body
    }
    const traffic = { calls: 0 }
    const accept: AcceptSocket = (port, handshake) => {
      const session = service.acceptSocket(port, handshake)
      return {
        onFrame(text) {
          traffic.calls += text?.match(/"op":"call"/g)?.length ?? 0
          process.enter(() => session.onFrame(text))
        },
        onClose: (isClean) => process.enter(() => session.onClose(isClean)),
      }
    }
    const clock = { monotonicMs: this.cluster.clock.nowMs, setTimer: this.cluster.clock.setTimer }
    const ports = { clock, random, openSocket: (protocols: string[]) => new MemorySocket(clock, protocols, accept) }
    const open = (user: string) =>
      createClient<{ expose: typeof exposures }>(ports, { token: () => user, timeout: TIMEOUT_MS })
    const pages = new Map<string, ReturnType<typeof open>>()
    const pageOf = (user: string) => {
      const page = pages.get(user) ?? open(user)
      pages.set(user, page)
      return page
    }
    const socket = (user: string, id = user) => pageOf(user).entity('account', id).visit()
    /** Serves one request with a route of the app's own, as the gateway does with its option `fetch`. */
    const route = async (action: (app: App) => Promise<unknown>, signal: AbortSignal | null = null) => {
      const transport = new FetchTransport(new Request('http://localhost/', { signal }), undefined)
      const handle = async () => Response.json((await action(server)) ?? null)
      const context = { app: server, db: server.db, address: null, authenticate: async () => null }
      const respond = async (exchange: Exchange) => {
        await exchange.admitCall()
        await serveFetch(exchange, handle, context)
      }
      process.enter(() => void service.serve(transport, respond))
      const response = await transport.response
      if (!response.ok) throw await response.json()
    }
    return { service, send, post, http, open, pageOf, socket, route, traffic }
  }
}

export function idsUpTo(count: number): string[] {
  return Array.from({ length: count }, (_, at) => `item-${at}`)
}
