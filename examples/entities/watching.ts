import { connect } from 'holdfast'
import { open } from 'holdfast/app'
import { Counter } from './counter.js'

const db = await connect()
const app = await open(db, { app: 'site', runs: [Counter] })
const likes = app.entity(Counter, crypto.randomUUID())
await likes.add(5)

for await (const { n, events } of likes.watch({ as: 'events', from: 0 })) {
  console.log(n, events) // 1 [ [ 'added', 5 ] ]
  break
}
for await (const { n, value } of likes.watch({ view: ['count'] })) {
  console.log(n, value) // 1 5, then 2 6
  if (value > 5) break
  await likes.add(1)
}
console.log(await likes.at(1)) // { n: 1, state: { count: 5 } }

await app.close()
await db.close()
