// A host in a process of its own. Arguments: endpoints, app, module. It ends with its parent.
import { open } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'

const [endpoints, app, runs] = process.argv.slice(2) as [string, string, string]
process.on('disconnect', () => process.exit())
const loaded: { runs?: object[] } = await import(`./${runs}.js`)
await open(await connect({ endpoints }), { app, runs: loaded.runs ?? [loaded] })
process.send!('ready')
