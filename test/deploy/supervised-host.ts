// A self-managed host, as a container would run it. Its first argument is the endpoints of the cluster.
import { createApp, entity } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'

const Spinner = entity(
  'spinner',
  { shards: 1, initialState: () => ({}), events: {} },
  {
    commands: {
      spin() {
        for (;;);
      },
    },
  },
)

const db = await connect(process.argv[2]!, { timeout: '1m' })
const starting = createApp(db, {
  name: 'own',
  entities: [Spinner],
  http: '127.0.0.1:0',
  metrics: '127.0.0.1:0',
  fetch(request) {
    if (request.url.endsWith('/spin')) app.entity(Spinner, 'a').spin().catch(console.error)
    return new Response('served')
  },
})

// A signal from outside could miss the start, which takes only a moment.
if (process.argv[3] === '--sigterm') process.kill(process.pid, 'SIGTERM')
const app = await starting
console.log(`serving ${app.url} ${new URL(app.metricsUrl!).origin}`)
