import { connect } from 'holdfast'
import { open, type Refused } from 'holdfast/app'
import { Counter } from './counter.js'

const db = await connect()
const app = await open(db, { app: 'site', runs: [Counter] })

const visits = app.entity(Counter, 'visits')
console.log(await visits.add(2)) // 2, and 4 when you run it again
await visits.add(-1).catch((refusal: Refused) => console.log(refusal.code))
console.log(await visits.look('count'))

await app.close()
await db.close()
