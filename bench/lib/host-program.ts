// A host in a process of its own. Arguments: endpoints, app, module. It ends with its parent.
import { createApp } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'

const [endpoints, name, runs] = process.argv.slice(2) as [string, string, string]
process.on('disconnect', () => process.exit())
const loaded: { runs?: object[] } = await import(`./${runs}.js`)
await createApp(await connect({ endpoints }), { name, modules: loaded.runs ?? [loaded] })
process.send!('ready')
