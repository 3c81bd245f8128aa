import { connect } from 'holdfast'
import { createApp, type RejectedError } from 'holdfast/app'
import { Counter } from './counter.js'

const db = await connect()
const app = await createApp(db, { name: 'site', entities: [Counter] })

const visits = app.entity(Counter, 'visits')
console.log(await visits.add(2)) // 2, and 4 when you run it again
await visits.add(-1).catch((rejection: RejectedError) => console.log(rejection.code))
console.log(await visits.query('count'))

await app.close()
await db.close()
