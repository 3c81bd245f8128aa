import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import { charge, checkout, refund } from './checkout.js'

const db = await connect()
const app = await createApp(db, { name: 'payments', workflows: [checkout], tasks: [charge, refund] })

const order = { id: process.argv[2]!, cents: 4_000 }
const run = await app.start(checkout, order, { id: order.id })
console.log(await run.result({ timeout: '1m' }))

await app.close()
await db.close()
