import { ConditionFailedError, connect } from 'holdfast'

const db = await connect()

const user = ['user', 42] // Keys that begin with this tuple form a key group, which stays in one range.
const cart = await db.getEntry([user, 'cart']) // { key, value, version, codec }, or undefined
try {
  // Fails if somebody changed the cart since it was read. Version 0 means that the key must not exist.
  const { version } = await db.put([user, 'cart'], { items: ['pen'] }, { ifVersion: cart?.version ?? 0 })

  // A batch is atomic, even across ranges. It can write each key only once.
  const { results } = await db.batch([
    { check: [user, 'cart'], ifVersion: version },
    { put: [user, 'ordered'], value: new Date() },
    { increment: [user, 'orders'], by: 1 },
  ])
  console.log(`order ${results[0]}`)
} catch (error) {
  if (!(error instanceof ConditionFailedError)) throw error // Somebody else changed the cart: read it again and retry.
}
await db.close()
