// A host of the workload. Its arguments are the endpoints and the number of a release. After any message from its parent,
// it kills itself between the two phases of its next commit. It exits with its parent.
import { createApp } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'
import { onPrepared } from '../../../test/support/prepare-hook.js'
import { waitUntil } from '../../cluster/processes.js'
import { APP, RELEASES } from './model.js'

const START_MS_MAX = 600_000

const [endpoints, release] = process.argv.slice(2) as [string, string]
process.on('disconnect', () => process.exit())
process.once('message', () => onPrepared(() => process.kill(process.pid, 'SIGKILL')))
// The watchdog could mistake a slow machine for a command in an infinite loop.
const options = { name: APP, entities: [RELEASES[Number(release)]!.Item], watchdogTimeout: 0 }
const db = await waitUntil('a connection', START_MS_MAX, () => connect({ endpoints }))
await waitUntil('the start of the host', START_MS_MAX, () => createApp(db, options))
process.send!('ready')
