// The entry point of a host process started by `startHost`. It exits when its parent does.
import { createApp } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'

const [endpoints, name, module] = process.argv.slice(2) as [string, string, string]
process.on('disconnect', () => process.exit())
const loaded: { definitions?: object[] } = await import(`./${module}.js`)
await createApp(await connect({ endpoints }), { name, modules: loaded.definitions ?? [loaded] })
process.send!('ready')
