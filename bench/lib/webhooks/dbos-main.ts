// The hot path of the template `webhooks`, as one would write it with DBOS, Hono and PostgreSQL. It has the template's login,
// checks, signatures, HTTP client and retries. Where DBOS offers several ways, it takes the cheapest that keeps the order.
import { hash, randomBytes, randomUUID } from 'node:crypto'
import { createRequire } from 'node:module'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import postgres from 'postgres'
import { Webhook } from 'standardwebhooks'
import { z } from 'zod'
import { internet } from '../../../examples/webhooks/internet.js'
import { authenticate } from '../../../examples/webhooks/login.js'
import { serveCommands } from './service.js'

/** The part of DBOS's API that is used here. The package is not a dependency, so its types are not available. */
interface Dbos {
  readonly workflowID: string
  readonly stepStatus: { readonly timeoutSignal: AbortSignal }
  setConfig(config: object): void
  launch(): Promise<void>
  registerWorkflow<F>(workflow: F, config: { name: string }): F
  registerQueue(name: string, options: object): Promise<unknown>
  runStep<T>(step: () => Promise<T>, config: { name: string; timeoutMS: number }): Promise<T>
  sleep(ms: number): Promise<void>
  listWorkflows(filter: object): Promise<{ workflowID: string }[]>
  deleteWorkflows(ids: string[]): Promise<void>
}

const BODY_BYTES_MAX = 64 * 1024
const RETRIES = { maxAttempts: 16, initialMs: 5_000, factor: 3, maxMs: 36_000_000, timeoutMs: 15_000 }
/** For DBOS, and as many for the app's own queries. */
const CONNECTIONS = 20
const DELETED_PER_BATCH = 1_000
const AddEndpoint = z.tuple([z.url({ protocol: /^https?$/ }).max(2_000)])
const Publish = z.tuple([z.string().regex(/^[\w.]{1,100}$/), z.json()])

const [packagePath, url, pollingMs] = process.argv.slice(2) as [string, string, string]
const { DBOS } = createRequire(import.meta.url)(packagePath) as { DBOS: Dbos }
const sql = postgres(url, { max: CONNECTIONS })

DBOS.registerWorkflow(deliver, { name: 'deliver' })
DBOS.setConfig({ name: 'webhooks', systemDatabaseUrl: url, systemDatabasePoolSize: CONNECTIONS, logLevel: 'error' })
await DBOS.launch()
await DBOS.registerQueue('per-endpoint', { partitionConcurrency: 1, minPollingIntervalMs: Number(pollingMs) })
await sql`create table endpoints (id text primary key, account text not null, url text not null, secret text not null)`
await sql`create index on endpoints (account)`
await sql`create sequence event_order`

async function deliver(endpoint: string, body: string): Promise<void> {
  const id = DBOS.workflowID
  for (let attempt = 1; ; attempt++) {
    const config = { name: 'post', timeoutMS: RETRIES.timeoutMs }
    const status = await DBOS.runStep(() => post(id, endpoint, body), config).catch(() => 0)
    if (status >= 200 && status <= 299) return
    if (status === 410 || attempt === RETRIES.maxAttempts) throw new Error(`the endpoint answered ${status}`)
    // Unlike the retries of a step, a sleep outlasts a restart.
    await DBOS.sleep(Math.min(RETRIES.maxMs, RETRIES.initialMs * RETRIES.factor ** (attempt - 1)))
  }
}

async function post(id: string, endpoint: string, body: string): Promise<number> {
  const [target] = await sql`select url, secret from endpoints where id = ${endpoint}`
  if (target === undefined) return 410
  const now = new Date()
  const headers = {
    'content-type': 'application/json',
    'webhook-id': id,
    'webhook-timestamp': String(Math.floor(now.getTime() / 1_000)),
    'webhook-signature': new Webhook(target.secret).sign(id, now, body),
  }
  return (await internet.post(target.url, { headers, body, signal: DBOS.stepStatus.timeoutSignal })).status
}

const app = new Hono()
  .use('/account/:id/*', async (context, next) => {
    if (authenticate(context.req.raw) !== context.req.param('id')) return context.body(null, 403)
    return next()
  })
  .post('/account/:id/addEndpoint', async (context) => {
    const [target] = AddEndpoint.parse(await context.req.json())
    const endpoint = { id: `ep_${randomUUID()}`, url: target, secret: `whsec_${randomBytes(32).toString('base64')}` }
    await sql`insert into endpoints ${sql({ ...endpoint, account: context.req.param('id') })}`
    return context.json(endpoint)
  })
  .post('/account/:id/publish', async (context) => {
    const account = context.req.param('id')
    const [type, data] = Publish.parse(await context.req.json())
    const body = JSON.stringify({ type, timestamp: new Date(), data })
    if (Buffer.byteLength(body) > BODY_BYTES_MAX) return context.body(null, 422)
    // A workflow's id makes a retry harmless, and its prefix lists the account's deliveries. So neither needs a table.
    const prefix = `msg_${account}_${hash('sha256', context.req.header('idempotency-key') ?? randomUUID()).slice(0, 32)}_`
    // Workflows of the same millisecond are dequeued in any order, unless their priorities differ.
    const rows = await sql`
      select dbos.enqueue_workflow(
        workflow_name => 'deliver',
        workflow_id => ${prefix} || id,
        positional_args => array[to_json(id), to_json(${body}::text)],
        queue_name => 'per-endpoint',
        queue_partition_key => id,
        priority => nextval('event_order')::integer
      ) as id
      from endpoints where account = ${account}`
    return context.json(rows.map(({ id }) => id))
  })

serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 }, ({ port }) =>
  serveCommands(`http://127.0.0.1:${port}`, { deleteDeliveries, countRows }),
)

/** The open-source package has no retention of its own. This is its API for deleting workflows in bulk. */
async function deleteDeliveries(): Promise<void> {
  for (;;) {
    const filter = { status: 'SUCCESS', limit: DELETED_PER_BATCH, loadInput: false, loadOutput: false }
    const workflows = await DBOS.listWorkflows(filter)
    if (workflows.length === 0) return
    await DBOS.deleteWorkflows(workflows.map(({ workflowID }) => workflowID))
  }
}

async function countRows(): Promise<number> {
  let count = 0
  for (const table of ['workflow_status', 'workflow_input', 'workflow_output', 'operation_outputs'])
    count += Number((await sql`select count(*) from dbos.${sql(table)}`)[0]!.count)
  return count
}
