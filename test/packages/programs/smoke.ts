/** Uses one part of the installed SDK, and prints the result as JSON. Usage: smoke.js PART APP_NAME [TIMEOUT] */
import { argv } from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type Duration } from 'holdfast'
import { consumer, createApp, entity, expose, fn, graph, task, workflow } from 'holdfast/app'
import { table } from 'holdfast/tables'
import { square } from './isolated.js'

/** Several keepalive intervals of the connections to nodes and to hosts. */
const IDLE_MS = 3_000
const [part, name, timeout = '1m'] = argv.slice(2) as [keyof typeof parts, string, Duration?]
const db = await connect({ timeout })

const Counter = entity(
  'counter',
  { shards: 2, initialState: () => ({ count: 0 }), events: { added: (state, by: number) => (state.count += by) } },
  {
    // The smoke test runs in projects that have no schema library.
    schemas: { add: [{ '~standard': { validate: (value: unknown) => ({ value: Number(value) }) } }] },
    commands: {
      add(ctx, by: number) {
        ctx.emit('added', by)
        return ctx.state.count
      },
      hang() {
        for (;;);
      },
    },
  },
)

async function store() {
  await db.put([name, 'map'], new Map([['pen', 3]]))
  await sleep(IDLE_MS)
  await db.put([name, 'large'], new Uint8Array(900_000))
  await db.transaction(async (tx) => tx.put([name, 'size'], (await tx.get<Uint8Array>([name, 'large']))!.length))
  return [[...(await db.get<Map<string, number>>([name, 'map']))!], await db.get([name, 'size'])]
}

async function tables() {
  const users = table<{ id: number; email: string }>()(name, {
    key: ['id'],
    indexes: { byEmail: { on: ['email'], unique: true } },
  })
  await users.migrate(db)
  await users.in(db).insert({ id: 7, email: 'ann@example.com' })
  return users.in(db).index.byEmail.get(['ann@example.com'])
}

async function apps() {
  const double = task('double', (_, n: number) => 2 * n)
  const order = graph('order', { shards: 2 }, (w, n: number) => w.run(double, n))
  const mirror = consumer('mirror', { source: Counter }, (batch, ctx) => {
    for (const { events } of batch) for (const [, by] of events) ctx.send(Mirror, 'm').note(by)
  })
  const Mirror = entity(
    'mirror-sum',
    { shards: 2, initialState: () => ({ sum: 0 }), events: { noted: (state, by: number) => (state.sum += by) } },
    { commands: { note: (ctx, by: number) => ctx.emit('noted', by) }, views: { sum: (state) => state.sum } },
  )
  const host = await createApp(db, { name, modules: [Counter, Mirror, order, double, mirror] })
  // This app hosts nothing, so its calls reach the host over the network.
  const caller = await createApp(db, { name, timeout: '1m' })
  await caller.entity(Counter, 'a').add(1)
  await sleep(IDLE_MS)
  const count = await caller.entity(Counter, 'a').add(2)
  const result = await (await caller.start(order, 21)).result()
  while ((await caller.entity(Mirror, 'm').query('sum')) !== count) await sleep(50)
  await caller.close()
  await host.close()
  return { count, result }
}

async function functions() {
  const seven = workflow('seven', { shards: 2 }, (ctx, n: number) => ctx.step('multiply', () => 7 * n))
  const app = await createApp(db, { name, workflows: [seven] })
  const result = await app.invoke(seven, 3)
  await app.close()
  return result
}

async function http() {
  const exposed = [expose(Counter, { commands: ['add'], authorize: 'everybody' })]
  const app = await createApp(db, { name, entities: [Counter], http: '127.0.0.1:0', expose: exposed })
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(`${app.url}/counter/a/add`, { method: 'POST', headers, body: '[5]' })
  const body = await response.json()
  await app.close()
  return body
}

async function isolation() {
  const app = await createApp(db, { name, workflows: [square], isolatedModule: import.meta.resolve('./isolated.js') })
  const result = await app.invoke(square, 7)
  await app.close()
  return result
}

async function blockedCommand() {
  const app = await createApp(db, { name, entities: [Counter] })
  await app.entity(Counter, 'a').hang()
}

async function blockedTask() {
  const spin = fn('spin', { shards: 2 }, () => {
    for (;;);
  })
  const app = await createApp(db, { name, workflows: [spin], taskLivenessTimeout: '3s' })
  await app.invoke(spin, undefined)
}

const parts = { store, tables, apps, functions, http, isolation, blockedCommand, blockedTask }
console.log(JSON.stringify(await parts[part]()))
await db.close()
