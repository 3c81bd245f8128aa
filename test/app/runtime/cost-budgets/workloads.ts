/** The operations that have a cost budget. Each has a workload, which performs it many times and checks the outcome. */
import assert from 'node:assert/strict'
import { createHandler } from '../../../../src/app/http/handler.js'
import { gatewayLimits } from '../../../../src/app/http/limits.js'
import { HttpService } from '../../../../src/app/http/service.js'
import { entity, expose, graph, type Limits, limit, queuedId, task, workflow } from '../../../../src/app/index.js'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import type { Holdfast } from '../../../../src/client/types.js'
import { silentLogger } from '../../../../src/common/base/ports.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import type { SimulatedAppOptions } from '../../../../src/testing/simulator/hosts/types.js'

/** The simulated cluster of a workload. */
export interface World {
  readonly db: Holdfast
  startHost(modules: SimulatedAppOptions['modules']): Promise<SimHost>
  sleep(ms: number): Promise<void>
}

/** A workload runs in rounds, of which the first is a warm-up. Only `run` is measured. */
export interface Workload {
  prepare?(): Promise<void>
  /** Performs the operation `count` times. */
  run(): Promise<void>
  /** Throws unless the operations of all rounds so far, `total` in number, have taken effect. */
  check(total: number): Promise<void>
}

interface Operation {
  /** Only the store's own operations are replicated. More nodes would dilute the share of the host in the others. */
  readonly nodes: 1 | 3
  /** How often a round performs the operation. Cheap ones need more, or a single table that grows would show. */
  readonly count: number
  setUp(world: World, count: number): Promise<Workload>
}

const CALLERS = 128
const STEPS = 3
/** Far fewer than there are callers, so most steps have to wait for a permit. */
const PERMITS = 16

/** The names are those of the table in the performance page. */
export const OPERATIONS = {
  'A put of 100 bytes': { nodes: 3, count: 4_096, setUp: puts },
  'A transaction that reads and writes a key': { nodes: 3, count: 1_024, setUp: transactions },
  'A command': { nodes: 1, count: 2_048, setUp: directCommands },
  'A command over HTTP': { nodes: 1, count: 1_024, setUp: httpCommands },
  'A function of three steps': { nodes: 1, count: 256, setUp: functions },
  'A graph of three tasks': { nodes: 1, count: 256, setUp: graphs },
  'A function of one step under one limit': { nodes: 1, count: 256, setUp: limitedSteps(1) },
  'A function of one step under two limits': { nodes: 1, count: 256, setUp: limitedSteps(2) },
  'A delivery in a queue': { nodes: 1, count: 256, setUp: orderedDeliveries('queue') },
  'A delivery under an ordered limit': { nodes: 1, count: 256, setUp: orderedDeliveries('limit') },
  'Deleting a function of three steps': { nodes: 1, count: 256, setUp: deletions },
} satisfies Record<string, Operation>

export type OperationName = keyof typeof OPERATIONS

/** Makes `count` calls, which are divided evenly among concurrent callers. */
async function callConcurrently(count: number, call: (caller: number) => Promise<unknown>): Promise<void> {
  const callInTurn = async (caller: number) => {
    for (let made = 0; made < count / CALLERS; made++) await call(caller)
  }
  await Promise.all(Array.from({ length: CALLERS }, (_, caller) => callInTurn(caller)))
}

async function sumOverCallers(read: (caller: number) => Promise<number | undefined>): Promise<number> {
  const values = await Promise.all(Array.from({ length: CALLERS }, (_, caller) => read(caller)))
  return values.reduce<number>((sum, value) => sum + (value ?? 0), 0)
}

async function puts({ db }: World, count: number): Promise<Workload> {
  const value = 'x'.repeat(100)
  let nextKey = 0
  return {
    run: () => callConcurrently(count, () => db.put(`key-${nextKey++}`, value)),
    async check(total) {
      let stored = 0
      for await (const row of db.scan({ prefix: 'key-' })) if (row.value === value) stored++
      assert.equal(stored, total)
    },
  }
}

async function transactions({ db }: World, count: number): Promise<Workload> {
  const increment = (key: string) => db.transaction(async (tx) => tx.put(key, ((await tx.get<number>(key)) ?? 0) + 1))
  return {
    run: () => callConcurrently(count, (caller) => increment(`key-${caller}`)),
    check: async (total) => assert.equal(await sumOverCallers((caller) => db.get<number>(`key-${caller}`)), total),
  }
}

const Counter = entity(
  'counter',
  { initialState: () => ({ count: 0 }), events: { added: (state) => void state.count++ } },
  { commands: { add: (ctx) => ctx.emit('added') }, views: { count: (state) => state.count } },
)

async function checkCounters(host: SimHost, total: number): Promise<void> {
  assert.equal(await sumOverCallers((caller) => host.entity(Counter, `c${caller}`).query('count')), total)
}

async function directCommands(world: World, count: number): Promise<Workload> {
  const host = await world.startHost([Counter])
  return {
    run: () => callConcurrently(count, (caller) => host.entity(Counter, `c${caller}`).add()),
    check: (total) => checkCounters(host, total),
  }
}

async function httpCommands(world: World, count: number): Promise<Workload> {
  const host = await world.startHost([Counter])
  const service = new HttpService(
    {
      app: host,
      db: host.db,
      name: host.options.name,
      graceMs: 0,
      clock: host.process.clock,
      logger: silentLogger,
      operations: host.operations,
      userCode: { runEntity: (_, action) => action(), runHandler: (_, action) => action() },
      limits: gatewayLimits,
      random: { next: () => 0 },
      newRunId: () => host.idempotencyKey(),
    },
    { expose: [expose(Counter, { commands: ['add'], authorize: 'everybody' })] },
  )
  const handler = createHandler(service)
  const post = async (caller: number) => {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '[]' }
    const response = await handler.fetch(new Request(`http://localhost/counter/c${caller}/add`, init))
    assert.ok(response.ok, await response.text())
  }
  return { run: () => callConcurrently(count, post), check: (total) => checkCounters(host, total) }
}

/** A workload of runs, each of which must return `result`. */
function runsOf(invoke: () => Promise<number>, { count, result }: { count: number; result: number }): Workload {
  let completed = 0
  const invokeOne = async () => {
    assert.equal(await invoke(), result)
    completed++
  }
  return { run: () => callConcurrently(count, invokeOne), check: async (total) => assert.equal(completed, total) }
}

function threeSteps(options: { shards?: number; retention?: '1s' }) {
  return workflow('steps', options, async (ctx) => {
    let done = 0
    while (done < STEPS) done = await ctx.step('increment', () => done + 1)
    return done
  })
}

async function functions(world: World, count: number): Promise<Workload> {
  const steps = threeSteps({})
  const host = await world.startHost([steps])
  return runsOf(() => host.invoke(steps), { count, result: STEPS })
}

async function graphs(world: World, count: number): Promise<Workload> {
  const increment = task('increment', (_, done: number) => done + 1)
  const chain = graph('chain', (w) => w.run(increment, w.run(increment, w.run(increment, 0))))
  const host = await world.startHost([increment, chain])
  return runsOf(() => host.invoke(chain), { count, result: STEPS })
}

function limitedSteps(limitCount: number): Operation['setUp'] {
  return async (world, count) => {
    const limits: Limits = Array.from({ length: limitCount }, (_, at) => limit(`limit-${at}`, { concurrency: PERMITS }))
    const limited = workflow('limited', (ctx) => ctx.step('work', { limit: limits }, () => 1))
    const host = await world.startHost([limited])
    return runsOf(() => host.invoke(limited), { count, result: 1 })
  }
}

/** A command starts a run of one step in an ordered queue, as in the recipe for a queue for each user. */
function orderedDeliveries(kind: 'queue' | 'limit'): Operation['setUp'] {
  return (world, count) => setUpDeliveries(world, count, kind)
}

async function setUpDeliveries(world: World, count: number, kind: 'queue' | 'limit'): Promise<Workload> {
  const delivered = Array.from({ length: CALLERS }, (): number[] => [])
  const perUser = limit('per-user', { concurrency: 1, perKey: true, ordered: true })
  type Message = { readonly user: number; readonly position: number }
  const keyOf = ({ user }: Message) => `u${user}`
  const options = kind === 'queue' ? { queue: keyOf } : { limit: (message: Message) => perUser.key(keyOf(message)) }
  const deliver = workflow('deliver', options, (ctx, message: Message) =>
    ctx.step('deliver', () => delivered[message.user]!.push(message.position)),
  )
  const Mailbox = entity(
    'mailbox',
    { initialState: () => ({ count: 0 }), events: { added: (state) => void state.count++ } },
    {
      commands: {
        add(ctx, user: number) {
          const position = ctx.state.count
          ctx.emit('added')
          const name = ctx.scopedId(`message-${position}`)
          const message = { user, position }
          ctx.send(deliver, kind === 'queue' ? queuedId(deliver, message, name) : name).start(message)
        },
      },
    },
  )
  const host = await world.startHost([Mailbox, deliver])
  return {
    run: () => callConcurrently(count, (user) => host.entity(Mailbox, `u${user}`).add(user)),
    async check(total) {
      const inOrder = Array.from({ length: total / CALLERS }, (_, position) => position)
      for (const positions of delivered) assert.deepEqual(positions, inOrder)
      assert.equal((await host.listRuns({ workflow: deliver }).counts()).completed, total)
    },
  }
}

/** Retention deletes the runs. It first visits a shard one period after the shard was claimed. */
async function deletions(world: World, count: number): Promise<Workload> {
  const steps = threeSteps({ shards: 1, retention: '1s' })
  const host = await world.startHost([steps])
  const storedRuns = async () => (await host.listRuns({ workflow: steps }).counts()).completed
  const marginMs = 500
  return {
    async prepare() {
      await Promise.all(Array.from({ length: count - 1 }, () => host.invoke(steps)))
      // After a real retention period, the runs are no longer in memory. The last run makes the new host claim the shard.
      await host.close()
      await host.restart()
      await host.invoke(steps)
      await world.sleep(appLimits.timerIndexPeriodMs - marginMs)
      assert.equal(await storedRuns(), count)
    },
    run: () => world.sleep(marginMs),
    check: async () => assert.equal(await storedRuns(), 0),
  }
}
