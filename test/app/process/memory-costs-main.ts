/**
 * Fills one structure of a real host, and prints what the host has charged and what its heap has grown by,
 * for each item. Run it with --expose-gc, the endpoint of a cluster and the name of a case.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type App, entity, fn, workflow } from '../../../src/app/index.js'
import { appLimits } from '../../../src/app/model/entity/limits.js'
import { startApp } from '../../../src/app/process/create-app.js'
import { MEMORY_COSTS } from '../../../src/app/runtime/base/memory-costs.js'
import type { ShardOwner } from '../../../src/app/runtime/host/owner.js'
import { Shard } from '../../../src/app/runtime/owner/shard.js'
import { connect } from '../../../src/client/index.js'
import { toLeveledLogger } from '../../../src/common/base/logger.js'
import { silentLogger } from '../../../src/common/base/ports.js'

export interface Measurement {
  readonly chargedBytes: number
  readonly measuredBytes: number
}

/** The first items compile code and claim shards. */
const WARM_UP_ITEMS = 200
const ITEMS = 400
const CONCURRENCY = 100
const shards = 2
const text = (bytes: number) => ({ text: 'x'.repeat(bytes) })
/** About 1 KB of typical records. */
const records = (n: number) =>
  Array.from({ length: 16 }, (_, at) => ({ id: `item-${n}-${at}`, title: `The title of item ${at}`, cents: at, n }))

const Unhosted = entity('unhosted', { initialState: () => ({}), events: {} }, { commands: { take(_, _n: number) {} } })
const Cell = entity(
  'cell',
  {
    shards,
    initialState: () => ({ value: null as unknown }),
    events: {
      stored(state, value: unknown) {
        state.value = value
      },
    },
  },
  {
    commands: {
      store: (ctx, value: unknown) => ctx.emit('stored', value),
      remind(ctx, count: number, afterMs: number) {
        for (let at = 0; at < count; at++) ctx.setTimer(`due:${at}`, afterMs)
      },
      send(ctx, messages: number, receivers: number) {
        for (let at = 0; at < messages; at++) ctx.send(Unhosted, `${ctx.id}-${at % receivers}`).take(at)
      },
    },
    views: { value: (state) => state.value },
    timers: { due() {} },
  },
)
const reminder = workflow('reminder', { shards }, async (ctx, input: unknown) => {
  await ctx.sleep('wait', '30d')
  return input
})
const mailing = workflow('mailing', { shards, concurrencyPerHost: 10_000 }, async (ctx, steps: number[]) => {
  await Promise.all(steps.map((step) => ctx.step(`send-${step}`, { timeout: '1h' }, () => hold(null))))
})
const upload = workflow('upload', { shards, concurrencyPerHost: 10_000 }, async (ctx, input: unknown) => {
  await ctx.step('send', { timeout: '1h' }, () => hold(null))
  return input
})
const serial = fn('serial', { shards, concurrencyPerHost: 1, timeout: '1h' }, (_, input: unknown) => hold(input))
const send = fn('send', { shards, concurrencyPerHost: 10_000, timeout: '1h' }, (_, input: unknown) => hold(input))

/** What the provider's client would keep of its open requests. */
const held: unknown[] = []
function hold(input: unknown): Promise<unknown> {
  return new Promise((resolve) => held.push(() => resolve(input)))
}

interface Case {
  add(app: App, n: number): Promise<unknown>
  /** Whether states stay decoded. */
  readonly isDecoded?: true
  /** Whether entities are evicted before the heap is measured. */
  readonly isEvicted?: true
  /** What the host charges for each item by counting it. */
  readonly countedBytes?: number
  /** The connection's buffers vary by a megabyte. Items that are small, or are charged closely, must outweigh that. */
  readonly items?: number
}

const cell = (app: App, n: number) => app.entity(Cell, `cell-${n}`)

/** Makes a request to an entity whose load never ends. */
function whileLoading(request: (app: App, n: number) => Promise<unknown>): Case['add'] {
  return async (app, n) => {
    for (const shard of owner!.shards) shard.activations.get('cell--1')?.unload()
    void request(app, n)
  }
}

const CASES = {
  'a small entity': { add: (app, n) => cell(app, n).store(n) },
  'an entity of 10 KB': { add: (app, n) => cell(app, n).store(text(10_000)), items: 4_000 },
  'a decoded entity': { add: (app, n) => cell(app, n).store(records(n)), isDecoded: true },
  'an entity with 10 timers': { add: (app, n) => cell(app, n).remind(10, 100_000) },
  'an alarm': {
    add: (app, n) => cell(app, n).remind(1, 100_000),
    isEvicted: true,
    countedBytes: MEMORY_COSTS.alarm,
    items: 1_500,
  },
  'a sender of one message': { add: (app, n) => cell(app, n).send(1, 1) },
  'a sender of 20 messages': { add: (app, n) => cell(app, n).send(20, 1) },
  'a sleeping run': { add: (app, n) => app.start(reminder, n) },
  'a sleeping run of 30 KB': { add: (app) => app.start(reminder, text(30_000)) },
  'a suspended function': { add: (app, n) => app.start(reminder, records(n)), isEvicted: true },
  'a function with a running step': { add: (app) => app.start(mailing, [0]), isEvicted: true },
  'a function with 5 running steps': { add: (app) => app.start(mailing, [0, 1, 2, 3, 4]), isEvicted: true },
  'a function of 30 KB with a running step': { add: (app) => app.start(upload, text(30_000)), isEvicted: true },
  'a queued task': {
    add: (app, n) => app.start(serial, n),
    isEvicted: true,
    countedBytes: MEMORY_COSTS.queuedTask,
    items: 1_500,
  },
  'a queued task with its own fairness key': {
    add: (app, n) => app.start(serial, n, { fairnessKey: `user-${n}` }),
    isEvicted: true,
    countedBytes: MEMORY_COSTS.queuedTask,
    items: 1_500,
  },
  'a running task': { add: (app, n) => app.start(send, records(n)), isEvicted: true },
  'a running task and its run': { add: (app, n) => app.start(send, records(n)), isDecoded: true },
  'a waiting call': { add: whileLoading((app, n) => cell(app, -1).store(n)), countedBytes: MEMORY_COSTS.outgoingCall },
  'a waiting query': {
    add: whileLoading((app) => cell(app, -1).query('value')),
    countedBytes: MEMORY_COSTS.outgoingCall,
  },
} satisfies Record<string, Case>

export type CaseName = keyof typeof CASES

const [endpoint, only = ''] = process.argv.slice(2)
const db = await connect(endpoint!)
let owner: ShardOwner | undefined
const { claim } = Shard.prototype
Shard.prototype.claim = function (this: Shard, ...args) {
  owner = this.host as ShardOwner
  claim.apply(this, args)
}

async function measure(
  name: string,
  { add, isDecoded, isEvicted, countedBytes = 0, items = ITEMS }: Case,
): Promise<Measurement> {
  // Without sweeps, nothing is evicted early.
  const limits = { ...appLimits, recentCallsMs: 3_600_000, unpackedBytesMax: isDecoded ? 2 ** 30 : 0 }
  const modules = [Cell, reminder, mailing, upload, send, serial]
  const logger = toLeveledLogger(silentLogger)
  const { app } = await startApp(db, { name, modules, logger, timeout: '10m', shutdownGracePeriod: 0 }, limits)
  await cell(app, -1).store(null)
  const { memory, shards: owned, worker, load } = owner!
  const activations = () => [...owned].flatMap((shard) => [...shard.activations.values()])
  // This is a function of its own, so that no frame keeps the list alive during the measurement.
  const evictAll = () => {
    for (const activation of activations()) if (activation.isIdle) memory.evict(activation)
  }
  const fill = async (from: number, to: number) => {
    for (let n = from; n < to; n += CONCURRENCY)
      await Promise.all(Array.from({ length: CONCURRENCY }, (_, at) => add(app, n + at)))
    await sleep(1_000)
    if (isEvicted) evictAll()
    gc!()
    gc!()
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    const decodedBytes = activations().reduce((sum, { bytes, staysUnpacked }) => sum + (staysUnpacked ? bytes : 0), 0)
    const charged =
      load.bytes +
      memory.bytes +
      MEMORY_COSTS.perDecodedByte * decodedBytes +
      worker.jobMemory.bytes +
      worker.executions.bytes
    return { live: heapUsed + arrayBuffers, charged }
  }
  const before = await fill(0, WARM_UP_ITEMS)
  const after = await fill(WARM_UP_ITEMS, WARM_UP_ITEMS + items)
  return {
    chargedBytes: Math.round((after.charged - before.charged) / items) + countedBytes,
    measuredBytes: Math.round((after.live - before.live) / items),
  }
}

const measurement = await measure(`costs-${Object.keys(CASES).indexOf(only)}`, CASES[only as CaseName])
console.log(JSON.stringify(measurement))
process.exit()
