// Each of these apps follows the guides, and was open to an attack.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import cartConfig from '../../../../docs/snippets/realtime/cart-app.js'
import { cart } from '../../../../docs/snippets/workflows/messages.js'
import { type Exposure, entity, expose, RejectedError, type RunningApp, workflow } from '../../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { openApp, post } from '../fixtures.js'

const walletModel = {
  shards: 1,
  initialState: () => ({ balance: 100 }),
  events: { withdrawn: (state: { balance: number }, cents: number) => (state.balance -= cents) },
}

const Wallet = entity('wallet', walletModel, {
  schemas: { withdrawChecked: [z.int()] },
  commands: {
    // The default hides the parameter from `expose` in plain JavaScript.
    withdraw(ctx, cents: number = 1) {
      if (typeof cents !== 'number' || cents <= 0 || cents > ctx.state.balance) throw new RejectedError('NO')
      ctx.emit('withdrawn', cents)
    },
    withdrawChecked(ctx, cents: number) {
      if (cents <= 0 || cents > ctx.state.balance) throw new RejectedError('NO')
      ctx.emit('withdrawn', cents)
    },
  },
  views: { balance: (state) => state.balance },
})

const order = workflow(
  'order',
  { shards: 1, input: z.object({ customer: z.string() }), signals: { shipTo: z.string() } },
  async (ctx, { customer }) => `${customer}'s lamp goes to ${await ctx.waitForSignal('shipTo')}`,
)

let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { modules: [Wallet, order, cart] })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

function serve(...exposures: Exposure[]) {
  const api = app.httpHandler({ expose: exposures, authenticate: ({ headers }) => headers.get('from') })
  onTestFinished(() => api.close())
  return async (caller: string | null, path: string, init: RequestInit = {}) => {
    const headers = { ...(init.headers as object), ...(caller !== null && { from: caller }) }
    const response = await api.fetch(new Request(`http://localhost${path}`, { ...init, headers }))
    return { status: response.status, body: JSON.parse((await response.text()) || 'null') }
  }
}

it('an entity whose author has forgotten the rule is not served', () => {
  // @ts-expect-error The compiler asks for the rule too.
  expect(() => serve(expose(Wallet, { views: ['balance'] }))).toThrow('does not say who may use it')
})

it.each(['eve', null])("a check of who pays does not let %s redirect Ann's order, or read it", async (attacker) => {
  const request = serve(
    expose(order, {
      operations: ['start', 'result'],
      signals: ['shipTo'],
      authorize: ({ caller, operation, input }) => operation !== 'start' || input.customer === caller,
    }),
  )
  const { body } = await request('ann', '/-/runs/order', post({ customer: 'ann' }))
  const run = `/-/runs/order/${body.id}`

  const redirect = await request(attacker, `${run}/signals/shipTo`, post('Evil Street'))
  await request('ann', `${run}/signals/shipTo`, post('Main Street'))
  const annsResult = await request('ann', `${run}/result?wait=1m`)
  const read = await request(attacker, `${run}/result`)

  expect([redirect.status, read.status, annsResult.body]).toEqual([403, 403, "ann's lamp goes to Main Street"])
})

describe("Eve, who starts a cart under Ann's name,", () => {
  const PARTS = { operations: ['start'], signals: ['add'], published: ['items'], authorize: 'everybody' } as const
  const addFromServer = (id: string, options: { owner: string | null }) =>
    app.start(cart, undefined, { id, withSignal: { name: 'add', data: 'lamp' }, ...options })

  it.each([
    ["the guide's app", 'ann', cartConfig.expose![0]!],
    ['an app that says nothing about ids', 'ann-2', expose(cart, PARTS)],
  ])('is refused by %s, and the cart stays free for Ann', async (_, ann, exposure) => {
    const request = serve(exposure)
    const put = await request('eve', `/-/runs/cart/${ann}`, { method: 'PUT' })
    const withSignal = await request('eve', `/-/runs/cart/${ann}/signal-with-start/add`, post({ data: 'pen' }))
    await addFromServer(ann, { owner: ann })
    const evesRead = await request('eve', `/-/runs/cart/${ann}/published/items`)
    const annsRead = await request(ann, `/-/runs/cart/${ann}/published/items`)

    expect([put.status, withSignal.status, evesRead.status, annsRead.body]).toEqual([403, 403, 404, ['lamp']])
  })

  it.each([
    ['eve', 'ann-3', { owner: null }],
    ['eve', 'ann-4', { owner: 'ann' }],
    [null, 'ann-5', { owner: null }],
  ])('as %s gets no item from the server, even if the app accepts the id %s: %j', async (eve, id, options) => {
    const request = serve(expose(cart, { ...PARTS, authorizeId: () => true }))
    await request(eve, `/-/runs/cart/${id}`, { method: 'PUT' })

    await expect(addFromServer(id, options)).rejects.toMatchObject({ code: 'ALREADY_STARTED' })
    expect((await request(eve, `/-/runs/cart/${id}/published/items`)).body).toEqual([])
  })

  it("does not keep the server from joining a visitor's cart whose owner it names", async () => {
    const request = serve(cartConfig.expose![0]!)
    await request('bob', '/-/runs/cart/bob/signal-with-start/add', post({ data: 'pen' }))
    await addFromServer('bob', { owner: 'bob' })
    expect((await request('bob', '/-/runs/cart/bob/published/items')).body).toEqual(['pen', 'lamp'])
  })
})

it.each(['withdraw', 'withdrawChecked'] as const)('NaN does not overdraw a wallet through %s', async (command) => {
  // @ts-expect-error The compiler asks for the schema of `withdraw`.
  const request = serve(expose(Wallet, { commands: [command], authorize: 'everybody' }))
  const poison = await request('eve', `/wallet/${command}/${command}`, post([{ $number: 'NaN' }]))
  await request('eve', `/wallet/${command}/${command}`, post([1_000_000]))

  expect([poison.status, await app.entity(Wallet, command).query('balance')]).toEqual([400, 100])
})
