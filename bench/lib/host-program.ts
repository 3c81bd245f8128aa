// A host in a process of its own. Arguments: endpoints, app. It ends with its parent.
import { open } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'
import { Table } from './betting.js'

const [endpoints, app] = process.argv.slice(2) as [string, string]
process.on('disconnect', () => process.exit())
await open(await connect({ endpoints }), { app, runs: [Table] })
process.send!('ready')
