// Shopping carts. POST /USER/ITEM/COUNT adds items to a cart, GET /USER returns it, POST /USER/order orders its
// contents.
import { ConditionFailedError, connect } from 'holdfast'
import { serve } from './serve.js'

type Cart = Readonly<Record<string, number>>

const db = await connect()

/** Keys that begin with the same nested tuple form a key group, which one batch can always change atomically. */
const cartKey = (user: string) => [['user', user], 'cart']

/** Optimistic locking: reads the cart, and writes the new one if it is unchanged; otherwise retries. */
async function change(user: string, next: (cart: Cart) => Cart): Promise<Cart> {
  for (;;) {
    const entry = await db.getEntry<Cart>(cartKey(user))
    const cart = next(entry?.value ?? {})
    try {
      await db.put(cartKey(user), cart, { ifVersion: entry?.version ?? 0 })
      return cart
    } catch (error) {
      if (!(error instanceof ConditionFailedError)) throw error
    }
  }
}

/** Saves the order and deletes the cart atomically, in one batch. */
async function order(user: string): Promise<Cart | null> {
  const entry = await db.getEntry<Cart>(cartKey(user))
  if (entry === undefined) return null
  await db.batch([
    { delete: cartKey(user), ifVersion: entry.version },
    { put: [['user', user], 'ordered', entry.version], value: entry.value },
  ])
  return entry.value
}

serve(
  async (request, [user = '', item, count]) => {
    if (request.method !== 'POST') return { body: (await db.get<Cart>(cartKey(user))) ?? {} }
    if (item === 'order') return { body: await order(user) }
    const quantity = Number(count ?? 1)
    if (item === undefined || !Number.isSafeInteger(quantity)) {
      return { status: 400, body: 'POST /USER/ITEM/COUNT or /USER/order' }
    }
    return { body: await change(user, (cart) => ({ ...cart, [item]: (cart[item] ?? 0) + quantity })) }
  },
  () => db.close(),
)
