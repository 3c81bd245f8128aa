/** Every place that runs the user's code or answers a visitor, with each way in which it can end. */
import { expect, it } from 'vitest'
import { createHandler } from '../../../src/app/http/handler.js'
import { type OperationKind, type OperationOutcome, OperationStats } from '../../../src/app/runtime/base/operations.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import { post, STREAM } from '../http/fixtures.js'
import { SocketWorld } from '../http/socket/fixtures.js'
import { type Fixture, scenario } from '../runtime/entities/fixtures.js'
import { authenticate, checkout, exposures, Game, modules, Till } from './shop.js'

type UntypedHandle = Record<string, (...args: unknown[]) => Promise<unknown>>

interface UntypedClient {
  entity(type: string, id: string): UntypedHandle
}

class Shop {
  readonly world: SocketWorld
  /** The failures that would make error groups. */
  readonly errors: { operation: string; stack: string | undefined; source: string | undefined }[] = []
  readonly #ofServer = new OperationStats()

  constructor(fixture: Fixture) {
    this.world = new SocketWorld(fixture, { authenticate, expose: exposures, deps: { operations: this.#ofServer } })
    for (const operations of [(fixture.hosts[0] as SimHost).operations, this.#ofServer]) {
      operations.onFailure = ({ kind, type, name }, { stack, cause }, source) =>
        this.errors.push({ operation: `${kind}|${type}|${name}`, stack: cause?.stack ?? stack, source: source?.type })
    }
  }

  get app() {
    return this.world.fixture.app
  }

  tallyOf(wanted: string) {
    const tallies = [...(this.world.fixture.hosts[0] as SimHost).operations.tallies, ...this.#ofServer.tallies]
    return tallies.find(([{ kind, type, name }]) => `${kind}|${type}|${name}` === wanted)?.[1]
  }

  http(path: string, caller: string, init: RequestInit = {}): Promise<Response> {
    const headers = { ...(init.headers as object), authorization: `Bearer ${caller}` }
    return createHandler(this.world.server).fetch(new Request(`http://localhost${path}`, { ...init, headers }))
  }

  order(order: unknown, caller = 'ann'): Promise<Response> {
    return this.http('/till/a/order', caller, post([order]))
  }

  socket(type: string, id: string, caller = 'ann') {
    return (this.world.connect({ token: () => caller }) as unknown as UntypedClient).entity(type, id)
  }

  /** Watches a game for a while, and leaves. */
  async play(id: string): Promise<void> {
    await this.app.entity(Game, id).open()
    const client = this.world.connect({ token: () => 'ann' })
    const { live } = (client as unknown as UntypedClient).entity('game', id)
    void (live as unknown as UntypedHandle).watch!('field', () => {}, { onError() {} })
    await this.world.sleep(2_000)
    client.close()
  }

  async watch(order: string): Promise<void> {
    await this.app.entity(Till, 'a').order('')
    void this.socket('till', 'a').watch!(['report', order], () => {}, { onError() {} })
  }

  async stream(order: string): Promise<void> {
    await this.app.entity(Till, 'a').order('')
    const response = await this.http(`/till/a/report?args=["${order}"]`, 'ann', { headers: STREAM })
    void response.text()
  }
}

type Act = (shop: Shop, order: string) => unknown
type Orders = Readonly<Record<string, OperationOutcome>>

const answering = (place: string): Orders => ({
  fine: 'ok',
  [`${place}:reject`]: 'rejected',
  [`${place}:throw`]: 'failed',
})
/** These may call an entity or the store. */
const guarding = (place: string): Orders => ({ ...answering(place), [`${place}:overload`]: 'refused' })
/** Nobody gets an answer from these, so a rejection is a failure too. */
const unattended = (place: string): Orders => ({ ...answering(place), [`${place}:reject`]: 'failed' })

const command: Act = ({ app }, order) => app.entity(Till, 'a').order(order)
const commandTo: Act = ({ app }, id) => app.entity(Till, id).order('')
const run: Act = ({ app }, order) => app.start(checkout, order)
const play: Act = (shop, id) => shop.play(id)
const orderAs: Act = (shop, caller) => shop.order('', caller)
const query: Act = async ({ app }, order) => {
  await app.entity(Till, 'a').order('')
  await app.entity(Till, 'a').query('report', order)
}
const cancel: Act = async ({ app }, order) => (await app.start(checkout, order)).cancel()

/** The keys make the compiler ask for the places of a new kind. */
const PLACES: Record<OperationKind, readonly (readonly [typeAndName: string, Act, Orders])[]> = {
  command: [
    ['till|order', command, { ...answering('command'), 'reducer:throw': 'failed' }],
    ['till|order', ({ app }) => app.entity(Till, 'a').order(7 as never), { 'invalid arguments': 'rejected' }],
    ['till|_OTHER', ({ app }, name) => (app as UntypedClient).entity('till', 'a')[name]!(), { unknown: 'rejected' }],
  ],
  view: [
    ['till|report', query, answering('view')],
    ['till|report', (shop, order) => shop.watch(order), answering('view')],
  ],
  liveView: [['game|field', play, answering('liveView')]],
  timer: [['till|ring', ({ app }, id) => app.entity(Till, id).remind(), unattended('timer')]],
  tick: [['game|', play, unattended('tick')]],
  handler: [
    ['game|onConnect', play, unattended('onConnect')],
    ['game|onDisconnect', play, unattended('onDisconnect')],
    ['till|onRejected', ({ app }, id) => app.entity(Till, id).forward(), unattended('onRejected')],
  ],
  load: [['till|', commandTo, { fine: 'ok', 'load:throw': 'failed' }]],
  consumer: [['audit|', commandTo, unattended('consumer')]],
  task: [['|charge@1', run, { ...answering('task'), 'task:decline': 'rejected' }]],
  step: [['checkout|', run, answering('step')]],
  function: [['checkout|', run, { fine: 'ok', 'function:throw': 'failed' }]],
  run: [
    ['checkout|', run, { ...answering('task'), 'task:decline': 'failed' }],
    ['checkout|', run, { 'step:decline': 'failed', 'function:decline': 'failed' }],
    ['checkout|', cancel, { 'run:wait': 'cancelled' }],
  ],
  hook: [
    ['|authenticate', orderAs, guarding('authenticate')],
    ['till|authorize', orderAs, { ...guarding('authorize'), 'authorize:deny': 'rejected' }],
    ['receipt|labels', (shop, caller) => shop.http('/-/runs/receipt', caller, post('')), answering('labels')],
    ['till|prefix byShop', (shop, caller) => shop.http('/-/lists/till/byShop', caller), answering('prefix')],
  ],
  http: [
    ['till|POST /till/:id/order', (shop, order) => shop.order(order), answering('command')],
    ['till|POST /till/:id/order', orderAs, guarding('authenticate')],
    ['till|POST /till/:id/order', (shop) => shop.order(7), { 'invalid arguments': 'rejected' }],
    ['till|POST /till/:id/order', (shop) => shop.world.server.close().then(() => shop.order('')), { late: 'refused' }],
    ['till|GET /till/:id/report', (shop, order) => shop.stream(order), answering('view')],
    ['|_OTHER', (shop, path) => shop.http(path, 'ann'), { '/nowhere': 'rejected' }],
  ],
  socket: [
    ['till|call order', (shop, order) => shop.socket('till', 'a').order!(order), answering('command')],
    ['till|watch report', (shop, order) => shop.watch(order), answering('view')],
    ['|connect', (shop, caller) => shop.socket('till', 'a', caller).order!(''), guarding('authenticate')],
    ['|_OTHER', (shop, type) => shop.socket(type, 'a').order!(''), { unknown: 'rejected' }],
  ],
}

const CASES = Object.entries(PLACES).flatMap(([kind, places]) =>
  places.flatMap(([typeAndName, act, orders]) =>
    Object.entries(orders).map(([order, outcome]) => ({ operation: `${kind}|${typeAndName}`, order, outcome, act })),
  ),
)

/** A function's fault may come from a replay, and an unknown request runs nothing. */
const WITHOUT_DURATION = ['function|checkout| failed', 'socket||_OTHER rejected']

it.each(CASES)('$operation counts $order as $outcome', ({ operation, order, outcome, act }) =>
  scenario({ modules }, async (fixture) => {
    const shop = new Shop(fixture)
    await shop.world.startServer()
    await Promise.resolve(act(shop, order)).catch(() => {})
    await shop.world.sleep(5_000)
    const tally = shop.tallyOf(operation)
    const outcomes = Object.entries(tally?.outcomes ?? {}).filter(([, count]) => count > 0)
    expect(outcomes.map(([name]) => name)).toEqual([outcome])
    expect(tally!.buckets.some((count) => count > 0)).toBe(!WITHOUT_DURATION.includes(`${operation} ${outcome}`))
    // A request that passes on the failure of a command, view or hook makes no second group.
    const hasGroup = outcome === 'failed' && !/^(http|socket)/.test(operation)
    const error = shop.errors.find((each) => each.operation === operation)
    expect(error !== undefined).toBe(hasGroup)
    if (hasGroup) expect(error!.stack).toMatch(/^ +at .*operations\/shop\./)
    if (hasGroup) expect(error!.source === undefined).toBe(operation.startsWith('hook'))
    await shop.world.close()
  }),
)
