// A Temporal.Duration means the same as its milliseconds, and a Temporal.Instant the same as its Date, in every option.

import { inspect } from 'node:util'
import { describe, expect, it } from 'vitest'
import { SessionRecords } from '../../src/adapters/sessions/records.js'
import {
  collection,
  consumer,
  type Duration,
  entity,
  fn,
  graph,
  type Instant,
  limit,
  RetryAfter,
  task,
  type WorkflowContext,
  workflow,
} from '../../src/app/index.js'
import { workflowOf } from '../../src/app/model/workflow/definitions/definition.js'
import { parseConfig } from '../../src/app/process/define-app.js'
import { workerTimeouts } from '../../src/app/runtime/host/app.js'
import { createClient } from '../../src/browser/client.js'
import type { Holdfast } from '../../src/client/index.js'
import { toPlannedFault } from '../../src/testing/faults.js'
import { simulate, testEntity } from '../../src/testing/index.js'
import { expensive } from '../support/cases.js'
import { codeOf, withSockets } from './http/socket/fixtures.js'
import { List } from './runtime/entities/fixtures.js'
import { type Scenario, withHost } from './runtime/workflows/fixtures.js'

const MS = 7_000
const DURATION = Temporal.Duration.from({ seconds: 6, milliseconds: 1_000 })
const MONTH = Temporal.Duration.from({ months: 1 })
const REFUSES_MONTH = /is "P1M"; expected a duration without years, months or weeks, .* write it in days/
const instantAt = (ms: number) => Temporal.Instant.fromEpochMilliseconds(ms)

const model = { initialState: () => ({}), events: {} }
const commands = {}
const live = { initialState: () => ({}), tick() {}, views: {} }
const schema = { '~standard': { version: 1, vendor: 'test', validate: () => ({ value: { id: 1 } }) } } as const
const nothing = () => {}
const buildGraph = (definition: unknown) => workflowOf(definition).graphOf(undefined)
/** Definitions contain closures, which are never equal. */
const textOf = (value: unknown) => inspect(value, { depth: null })

function ringingTimes(delay: Duration | Instant, advance: Duration = '1h'): unknown {
  const Alarm = entity(
    'alarm',
    { initialState: () => ({}), events: { rang(_, _ms: number) {} } },
    { commands: { set: (ctx) => ctx.setTimer('ring', delay) }, timers: { ring: (ctx) => ctx.emit('rang', ctx.nowMs) } },
  )
  const alarm = testEntity(Alarm, 'a', { startAt: instantAt(1.8e12) })
  alarm.call.set()
  alarm.advance(advance)
  return alarm.events
}

describe('in a definition', () => {
  const WAITS: [string, (value: Duration | Instant) => unknown][] = [
    ['ctx.setTimer', (delay) => ringingTimes(delay)],
    ['RetryAfter', (delay) => ({ ...new RetryAfter(delay) })],
    ['w.sleep', (delay) => buildGraph(graph('a', (w) => w.sleep(delay)))],
    ['w.waitForSignal', (timeout) => buildGraph(graph('a', (w) => w.waitForSignal('go', { timeout })))],
  ]
  const OPTIONS: [string, (value: Duration) => unknown][] = [
    ...WAITS,
    ["an entity's retention", (retention) => entity('a', { ...model, retention }, { commands })],
    ['expireAfter', (expireAfter) => entity('a', { ...model, expireAfter }, { commands })],
    ['presence.grace', (grace) => entity('a', model, { commands, presence: { grace } })],
    ['live.interval', (interval) => entity('a', model, { commands, live: { ...live, interval } })],
    ['live.checkpoint', (checkpoint) => entity('a', model, { commands, live: { ...live, checkpoint } })],
    ["a collection's ttl", (ttl) => collection('a', { schema, key: ['id'], ttl } as never)],
    ['retentionHold', (retentionHold) => consumer('a', { source: List, retentionHold }, nothing)],
    ["a consumer's timeout", (timeout) => consumer('a', { source: List, timeout }, nothing)],
    ['batch.linger', (linger) => consumer('a', { source: List, batch: { linger } }, nothing)],
    ["a workflow's retention", (retention) => workflow('a', { retention }, async () => {})],
    ["a function's retention", (retention) => fn('a', { retention }, nothing)],
    ['runTimeout', (runTimeout) => buildGraph(workflow('a', { runTimeout }, async () => {}))],
    ['cleanupTimeout', (cleanupTimeout) => buildGraph(workflow('a', { cleanupTimeout }, async () => {}))],
    ["a task's timeout", (timeout) => task('a', { timeout }, nothing)],
    ['heartbeatTimeout', (heartbeatTimeout) => task('a', { heartbeatTimeout }, nothing)],
    ['backoff.initial', (initial) => task('a', { backoff: { initial } }, nothing)],
    ['backoff.max', (max) => task('a', { backoff: { max } }, nothing)],
    ['rate.per', (per) => limit('a', { rate: { count: 1, per } })],
    ['idleTimeout', (idleTimeout) => parseConfig({ idleTimeout })],
    ['taskLivenessTimeout', (taskLivenessTimeout) => workerTimeouts({ name: 'a', taskLivenessTimeout })],
    ['shutdownGracePeriod', (shutdownGracePeriod) => workerTimeouts({ name: 'a', shutdownGracePeriod })],
    ["a test entity's advance", (time) => ringingTimes(MS, time)],
    ['a slow network', (delay) => toPlannedFault({ kind: 'slow network', delay, at: delay, duration: delay }, 1)],
    ['a clock skew', (offset) => toPlannedFault({ kind: 'clock skew', target: 1, offset, at: 0, duration: 1 }, 1)],
  ]

  it.each(OPTIONS)('%s takes a Temporal.Duration as its milliseconds', (_, use) => {
    expect(textOf(use(DURATION))).toBe(textOf(use(MS)))
    expect(textOf(use(DURATION))).not.toBe(textOf(use(MS - 1)))
  })

  it.each(OPTIONS)('%s refuses a month', (_, use) => expect(() => use(MONTH)).toThrow(REFUSES_MONTH))

  it.each(WAITS)('%s takes a negative duration as a negative number', (_, use) =>
    expect(textOf(use(DURATION.negated()))).toBe(textOf(use(-MS))),
  )

  it.each(WAITS)('%s takes an Instant as the first Date that is not before it', (_, use) => {
    const expected = textOf(use(new Date(1.8e12 + MS)))
    expect(textOf(use(instantAt(1.8e12 + MS)))).toBe(expected)
    expect(textOf(use(instantAt(1.8e12 + MS).subtract({ nanoseconds: 1 })))).toBe(expected)
  })
})

describe('in a call', () => {
  type World = Scenario & { db: Holdfast }
  const withWorld = (modules: object[], body: (world: World) => Promise<void>) =>
    withHost(modules, (scenario) => body({ ...scenario, db: scenario.cluster.db }))
  const BYTES = Uint8Array.of(1)

  const TTLS: Record<string, (db: Holdfast, key: string, ttl: Duration | Instant) => Promise<unknown>> = {
    put: (db, key, ttl) => db.put(key, 1, { ttl }),
    increment: (db, key, ttl) => db.increment(key, 1, { ttl }),
    expire: (db, key, ttl) => db.put(key, 1).then(() => db.expire(key, ttl)),
    batch: (db, put, ttl) => db.batch([{ put, value: 1, ttl }]),
    'tx.put': (db, key, ttl) => db.transaction(async (tx) => tx.put(key, 1, { ttl })),
    'tx.increment': (db, key, ttl) => db.transaction(async (tx) => tx.increment(key, 1, { ttl })),
    'tx.expire': (db, key, ttl) => db.put(key, 1).then(() => db.transaction((tx) => tx.expire(key, ttl))),
  }

  // The cases share one cluster, which exists only inside a test.
  it('every TTL takes a Temporal.Duration and an Instant', () =>
    withWorld([List], async ({ db, cluster: { clock } }) => {
      for (const [name, write] of Object.entries(TTLS)) {
        const dueMs = Math.ceil(clock.nowMs()) + MS
        await write(db, name, DURATION)
        expect((await db.getEntry(name))!.expiresAt, name).toBeCloseTo(dueMs, -3)
        await write(db, `${name} at`, instantAt(dueMs))
        expect((await db.getEntry(`${name} at`))!.expiresAt, name).toBe(dueMs)
        await expect(async () => write(db, 'a', MONTH), name).rejects.toThrow(/write it in days.*toInstant\(\)/)
      }
      const bucket = db.bucket(['b'])
      const sessions = new SessionRecords(db, { ttl: DURATION })
      await bucket.put('for', BYTES, { ttl: DURATION })
      await bucket.put('until', BYTES)
      await bucket.expire('until', instantAt(Math.ceil(clock.nowMs()) + MS))
      await sessions.put('a', { cookie: {} })
      const countLeft = async () =>
        (await Promise.all([bucket.get('for'), bucket.get('until'), sessions.get('a')])).filter(Boolean).length
      await clock.sleep(MS - 500)
      expect(await countLeft()).toBe(3)
      await clock.sleep('1s')
      expect(await countLeft()).toBe(0)
    }))

  const waiting = workflow('waiting', { shards: 1 }, (ctx) => ctx.waitForSignal('never'))
  const forever = () => new Promise<never>(nothing)
  type Call = (world: World, value: Duration) => unknown

  expensive(it).each([DURATION, MS])('every wait for %o ends after as long', (value) =>
    withWorld([waiting], async (world) => {
      const { db, app, cluster } = world
      await using _held = await db.lock('held')
      const run = await app.start(waiting)
      const WAITS: Record<string, Call> = {
        'clock.sleep': (_, delay) => cluster.clock.sleep(delay),
        'clock.setTimer': (_, delay) => new Promise<void>((resolve) => cluster.clock.setTimer(delay, resolve)),
        skip: (_, time) => cluster.skip(time),
        transaction: (_, timeout) => db.transaction(forever, { timeout }),
        lock: (_, timeout) => db.lock('held', { timeout }),
        result: (_, timeout) => run.result({ timeout }),
        invoke: (_, timeout) => app.invoke(waiting, undefined, { timeout }),
      }
      for (const [name, wait] of Object.entries(WAITS)) {
        const startMs = cluster.clock.nowMs()
        await Promise.allSettled([wait(world, value)])
        expect(cluster.clock.nowMs() - startMs, name).toBeCloseTo(MS, -3)
      }
    }),
  )

  const CALLS: Record<string, Call> = {
    timeout: ({ db }, timeout) => db.get('a', { timeout }),
    getMany: ({ db }, timeout) => db.getMany(['a', 'b'], { timeout }),
    maxStaleness: ({ db }, maxStaleness) => db.get('a', { consistency: 'stale', maxStaleness }),
    deadAfter: ({ db }, deadAfter) => db.cluster.configure({ deadAfter }),
    reserveFor: ({ db }, reserveFor) => db.transaction(async () => {}, { reserveFor }),
    "a lock's ttl": async ({ db }, ttl) => (await db.lock('l', { ttl })).release(),
    "a bucket's timeout": ({ db }, timeout) => db.bucket(['b']).put('a', BYTES, { timeout }),
    withOptions: ({ app }, timeout) => app.entity(List, 'a').withOptions({ timeout }).add(1),
    "an app's timeout": ({ cluster }, timeout) => cluster.app({ name: 'test', timeout }),
    skewClock: ({ hosts }, offset) => hosts[0]!.skewClock(offset),
    faultDuration: (_, faultDuration) => simulate({ seed: 1, nodes: 1, faults: 'random', faultDuration }),
  }

  it('the other options take a Temporal.Duration, but not a month', () =>
    withWorld([List], async (world) => {
      for (const [name, call] of Object.entries(CALLS)) {
        await call(world, Temporal.Duration.from({ seconds: 5 }))
        await expect(async () => call(world, MONTH), name).rejects.toThrow(REFUSES_MONTH)
      }
      await expect(world.app.index('list', 'a').ready({ timeout: MONTH })).rejects.toThrow(REFUSES_MONTH)
      const watch = () => Array.fromAsync(world.db.watch({ prefix: 'a', batch: { linger: MONTH } }))
      await expect(async () => watch()).rejects.toThrow(REFUSES_MONTH)
    }))

  it('refuses a Temporal value in the place of the options, where it would be ignored', async () => {
    const { db } = simulate({ seed: 1, nodes: 1 })
    await expect(async () => db.put('a', 1, DURATION as never)).rejects.toThrow('the options of put are "PT')
    expect(() => testEntity(List, 'a', instantAt(1.8e12) as never)).toThrow('expected an object with named options')
  })

  it('a signal is scheduled, and runs are selected, by an Instant', () => {
    const later = graph('later', { shards: 1 }, (w) => w.waitForSignal('go'))
    return withWorld([later], async ({ app }) => {
      const dueMs = Math.ceil(app.nowMs()) + MS
      const due = instantAt(dueMs)
      const run = await app.start(later)
      await run.signal('go', undefined, { at: due })
      await run.result()
      expect(app.nowMs()).toBeCloseTo(dueMs, -3)
      expect(await Array.fromAsync(app.listRuns({ workflow: later, since: due }))).toHaveLength(1)
      expect(await Array.fromAsync(app.listRuns({ workflow: later, until: due }))).toHaveLength(0)
    })
  })

  it('a simulation starts at an Instant', () => {
    expect(simulate({ seed: 1, nodes: 1, startAt: instantAt(1.7e12) }).clock.nowMs()).toBe(1.7e12)
  })
})

describe('in a workflow function', () => {
  type Wait = (ctx: WorkflowContext<void>, time: Duration | Instant) => Promise<unknown>
  expensive(it).each<[string, Wait]>([
    ['ctx.sleep', (ctx, time) => ctx.sleep('wait', time)],
    ['ctx.waitForSignal', (ctx, timeout) => ctx.waitForSignal('wait', { timeout })],
    ['ctx.condition', (ctx, timeout) => ctx.condition(() => false, { timeout })],
  ])('an open run of %s may change from numbers and Dates to Temporal', (_, wait) => {
    const flow = (span: Duration, past: Duration, at: (ms: number) => Instant) =>
      workflow('flow', { shards: 1 }, async (ctx) => {
        const startMs = ctx.nowMs
        await ctx.step('step', { timeout: span, backoff: { initial: span } }, nothing)
        await ctx.transaction('transaction', { timeout: span, reserveFor: span }, async () => {})
        await wait(ctx, past)
        await wait(ctx, span)
        await wait(ctx, span)
        await wait(ctx, at(ctx.nowMs + MS))
        return ctx.nowMs - startMs
      })
    return withHost([flow(MS, -MS, (ms) => new Date(ms))], async ({ app, cluster, hosts }) => {
      const run = await app.start('flow')
      await cluster.clock.sleep('1s')
      await hosts[0]!.restart({ modules: [flow(DURATION, DURATION.negated(), instantAt)] })
      expect(await run.result()).toBeCloseTo(3 * MS, -3)
    })
  })
})

describe('over a socket', () => {
  it("a login ends at an Instant, and the browser's timeout is a Temporal.Duration", () =>
    withSockets({ maxStreamDuration: Temporal.Duration.from({ minutes: 1 }) }, async (world) => {
      const expiresAt = instantAt(Math.ceil(world.nowMs) + MS)
      await world.deploy({ authenticate: () => ({ caller: 'ann', expiresAt }) })
      const { board } = await world.join()
      await world.sleep(MS + 1_000)
      expect(await codeOf(board.whoAmI())).toBe('UNAUTHENTICATED')

      world.isReachable = false
      const startMs = world.nowMs
      await codeOf(world.connect({ timeout: DURATION }).entity('board', 'a').whoAmI())
      expect(world.nowMs - startMs).toBeCloseTo(MS, -3)
    }))

  it('the browser refuses a month', () => {
    expect(() => createClient({} as never, { timeout: MONTH })).toThrow(
      'timeout is P1M; expected a duration of at most',
    )
  })
})
