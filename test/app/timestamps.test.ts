// A timestamp is refused wherever a duration is expected, and a string that is just as long is accepted.

import { describe, expect, it } from 'vitest'
import { duration } from '../../cli/input/arguments.js'
import { ttlOf } from '../../src/adapters/shared/options.js'
import { checkHttpOptions } from '../../src/app/http/service.js'
import {
  consumer,
  type Duration,
  defineApp,
  entity,
  fn,
  graph,
  limit,
  RetryAfter,
  task,
  type WorkflowContext,
  workflow,
} from '../../src/app/index.js'
import { workflowOf } from '../../src/app/model/workflow/definitions/definition.js'
import { workerTimeouts } from '../../src/app/runtime/host/app.js'
import { createClient } from '../../src/browser/client.js'
import type { Holdfast } from '../../src/client/index.js'
import { testEntity } from '../../src/testing/index.js'
import { expensive } from '../support/cases.js'
import { List } from './runtime/entities/fixtures.js'
import { descriptionWhen, hasStep, type Scenario, withHost } from './runtime/workflows/fixtures.js'

const TIMESTAMP = 1_800_000_001_000
const CENTURY = '36500d'
const CENTURY_MS = 36_500 * 86_400_000
const SUGGESTS_DATE = /is 1800000001000; expected a length of time, not a timestamp; for a deadline, pass a Date/
const SUGGESTS_STRING = /is 1800000001000; expected a length of time, not a timestamp; .* such as '400d'/
const NAMES_BOUNDS = /is 1800000001000; expected a duration from \w+ to \d+[a-z]+,/

const model = { initialState: () => ({}), events: {} }
const commands = {}
const live = { initialState: () => ({}), tick() {}, views: {} }
const nothing = () => {}
const buildGraph = (definition: unknown) => workflowOf(definition).graphOf(undefined)

describe('in a definition', () => {
  const LONG: [string, (value: Duration) => unknown, RegExp][] = [
    ['ctx.setTimer', (delay) => testEntity(List).call.ring('bell', delay as number), SUGGESTS_DATE],
    ['RetryAfter', (delay) => new RetryAfter(delay), SUGGESTS_DATE],
    ['w.sleep', (delay) => buildGraph(graph('a', (w) => w.sleep(delay))), SUGGESTS_DATE],
    ['w.waitForSignal', (timeout) => buildGraph(graph('a', (w) => w.waitForSignal('go', { timeout }))), SUGGESTS_DATE],
    ["an entity's retention", (retention) => entity('a', { ...model, retention }, { commands }), SUGGESTS_STRING],
    ['expireAfter', (expireAfter) => entity('a', { ...model, expireAfter }, { commands }), SUGGESTS_STRING],
    ['presence.grace', (grace) => entity('a', model, { commands, presence: { grace } }), SUGGESTS_STRING],
    ['retentionHold', (retentionHold) => consumer('a', { source: List, retentionHold }, nothing), SUGGESTS_STRING],
    ["a workflow's retention", (retention) => workflow('a', { retention }, async () => {}), SUGGESTS_STRING],
    ["a function's retention", (retention) => fn('a', { retention }, nothing), SUGGESTS_STRING],
    ['runTimeout', (runTimeout) => workflow('a', { runTimeout }, async () => {}), SUGGESTS_STRING],
    ['cleanupTimeout', (cleanupTimeout) => workflow('a', { cleanupTimeout }, async () => {}), SUGGESTS_STRING],
    ['backoff.initial', (initial) => task('a', { backoff: { initial } }, nothing), SUGGESTS_STRING],
    ['backoff.max', (max) => task('a', { backoff: { max } }, nothing), SUGGESTS_STRING],
    ['rate.per', (per) => limit('a', { rate: { count: 1, per } }), SUGGESTS_STRING],
    ['idleTimeout', (idleTimeout) => defineApp({ idleTimeout }), SUGGESTS_STRING],
    ["a test entity's advance", (time) => testEntity(List).advance(time), SUGGESTS_STRING],
  ]

  it.each(LONG)('%s refuses a timestamp', (_, use, error) => expect(() => use(TIMESTAMP)).toThrow(error))

  it.each(LONG)('%s takes a century as a string', (_, use) => expect(() => use(CENTURY)).not.toThrow())

  it.each<[string, (value: Duration) => unknown]>([
    ['live.interval', (interval) => entity('a', model, { commands, live: { ...live, interval } })],
    ['live.checkpoint', (checkpoint) => entity('a', model, { commands, live: { ...live, checkpoint } })],
    ["a consumer's timeout", (timeout) => consumer('a', { source: List, timeout }, nothing)],
    ['batch.linger', (linger) => consumer('a', { source: List, batch: { linger } }, nothing)],
    ["a task's timeout", (timeout) => task('a', { timeout }, nothing)],
    ['heartbeatTimeout', (heartbeatTimeout) => task('a', { heartbeatTimeout }, nothing)],
    ['maxStreamDuration', (maxStreamDuration) => checkHttpOptions({ maxStreamDuration })],
    ['taskLivenessTimeout', (taskLivenessTimeout) => workerTimeouts({ name: 'a', taskLivenessTimeout })],
    ['shutdownGracePeriod', (shutdownGracePeriod) => workerTimeouts({ name: 'a', shutdownGracePeriod })],
    ["the browser's timeout", (timeout) => createClient({} as never, { timeout })],
  ])('%s refuses a timestamp too', (_, use) => expect(() => use(TIMESTAMP)).toThrow('is 1800000001000; expected'))
})

describe('in a call', () => {
  type Call = (scenario: Scenario & { db: Holdfast }, value: Duration) => unknown
  const CALLS: [string, Call, RegExp][] = [
    ['put', ({ db }, ttl) => db.put('a', 1, { ttl }), SUGGESTS_DATE],
    ['increment', ({ db }, ttl) => db.increment('n', 1, { ttl }), SUGGESTS_DATE],
    ['expire', ({ db }, ttl) => db.expire('a', ttl), SUGGESTS_DATE],
    ['batch', ({ db }, ttl) => db.batch([{ put: 'a', value: 1, ttl }]), SUGGESTS_DATE],
    ['tx.put', ({ db }, ttl) => db.transaction(async (tx) => tx.put('a', 1, { ttl })), SUGGESTS_DATE],
    ['bucket.put', ({ db }, ttl) => db.bucket(['b']).put('a', Uint8Array.of(1), { ttl }), SUGGESTS_DATE],
    ['maxStaleness', ({ db }, maxStaleness) => db.get('a', { consistency: 'stale', maxStaleness }), SUGGESTS_STRING],
    ['deadAfter', ({ db }, deadAfter) => db.cluster.configure({ deadAfter }), SUGGESTS_STRING],
    ['index.ready', ({ app }, timeout) => app.index('list', 'a').ready({ timeout }), SUGGESTS_STRING],
    ['clock.sleep', ({ cluster }, delay) => cluster.clock.sleep(delay), SUGGESTS_STRING],
    ['clock.setTimer', ({ cluster }, delay) => cluster.clock.setTimer(delay, nothing), SUGGESTS_STRING],
    ['cluster.skip', ({ cluster }, time) => cluster.skip(time), SUGGESTS_STRING],
    ['skewClock', ({ hosts }, offset) => hosts[0]!.skewClock(offset), SUGGESTS_STRING],
    ["a call's timeout", ({ db }, timeout) => db.get('a', { timeout }), NAMES_BOUNDS],
    ["a transaction's timeout", ({ db }, timeout) => db.transaction(async () => {}, { timeout }), NAMES_BOUNDS],
    ['reserveFor', ({ db }, reserveFor) => db.transaction(async () => {}, { reserveFor }), NAMES_BOUNDS],
    ["a lock's ttl", ({ db }, ttl) => db.lock('l', { ttl }), NAMES_BOUNDS],
    ["a lock's timeout", ({ db }, timeout) => db.lock('l', { timeout }), NAMES_BOUNDS],
    ['withOptions', ({ app }, timeout) => app.entity(List, 'a').withOptions({ timeout }), NAMES_BOUNDS],
    ['run.result', ({ app }, timeout) => app.getRun('a', 'a').result({ timeout }), NAMES_BOUNDS],
  ]

  // The cases share one cluster, which exists only inside a test.
  it('the SDK, the app and the simulator refuse a timestamp', () =>
    withHost([List], async (scenario) => {
      for (const [name, call, error] of CALLS) {
        const use = async () => call({ ...scenario, db: scenario.cluster.db }, TIMESTAMP)
        await expect(use(), name).rejects.toThrow(error)
      }
    }))

  it('a flag of the command line refuses a timestamp', () => {
    expect(() => duration()(String(TIMESTAMP))).toThrow('not a timestamp')
    expect(duration()(CENTURY)).toBe(CENTURY_MS)
  })

  it("an adapter turns a framework's very long lifetime into no expiry, instead of failing", () => {
    expect([ttlOf(1e12 - 1), ttlOf(1e12)]).toEqual([{ ttl: 1e12 - 1 }, {}])
  })
})

describe('in a workflow function', () => {
  type Wait = (ctx: WorkflowContext<void>, time: Duration | Date) => Promise<unknown>
  const WAITS: [string, Wait][] = [
    ['ctx.sleep', (ctx, time) => ctx.sleep('wait', time)],
    ['ctx.waitForSignal', (ctx, timeout) => ctx.waitForSignal('wait', { timeout })],
    ['ctx.condition', (ctx, timeout) => ctx.condition(() => false, { timeout })],
  ]
  const waiting = (wait: Wait, time: Duration | Date) =>
    workflow('waiting', { shards: 1 }, async (ctx) => {
      try {
        await wait(ctx, time)
        return 'waited'
      } catch {
        return 'caught'
      }
    })

  expensive(it).each(WAITS)('%s with a timestamp stalls an open run until it is repaired', (_, wait) =>
    // The first code passes a string, which is accepted, so that the run is open when the number is deployed.
    withHost([waiting(wait, `${TIMESTAMP}ms`)], async ({ app, cluster, hosts }) => {
      const run = await app.start('waiting')
      await cluster.clock.sleep('2s')
      await hosts[0]!.restart({ modules: [waiting(wait, TIMESTAMP)] })
      await descriptionWhen(cluster, run, ({ status }) => status === 'stuck')
      await expect(run.result()).rejects.toThrow(SUGGESTS_DATE)

      await hosts[0]!.restart({ modules: [waiting(wait, new Date(TIMESTAMP))] })
      await run.restart()
      expect(await run.result()).toBe('waited')
    }),
  )

  it('a run can sleep for a century, and another can wait as long for a limit', () => {
    const once = limit('once', { rate: { count: 1, per: CENTURY } })
    const limited = fn('limited', { shards: 1, limit: once }, () => 'ran')
    return withHost([waiting(WAITS[0]![1], CENTURY), limited, once], async ({ app, cluster, hosts }) => {
      await descriptionWhen(cluster, await app.start('waiting'), hasStep('wait'))
      expect(await app.invoke(limited)).toBe('ran')
      await expect(app.invoke(limited, undefined, { timeout: '2s' })).rejects.toThrow('has no result')
      expect(hosts[0]!.logs.join()).not.toContain('timestamp')
    })
  })
})
