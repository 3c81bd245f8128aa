/** A deployed app in which several things fail. */
import { defineApp, entity, fn, RejectedError, workflow } from 'holdfast/app'

export const Cart = entity(
  'cart',
  {
    shards: 1,
    initialState: () => ({ total: 0 }),
    events: {
      added(_state, item: string) {
        throw new RangeError(`no price for ${item}`)
      },
    },
  },
  {
    createdBy: 'any',
    commands: {
      add(ctx, item: string) {
        console.log(`adding ${item}`)
        if (item === 'sold out') throw new RejectedError('SOLD_OUT')
        ctx.emit('added', item)
      },
    },
  },
)

export const order = workflow('order', { shards: 1 }, async (ctx, item: string) => {
  await ctx.step('reserve', () => 'seat 7')
  await ctx.call(Cart, 'ann').add(item)
})

class ProviderError extends Error {}
export const charge = fn('charge', { shards: 1, maxAttempts: 1 }, () => {
  throw new ProviderError(`the password ${process.env.PASSWORD} is wrong`)
})

export default defineApp({
  maxHosts: 1,
  idleTimeout: '1s',
  fetch: (request) => Response.json(JSON.parse(new URL(request.url).pathname)),
  onStop() {
    throw new URIError('the exporter has no address')
  },
})
