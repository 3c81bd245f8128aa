// A host of counters, of any build. Arguments: name and folder of the build, endpoints, app. It ends with its parent.
import { Build } from '../cluster/builds.js'

const [name, root, endpoints, app] = process.argv.slice(2) as [string, string, string, string]
process.on('disconnect', () => process.exit())
const build = new Build(name, root)
const [{ connect }, { entity, createApp }] = [await build.sdk(), await build.app()]

const Counter = entity(
  'counter',
  {
    initialState: () => ({ count: 0 }),
    events: {
      added(state) {
        state.count++
      },
    },
  },
  {
    commands: {
      add(t) {
        t.emit('added')
        return { count: t.state.count, host: name }
      },
    },
  },
)

// A slow machine must not look like an endless command.
await createApp(await connect({ endpoints, timeout: 60_000 }), { name: app, modules: [Counter], watchdogTimeout: 0 })
process.send!('ready')
