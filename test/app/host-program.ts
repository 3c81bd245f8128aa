// A host in a process of its own, which ends with its parent. Arguments: endpoints, app, watchdogMs.
import { entity, open } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'
import { List } from './host/fixtures.js'

const Spinner = entity(
  'spinner',
  { groups: 1, initial: () => ({}), events: {} },
  {
    commands: { hang: () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600_000), ping: () => 'pong' },
  },
)

const [endpoints, app, watchdogMs] = process.argv.slice(2) as [string, string, string]
process.on('disconnect', () => process.exit())
const db = await connect({ endpoints, timeout: 60_000 })
await open(db, { app, runs: [List, Spinner], watchdogMs: Number(watchdogMs) })
process.send!('ready')
