// Runs a host in a child process, which exits with its parent. Arguments: endpoints, app name, watchdog timeout in ms.
import { createApp, entity } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'
import { List } from './host/fixtures.js'

const Spinner = entity(
  'spinner',
  { shards: 1, initialState: () => ({}), events: {} },
  {
    commands: { hang: () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600_000), ping: () => 'pong' },
  },
)

const [endpoints, name, watchdogTimeout] = process.argv.slice(2) as [string, string, string]
process.on('disconnect', () => process.exit())
const db = await connect({ endpoints, timeout: 60_000 })
await createApp(db, { name, modules: [List, Spinner], watchdogTimeout: Number(watchdogTimeout) })
process.send!('ready')
