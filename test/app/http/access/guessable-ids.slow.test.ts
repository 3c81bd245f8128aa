// The app's own code gives runs ids that a client can predict.
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type Exposure, entity, expose, workflow } from '../../../../src/app/index.js'
import type { Client, RemoteRunMethods } from '../../../../src/browser/types.js'
import { scenario, take } from '../../runtime/entities/fixtures.js'
import { codeOf, SocketWorld } from '../socket/fixtures.js'

const shards = 1

const order = workflow('order', { shards, input: z.string(), signals: { note: z.string() } }, async (_, by) => by)

const Cart = entity(
  'cart',
  { shards, initialState: () => ({}), events: {} },
  {
    commands: {
      checkOut(ctx, name: string) {
        ctx.send(order, ctx.scopedId(name)).start('the cart', { owner: 'ann' })
        return ctx.scopedId(name)
      },
    },
  },
)

const letter = workflow('letter', { shards }, (ctx) => ctx.step('write', (step) => step.write('Dear customer')))
const invoice = workflow('invoice', { shards }, async (ctx) => {
  await ctx.step('write', (step) => step.write('$40'))
  await ctx.child(letter, undefined)
  return 'paid'
})
const purchase = workflow('purchase', { shards }, (ctx) => ctx.child(invoice, undefined, { id: 'invoice-17' }))

type Connect = (caller: string | null) => Client

function withExposed(exposures: Exposure[], body: (connect: Connect, world: SocketWorld) => Promise<void>) {
  return scenario({ modules: [Cart, order, purchase, invoice, letter] }, async (fixture) => {
    const world = new SocketWorld(fixture, { expose: exposures })
    await world.startServer()
    const connect: Connect = (caller) => world.connect(caller === null ? {} : { token: () => caller }) as never
    await body(connect, world)
    await world.close()
  })
}

describe('a scoped id', () => {
  const anyId = expose(order, {
    operations: ['start', 'result'],
    signals: ['note'],
    authorize: 'everybody',
    authorizeId: () => true,
  })
  const SIGNAL = { name: 'note', data: 'hello' }

  it.each([
    ['ann', undefined],
    ['ann', SIGNAL],
    ['eve', undefined],
    [null, SIGNAL],
  ])('cannot be taken first by %s with the signal %j', (caller, signal) =>
    withExposed([anyId], async (connect, { fixture: { app } }) => {
      const code = await codeOf(
        connect(caller).start('order', 'a client', { id: 'ann/cart:sale~1', withSignal: signal }),
      )
      const id = await app.entity(Cart, 'ann').checkOut('sale')

      expect([code, id]).toEqual(['PERMISSION_DENIED', 'ann/cart:sale~1'])
      expect(await connect('ann').getRun('order', id).result()).toBe('the cart')
    }),
  )

  it.each([
    ['ann/sale~2.1', 'PERMISSION_DENIED'],
    ['ann/sale-1', 'no error'],
    ['ann/~1/sale', 'no error'],
    ['sale~1', 'no error'],
  ])('is recognized by its form: a start of %s gets %s', (id, code) =>
    withExposed([anyId], async (connect) => {
      expect(await codeOf(connect('ann').start('order', 'a client', { id }))).toBe(code)
    }),
  )

  it('of an entity whose id begins with "$" is protected too', () =>
    withExposed([anyId], async (connect, { fixture: { app } }) => {
      const id = await app.entity(Cart, '$ann').checkOut('sale')
      expect(await codeOf(connect('bob').start('order', 'a client', { id: id.replace('~1', '~2') }))).toBe(
        'PERMISSION_DENIED',
      )
    }))
})

describe('a child that its parent has named', () => {
  const exposures = [
    expose(purchase, { operations: ['start', 'result', 'output'], authorize: 'everybody' }),
    expose(invoice, {
      operations: ['result', 'output'],
      authorize: 'everybody',
      sharedWith: ({ caller }) => caller === 'support',
    }),
  ]

  async function finishPurchase(client: Client): Promise<RemoteRunMethods<unknown>> {
    const run = await client.start('purchase', undefined)
    await run.result()
    return run
  }

  /** Follows the first link in the output of a run, and returns the first chunk of that child. */
  async function firstChunkOfChild(run: RemoteRunMethods<unknown>): Promise<unknown> {
    const link = (await take(9, run.output())).find((event) => event.type === 'child')
    const events = await take(9, run.output({ child: link?.child }))
    return events.find((event) => event.type === 'chunk')?.chunk
  }

  it.each([
    [null, null, 'NOT_FOUND'],
    [null, 'eve', 'NOT_FOUND'],
    [null, 'support', 'no error'],
    ['ann', 'ann', 'no error'],
    ['ann', 'eve', 'NOT_FOUND'],
  ])('in a run of %s answers %s with %s', (owner, caller, code) =>
    withExposed(exposures, async (connect) => {
      await finishPurchase(connect(owner))
      expect(await codeOf(connect(caller).getRun('invoice', 'invoice-17').result())).toBe(code)
    }),
  )

  it('can be read through the output of its anonymous parent', () =>
    withExposed(exposures, async (connect) => {
      expect(await firstChunkOfChild(await finishPurchase(connect(null)))).toBe('$40')
    }))

  it('leads those with whom it is shared to its own children', () =>
    withExposed(exposures, async (connect) => {
      await finishPurchase(connect(null))
      expect(await firstChunkOfChild(connect('support').getRun('invoice', 'invoice-17'))).toBe('Dear customer')
    }))
})
