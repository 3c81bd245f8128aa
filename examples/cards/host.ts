// A host: its share of the tables and wallets lives in the memory of this process. Start as many as you like.
import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import { Table } from './table.js'
import { Wallet } from './wallet.js'

// A forked host exits with its parent.
process.on('disconnect', () => process.exit())

const [listen, advertise] = process.argv.slice(2)
const db = await connect({ timeout: '1m' })
await createApp(db, { name: 'cards', entities: [Table, Wallet], listen, advertise })
process.send?.('ready')
