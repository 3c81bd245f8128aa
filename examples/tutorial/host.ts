import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import { charge, notify, order } from './order.js'
import { Product } from './product.js'

const db = await connect()
await createApp(db, { name: 'shop', entities: [Product], workflows: [order], tasks: [charge, notify] })
console.log('the shop is open')
