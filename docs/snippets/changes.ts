import { connect } from 'holdfast'

const db = await connect()
await db.put('price/pen', 3)

// Keep a copy of all prices in memory: load the existing entries, then apply every change.
const prices = new Map<unknown, number>()
let cursor = ''
for await (const batch of db.watch<number>({ prefix: 'price/', from: { snapshot: true } })) {
  for (const change of batch.changes) {
    if (change.deleted) prices.delete(change.key)
    else prices.set(change.key, change.value)
  }
  cursor = batch.cursor
  if (!batch.snapshot) break // The copy is complete. A service would stay in the loop.
}
console.log(prices)

// A cursor resumes right after its batch, even in another process.
await db.put('price/ink', 5)
for await (const { changes } of db.watch({ prefix: 'price/', from: cursor })) {
  for (const { key } of changes) console.log(key, 'has changed')
  if (changes.length > 0) break
}
await db.close()
