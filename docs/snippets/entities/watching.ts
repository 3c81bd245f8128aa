import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import { Counter } from './counter.js'

const db = await connect()
const app = await createApp(db, { name: 'site', entities: [Counter] })
const likes = app.entity(Counter, crypto.randomUUID())
await likes.add(5)

for await (const { revision, events } of likes.watchEvents({ from: 0 })) {
  console.log(revision, events) // 1 [ [ 'added', 5 ] ]
  break
}
for await (const { revision, value } of likes.watch('count')) {
  console.log(revision, value) // 1 5, then 2 6
  if (value > 5) break
  await likes.add(1)
}
console.log(await likes.stateAt(1)) // { revision: 1, state: { count: 5 } }

await app.close()
await db.close()
