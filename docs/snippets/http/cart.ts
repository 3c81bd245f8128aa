import { entity, fn, RejectedError } from 'holdfast/app'
import { z } from 'zod'

const Item = z.object({ sku: z.string().max(32), quantity: z.int().positive() })
type Item = z.infer<typeof Item>

export const Cart = entity(
  'cart',
  { initialState: () => ({ items: [] as Item[] }), events: { added: (state, item: Item) => state.items.push(item) } },
  {
    schemas: { add: [Item] },
    commands: {
      add(ctx, item: Item) {
        if (ctx.state.items.length === 100) throw new RejectedError('CART_FULL')
        ctx.emit('added', item)
      },
    },
    views: { items: (state) => state.items },
  },
)

export const quote = fn('quote', { input: Item, output: z.number() }, (_, item) => 250 * item.quantity)
