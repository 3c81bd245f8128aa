// A child process of the upgrade test that hosts counter entities with the SDK of a given build. Its arguments are the
// build's name and directory, the endpoints, and the app name. It exits with its parent.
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
      add(ctx) {
        ctx.emit('added')
        return ctx.state.count
      },
    },
  },
)

// Disable the watchdog, which could mistake a slow machine for a command in an infinite loop.
await createApp(await connect({ endpoints, timeout: 60_000 }), { name: app, entities: [Counter], watchdogTimeout: 0 })
process.send!('ready')
