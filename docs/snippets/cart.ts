// Shopping carts. POST /USER/ITEM/COUNT adds items to a cart, GET /USER returns it, POST /USER/order orders its
// contents.
import { connect } from 'holdfast'
import { serve } from './serve.js'

type Cart = Readonly<Record<string, number>>

const db = await connect()

/** Keys that begin with the same nested tuple form a key group, which makes their transactions cheapest. */
const cartKey = (user: string) => [['user', user], 'cart']

/** If another request changes the cart meanwhile, the transaction runs again, so no update is lost. */
function add(user: string, item: string, quantity: number): Promise<Cart> {
  return db.transaction(async (tx) => {
    const before = await tx.get<Cart>(cartKey(user))
    const cart = { ...before, [item]: (before?.[item] ?? 0) + quantity }
    tx.put(cartKey(user), cart)
    return cart
  })
}

/** Saves the order and deletes the cart atomically, so a double click cannot order twice. */
function order(user: string): Promise<Cart | null> {
  return db.transaction(async (tx) => {
    const cart = await tx.getEntry<Cart>(cartKey(user))
    if (cart === undefined) return null
    tx.delete(cartKey(user))
    tx.put([['user', user], 'ordered', cart.version], cart.value)
    return cart.value
  })
}

serve(
  async (request, [user = '', item, count]) => {
    if (request.method !== 'POST') return { body: (await db.get<Cart>(cartKey(user))) ?? {} }
    if (item === 'order') return { body: await order(user) }
    const quantity = Number(count ?? 1)
    if (item === undefined || !Number.isSafeInteger(quantity)) {
      return { status: 400, body: 'POST /USER/ITEM/COUNT or /USER/order' }
    }
    return { body: await add(user, item, quantity) }
  },
  () => db.close(),
)
