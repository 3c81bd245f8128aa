// A host with small limits and a memory probe. It sends its URL to its parent, and exits when that does.
import { createApp } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'
import { definitions, httpOptions } from '../apps/soak.js'
import { shrinkLimits } from './limits.js'
import { serveProbe } from './probe.js'

process.on('disconnect', () => process.exit())
shrinkLimits()
await serveProbe()
const db = await connect({ endpoints: process.argv[2]! })
// Each cancelled run would print an audit record.
const logger = { debug() {}, info() {}, warn: console.warn, error: console.error }
const app = await createApp(db, { name: 'soak', logger, modules: definitions, ...httpOptions, http: '127.0.0.1:0' })
process.send!(app.url!)
