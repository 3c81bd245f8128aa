import { connect } from 'holdfast'

const db = await connect()

await db.batch([
  { put: ['email', 'ann@example.com'], value: 'ann', ifAbsent: true },
  { put: ['account', 'ann'], value: 100 },
])

const left = await db.transaction(async (tx) => {
  const balance = (await tx.get<number>(['account', 'ann'])) ?? 0
  if (balance < 30) throw new Error('insufficient funds')
  tx.put(['account', 'ann'], balance - 30)
  tx.increment(['account', 'bob'], 30)
  return balance - 30
})
console.log(`ann has ${left}`)

const accounts = { prefix: ['account'] }
const total = await db.snapshot(accounts, async (view) => {
  let sum = 0
  for await (const { value } of view.scan<number>(accounts)) sum += value
  return sum
})
console.log(`the total is ${total}`)

const first = await db.scanPage({ prefix: ['account'], limit: 1 })
const second = await db.scanPage({ prefix: ['account'], limit: 1, cursor: first.cursor })
console.log(second.entries[0]?.key, second.cursor) // [ 'account', 'bob' ] null

const { deleted } = await db.deleteRange({ prefix: ['account'] })
console.log(`deleted ${deleted} accounts`)

await db.delete(['email', 'ann@example.com'])
await db.close()
