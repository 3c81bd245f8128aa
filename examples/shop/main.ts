// The shop in a server process of its own. `npm start` deploys app.ts instead.
import { createApp } from 'holdfast/app'
import { startLocalCluster } from 'holdfast-server/testing'
import * as shop from './app.js'
import { addDemoCustomer } from './customers.js'
import { createServer } from './server.js'
import { startTracing } from './tracing.js'

const args = process.argv.slice(2)
if (args.some((arg) => arg !== '--trace')) {
  console.log('A shop on a temporary cluster, with a page on port PORT (default 7800). --trace prints spans.')
  process.exit(['--help', '-h'].includes(args[0]!) ? 0 : 2)
}

const stopRequested = new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve))
const tracer = args.includes('--trace') ? startTracing() : undefined
try {
  await using cluster = await startLocalCluster({ nodes: 3 })
  const { db } = cluster
  await shop.migrate(db)
  await addDemoCustomer(db)
  await using app = await createApp(db, { name: 'shop', modules: [shop], tracing: tracer !== undefined })
  await using server = createServer(db, app)
  const url = await server.listen({ host: '127.0.0.1', port: Number(process.env.PORT ?? 7800) })
  console.log(`Shop at ${url} (Ctrl-C stops it and deletes its data)`)
  console.log(`For the command line: export HOLDFAST_ENDPOINTS=${cluster.endpoints.join()}`)
  await stopRequested
} finally {
  await tracer?.shutdown()
}
