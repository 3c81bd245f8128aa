// Runs a host in a child process, which exits with its parent. Arguments: endpoints, app name, watchdog timeout in ms,
// and task liveness timeout in ms.
import { execFileSync } from 'node:child_process'
import inspector from 'node:inspector'
import { setTimeout as sleep } from 'node:timers/promises'
import { consumer, createApp, entity, graph, task } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'
import { List } from '../runtime/entities/fixtures.js'

const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

const misbehaviors = {
  loop() {
    for (const endMs = Date.now() + 600_000; Date.now() < endMs;);
  },
  // The child ends when this process does.
  exec: () => execFileSync('sh', ['-c', 'while kill -0 $PPID; do sleep 1; done']),
  /** The watchdog's probe calls `inspector.url`, and so fails from now on. */
  hide() {
    inspector.url = () => {
      throw new Error('there is no inspector')
    }
    block(600_000)
  },
  exit: () => process.exit(3),
  reject() {
    void Promise.reject(new Error('stray'))
    return sleep(100)
  },
  compute() {
    console.error('computing')
    block(4_000)
  },
}
type Misbehavior = keyof typeof misbehaviors
const misbehave = async (_: unknown, how: Misbehavior) => {
  await sleep(1)
  await misbehaviors[how]()
}
const brief = task('brief', { timeout: '2s', maxAttempts: 1 }, misbehave)
const long = task('long', { maxAttempts: 1 }, misbehave)
const bad = graph('bad', { shards: 1 }, (w, how: Misbehavior) => w.run(how === 'loop' ? brief : long, how))
const careless = consumer('careless', { source: List, partitions: 1 }, () => void Promise.reject(new Error('stray')))

const hasWatchdog = () => watchdogTimeout !== '0'
const endless = graph('endless', { shards: 1 }, () => void (hasWatchdog() && block(600_000)))
const Spinner = entity(
  'spinner',
  { shards: 1, initialState: (id) => ({ waited: id === 'unloadable' && hasWatchdog() && block(600_000) }), events: {} },
  {
    commands: {
      hang: (_, ms: number) => block(ms),
      pause: () => block(3_000),
      ping: () => 'pong',
      fill(_, ms: number) {
        block(300)
        const held = Buffer.alloc(128 * 2 ** 20, 1)
        block(ms)
        return held.length
      },
    },
  },
)

const [endpoints, name, watchdogTimeout, livenessTimeout] = process.argv.slice(2) as [string, string, string, string]
process.on('disconnect', () => process.exit())
process.on('message', (message) => {
  if (message === 'reject') return void Promise.reject(new Error('not from a handler'))
  if (message !== 'inspect') return void app.start(bad, message as Misbehavior, { id: 'r' })
  inspector.open(0, '127.0.0.1')
  process.send!('inspecting')
})
const db = await connect({ endpoints, timeout: 60_000 })
const app = await createApp(db, {
  name,
  modules: [List, Spinner, brief, long, bad, endless],
  consumers: name === 'careless' ? [careless] : [],
  taskLivenessTimeout: Number(livenessTimeout),
  watchdogTimeout: Number(watchdogTimeout),
})
process.send!('ready')
