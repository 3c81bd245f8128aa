// The entry point of a host process started by `startHost`. It exits when its parent does. After any message from its
// parent, it kills itself between the two phases of its next commit.
import { createApp } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'
import { onPrepared } from '../../../test/support/prepare-hook.js'

const [endpoints, name, module] = process.argv.slice(2) as [string, string, string]
process.on('disconnect', () => process.exit())
process.once('message', () => onPrepared(() => process.kill(process.pid, 'SIGKILL')))
const loaded: { definitions?: object[] } = await import(`./${module}.js`)
const app = await createApp(await connect({ endpoints }), { name, modules: loaded.definitions ?? [loaded] })
process.send!(app.host)
