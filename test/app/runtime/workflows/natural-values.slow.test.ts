/** Between steps, the global clocks and random functions give a replay what they gave the first time. */
import { AsyncLocalStorage } from 'node:async_hooks'
import {
  generateKeySync,
  randomBytes,
  randomFill,
  randomFillSync,
  randomInt,
  randomUUID,
  randomUUIDv7,
} from 'node:crypto'
import { inspect } from 'node:util'
import { compileFunction } from 'node:vm'
import { nanoid } from 'nanoid'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import type { App } from '../../../../src/app/index.js'
import { type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { checkReplay } from '../../../../src/testing/index.js'
import { errorOf } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, PRODUCTION, withHost } from './fixtures.js'

const ONE_SHARD = { shards: 1 }
const ISO_DAY = new Intl.DateTimeFormat('sv', { timeZone: 'UTC' })
const isoOf = (ms: number) => new Date(ms).toISOString()
const { random: copiedRandom } = Math

/** Each clock, and what it must show at a time. */
const CLOCKS: Record<string, [read: () => unknown, expected: (nowMs: number) => unknown]> = {
  'Date.now()': [() => Date.now(), (ms) => ms],
  'new Date()': [() => new Date(), (ms) => new Date(ms)],
  'Date()': [() => Date(), (ms) => String(new Date(ms))],
  instant: [() => Temporal.Now.instant().epochMilliseconds, (ms) => ms],
  zonedDateTimeISO: [() => Temporal.Now.zonedDateTimeISO().epochMilliseconds, (ms) => ms],
  plainDateISO: [() => String(Temporal.Now.plainDateISO('UTC')), (ms) => isoOf(ms).slice(0, 10)],
  plainDateTimeISO: [() => String(Temporal.Now.plainDateTimeISO('UTC')).slice(0, 19), (ms) => isoOf(ms).slice(0, 19)],
  plainTimeISO: [() => String(Temporal.Now.plainTimeISO('UTC')).slice(0, 8), (ms) => isoOf(ms).slice(11, 19)],
  format: [() => ISO_DAY.format(), (ms) => ISO_DAY.format(ms)],
  formatToParts: [() => ISO_DAY.formatToParts(), (ms) => ISO_DAY.formatToParts(ms)],
  'the time of a UUID': [() => Number.parseInt(randomUUIDv7().replace('-', '').slice(0, 12), 16), (ms) => ms],
}
const MONOTONIC_CLOCKS: Record<string, () => number> = {
  'performance.now()': () => performance.now(),
  'process.uptime()': () => Math.round(1_000 * process.uptime()),
  'process.hrtime()': () => process.hrtime().reduce((seconds, ns) => 1e3 * seconds + ns / 1e6),
  'process.hrtime.bigint()': () => Number(process.hrtime.bigint()) / 1e6,
}
const RANDOM: Record<string, [draw: () => unknown, schema: z.ZodType]> = {
  'Math.random()': [() => Math.random(), z.number().min(0).lt(1)],
  'a copy of Math.random': [copiedRandom, z.number().min(0).lt(1)],
  'randomUUID()': [() => randomUUID(), z.uuidv4()],
  'randomUUID() of webcrypto': [() => crypto.randomUUID(), z.uuidv4()],
  'randomUUIDv7()': [() => randomUUIDv7(), z.uuidv7()],
  'randomInt(max)': [() => randomInt(2 ** 47), z.int().nonnegative()],
  'randomInt(min, max)': [() => randomInt(-(2 ** 47), -5), z.int().lt(-5)],
  'randomInt(max, callback)': [() => new Promise((resolve) => randomInt(2 ** 47, (_, n) => resolve(n))), z.int()],
}

/** Returns a function whose frames are in a package. */
function inPackage<T>(name: string, call: () => T): () => T {
  return compileFunction('return () => call()', ['call'], { filename: `/app/node_modules/${name}/index.js` })(call)
}

/** Crashes the host during a step, and returns what each attempt of that step has seen of `compute`. */
async function seenByAttempts(compute: (ctx: WorkflowContext) => unknown): Promise<unknown[]> {
  const seen: unknown[] = []
  const order = workflow('order', ONE_SHARD, async (ctx) => {
    const value = await compute(ctx)
    await ctx.step('charge', () => (seen.push(value) === 1 ? new Promise(() => {}) : undefined))
  })
  await withHost(
    [order],
    async ({ app, cluster, hosts }) => {
      const run = await app.start(order)
      while (seen.length === 0) await cluster.clock.sleep('1s')
      hosts[0]!.crash()
      await hosts[0]!.restart()
      await run.result()
    },
    PRODUCTION,
  )
  expect(seen).toHaveLength(2)
  return seen
}

describe('a step that is repeated on another host', () => {
  it.each(Object.entries(CLOCKS))('sees ctx.nowMs in %s', async (_, [read, expected]) => {
    const [first, second] = (await seenByAttempts((ctx) => [read(), ctx.nowMs])) as [unknown, number][]
    expect(first![0]).toEqual(expected(first![1]))
    expect(second).toEqual(first)
  })

  it.each(Object.entries(MONOTONIC_CLOCKS))('sees the same %s, which advances with ctx.nowMs', async (_, read) => {
    const [first, second] = (await seenByAttempts(async (ctx) => {
      const before = { value: read(), nowMs: ctx.nowMs }
      await ctx.sleep('pause', '1m')
      return { value: read(), error: read() - before.value - (ctx.nowMs - before.nowMs) }
    })) as { error: number }[]
    expect(first!.error).toBe(0)
    expect(second).toEqual(first)
  })

  it.each(Object.entries(RANDOM))('sees the same values of %s', async (_, [draw, schema]) => {
    const [first, second] = await seenByAttempts(async (ctx) => {
      const values = [await draw(), await draw()]
      await ctx.sleep('pause', 1)
      return [...values, await draw()]
    })
    expect(new Set(z.array(schema).parse(first)).size).toBe(3)
    expect(second).toEqual(first)
  })

  it('sees the same values in a long sequence', async () => {
    const [first, second] = await seenByAttempts(() => Array.from({ length: 3_000 }, () => Math.random()))
    expect(new Set(first as number[]).size).toBe(3_000)
    expect(second).toEqual(first)
  })

  const uuidPackage = inPackage('uuid', randomUUID)

  it.each<[string, () => unknown, () => unknown]>([
    ['a package that draws the same kind of value', inPackage('tracer', randomUUID), () => randomUUID()],
    ['a package that uses the same third package', inPackage('@acme/tracer', uuidPackage), uuidPackage],
    [
      'a package that fills a table',
      () => Array.from({ length: 1_024 }, inPackage('table', randomUUID)),
      () => randomUUID(),
    ],
    ['a helper that draws another kind of value', () => Math.random(), () => randomUUID()],
  ])('sees the same key after %s, only once in a process', async (_, drawOnce, drawKey) => {
    const library: { instanceId?: unknown } = {}
    const [first, second] = await seenByAttempts(() => {
      library.instanceId ??= drawOnce()
      return drawKey()
    })
    expect(second).toBe(first)
  })
})

it('a validator, which a replay skips, does not shift the values of its handler', () => {
  const issuer = workflow('issuer', ONE_SHARD, async (ctx) => {
    let token = ''
    ctx.onUpdate('issue', () => (token = randomUUID()), { validator: () => void randomUUID() })
    await ctx.waitForSignal('end')
    return token
  })
  return withHost([issuer], async ({ app, hosts }) => {
    const run = await app.start(issuer)
    const token = await run.update('issue')
    await hosts[0]!.restart()
    await run.signal('end')
    expect(await run.result()).toBe(token)
  })
})

it('a value that new code draws in an old turn is the same in every replay', () => {
  const seen: string[] = []
  const orderOf = (draw: () => string) =>
    workflow('order', ONE_SHARD, async (ctx) => {
      const key = draw()
      for (const name of ['first', 'second']) {
        await ctx.waitForSignal(name)
        await ctx.step(name, () => seen.push(key))
      }
    })
  return withHost([orderOf(() => '')], async ({ app, cluster, hosts }) => {
    const run = await app.start('order')
    for (const name of ['first', 'second']) {
      await descriptionWhen(cluster, run, hasStep(name))
      await hosts[0]!.restart({ modules: [orderOf(randomUUID)] })
      await run.signal(name)
    }
    await run.result()
    expect(seen).toEqual([z.uuid().parse(seen[0]), seen[0]])
  })
})

it('only the journal has the seed, and another run with the same input has other tokens', () => {
  const invite = workflow('invite', ONE_SHARD, async (ctx) => {
    const token = randomUUID()
    return ctx.step('mail', { subject: token }, () => token)
  })
  return withHost([invite], async ({ app }) => {
    const run = await app.start(invite)
    expect(await run.result()).not.toBe(await app.invoke(invite))
    const journal = await run.journal()
    const [, seed] = /#seed:([\w-]{22})"/.exec(JSON.stringify(journal))!
    expect(JSON.stringify([await run.describe(), await run.history()])).not.toContain(seed)
    await checkReplay(invite, journal)
  })
})

it('step bodies, and what a library has started in a turn, get the real clock and fresh values', async () => {
  const nativeDate = Date
  let callback!: () => unknown
  const sample = () => ({ nowMs: Date.now(), date: new Date(), id: randomUUID(), bytes: randomBytes(4) })
  const samples: unknown[] = []
  const order = workflow('order', ONE_SHARD, async (ctx) => {
    // Like a library's timer or socket, this keeps the async context of the turn.
    callback = AsyncLocalStorage.bind(sample)
    await ctx.step('read', () => void samples.push(sample()))
    await ctx.step('call back', () => void samples.push(callback()))
  })
  const startMs = Date.now()
  await withHost([order], ({ app }) => app.invoke(order), PRODUCTION)
  samples.push(callback())
  const realMs = z.number().min(startMs).max(Date.now())
  const ids = z.array(z.object({ nowMs: realMs, date: z.date().min(startMs), id: z.uuid() }).transform(({ id }) => id))
  expect(new Set(ids.parse(samples)).size).toBe(3)
  expect(Date).toBe(nativeDate)
  expect(new Date().constructor).toBe(nativeDate)
})

it('code that runs in the midst of a turn, but does not belong to it, sees the native Date', async () => {
  const nativeDate = Date
  const turn = Promise.withResolvers<void>()
  const seen = turn.promise.then(() => [Date, new Date().constructor].map((type) => type === nativeDate))
  const order = workflow('order', ONE_SHARD, async () => {
    turn.resolve()
    // This is how compilers for ES5 extend a class.
    Object.create(Date.prototype).constructor = Object
  })
  await withHost([order], ({ app }) => app.invoke(order), PRODUCTION)
  expect(await seen).toEqual([true, true])
  expect(new Date().constructor).toBe(nativeDate)
})

it('a turn does not redefine the global Date again, which would discard optimized code, and dates print as before', () => {
  const order = workflow('order', ONE_SHARD, async (ctx) => {
    const isTurnTime = new Date().toISOString() === new Date(ctx.nowMs).toISOString()
    return { isTurnTime, isSameGlobal: getterOfDate() === before }
  })
  const getterOfDate = () => Object.getOwnPropertyDescriptor(globalThis, 'Date')!.get
  let before: unknown
  const body = async ({ app }: { app: App }) => {
    await app.invoke(order)
    before = getterOfDate()
    expect(await app.invoke(order)).toEqual({ isTurnTime: true, isSameGlobal: true })
    expect(inspect(new Date(0))).toBe('1970-01-01T00:00:00.000Z')
  }
  return withHost([order], body, PRODUCTION)
})

describe('the run is stuck, on a production host too,', () => {
  function expectStuck(code: () => unknown, message: RegExp): Promise<void> {
    const order = workflow('order', ONE_SHARD, async () => void code())
    return withHost(
      [order],
      async ({ app }) => expect(await errorOf(app.invoke(order, undefined, { timeout: '10s' }))).toMatch(message),
      PRODUCTION,
    )
  }

  it.each<[string, () => unknown]>([
    ['randomBytes', () => randomBytes(8)],
    ['randomFillSync', () => randomFillSync(new Uint8Array(8))],
    ['randomFill', () => randomFill(new Uint8Array(8), () => {})],
    ['getRandomValues', () => crypto.getRandomValues(new Uint8Array(8))],
    ['generateKeySync', () => generateKeySync('aes', { length: 128 })],
  ])('after %s', (name, draw) => expectStuck(draw, new RegExp(`^STUCK.*called crypto.${name}\\(\\) outside a step`)))

  it('if a library fills its pool, which then has real bytes for other code', async () => {
    // An id of this size always refills the pool.
    await expectStuck(() => nanoid(1_024), /^STUCK.*or the library that makes it/)
    expect(new Set(Array.from({ length: 100 }, () => nanoid())).size).toBe(100)
  })

  it('if a loop waits for the clock to change', () =>
    expectStuck(() => {
      for (const startMs = Date.now(); Date.now() === startMs;);
    }, /^STUCK.*the clock stands still between steps; wait with ctx.sleep/))
})
