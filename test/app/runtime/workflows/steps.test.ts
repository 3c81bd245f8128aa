import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { graph, NonRetryableError, SkipBranch, StepFailedError, task, workflow } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { expensive } from '../../../support/cases.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { PRODUCTION, stepsOf, untilEnded, Wallet, withHost } from './fixtures.js'

const double = task('double', (_, value: number) => 2 * value)
const square = workflow('square', async (ctx, value: number) => ctx.step('multiply', () => value * value))
const quadruple = graph('quadruple', (w, value: number) => w.run(double, w.run(double, value)))

describe.each([
  ['with replay checks', {}],
  ['as in production', PRODUCTION],
])('a workflow function %s', (_, options) => {
  it('runs every kind of step', () => {
    const all = workflow('all', async (ctx, start: number) => {
      const inline = await ctx.step('inline', () => start + 1)
      const doubled = await ctx.run(double, inline)
      const cents = await ctx.call(Wallet, 'ann').add(doubled)
      const squared = await ctx.child(square, cents)
      const items = await ctx.map(quadruple, [squared, 1])
      await ctx.sleep('nap', '1m')
      return [...items, await ctx.waitForSignal<number>('last')]
    })
    return withHost(
      [all, double, square, quadruple, Wallet],
      async ({ app }) => {
        const run = await app.start(all, 1)
        await run.signal('last', 7)
        expectTypeOf(run.result).returns.toEqualTypeOf<Promise<number[]>>()
        expect(await run.result({ timeout: '2m' })).toEqual([64, 4, 7])
        const { steps } = await run.describe()
        expect(steps.map(({ name, type, value, inputs }) => [name, type, value, inputs[0]?.from])).toEqual([
          ['function', 'function', [64, 4, 7], undefined],
          ['inline', 'step', 2, undefined],
          ['double', 'task', 4, 'inline'],
          ['wallet.add', 'command', 4, 'double'],
          ['square', 'child', 16, 'wallet.add'],
          ['quadruple', 'map', [64, 4], 'square'],
          ['nap', 'timer', undefined, 'quadruple'],
          ['last', 'signal', 7, 'nap'],
        ])
      },
      options,
    )
  })

  it('runs an agent that asks for approval again and again', () => {
    const callModel = task('callModel', async (ctx, user: string) => {
      const cents = await ctx.app.entity(Wallet, user).query('cents')
      return {
        text: `spent ${cents}`,
        calls:
          cents >= 6
            ? []
            : [
                { isRisky: true, cents: 1 },
                { isRisky: false, cents: 1 },
              ],
      }
    })
    const execute = task('execute', (_, call: { cents: number }) => call.cents * 2)
    const turn = workflow('turn', async (ctx, user: string) => {
      for (;;) {
        const reply = await ctx.run(callModel, user)
        if (reply.calls.length === 0) return reply.text
        for (const call of reply.calls) {
          if (call.isRisky && !(await ctx.waitForSignal<boolean>('approval', { timeout: '1d' }))) continue
          await ctx.call(Wallet, user).add(await ctx.run(execute, call))
        }
      }
    })
    return withHost(
      [turn, callModel, execute, Wallet],
      async ({ app }) => {
        const run = await app.start(turn, 'ann')
        await run.signal('approval', false)
        await run.signal('approval', true)
        expect(await run.result()).toBe('spent 6')
      },
      options,
    )
  })

  it('runs the steps of Promise.all at the same time', () =>
    withHost(
      [double],
      async ({ app, cluster, addHost }) => {
        const wide = workflow('wide', async (ctx) => {
          const startMs = ctx.nowMs
          const slow = (value: number) => ctx.step(`slow ${value}`, () => cluster.clock.sleep(1_000).then(() => value))
          const values = await Promise.all([slow(1), ctx.run(double, 1), slow(3), ctx.sleep('nap', '1s').then(() => 4)])
          return { values, seconds: Math.round((ctx.nowMs - startMs) / 1_000) }
        })
        await addHost([wide])
        expect(await app.invoke(wide)).toEqual({ values: [1, 2, 3, 4], seconds: 1 })
      },
      options,
    ))

  it('receives the outcome of a timer while an inline step is running', () =>
    withHost(
      [double],
      async ({ app, cluster, addHost }) => {
        let hasEnded = false
        const race = workflow('race', async (ctx) => {
          const slow = ctx.step('slow', async () => {
            await cluster.clock.sleep(5_000)
            hasEnded = true
            return 'slow'
          })
          const winner = await Promise.race([
            slow,
            ctx.sleep('short', '1s').then(() => 'timer'),
            ctx.sleep('long', '1h'),
          ])
          return [winner, await ctx.step('look', () => hasEnded)]
        })
        await addHost([race])
        const run = await app.start(race)
        expect(await run.result()).toEqual(['timer', false])
        await untilEnded(run)
        expect(await stepsOf(run)).toEqual([
          'function completed',
          'slow completed',
          'short triggered',
          'long cancelled',
          'look completed',
        ])
      },
      options,
    ))

  it('can take more parallel results than fit into the state of a run', () => {
    const large = task('large', (_, seed: number) => String(seed % 10).repeat(100_000))
    const gather = workflow('gather', async (ctx) => {
      const inline = upTo(10).map((seed) => ctx.step(`inline ${seed}`, () => String(seed % 10).repeat(200_000)))
      const texts = await Promise.all([...upTo(20).map((seed) => ctx.run(large, seed)), ...inline])
      await ctx.sleep('replay', '1s')
      return texts.map((text) => text[0]).join('') + texts.join('').length
    })
    return withHost(
      [gather, large],
      async ({ app }) => expect(await app.invoke(gather)).toBe(`${'1234567890'.repeat(3)}4000000`),
      options,
    )
  })
})

describe('an inline step', () => {
  it('is retried with the same idempotency key, which no other step has', () => {
    const keys: string[] = []
    const flaky = workflow('flaky', async (ctx) => {
      for (const _ of upTo(2)) {
        await ctx.step('call', { subject: 'same', backoff: { initial: 10 } }, ({ attempt, idempotencyKey }) => {
          keys.push(idempotencyKey)
          if (attempt === 1) throw new Error('not yet')
        })
      }
    })
    return withHost([flaky], async ({ app }) => {
      await app.invoke(flaky)
      expect(keys.map((key) => keys.indexOf(key))).toEqual([0, 0, 2, 2])
    })
  })

  it('costs one commit, and the start of the function shares the store write of the start of the run', () => {
    const three = workflow('three', { shards: 1 }, async (ctx) => {
      for (const step of upTo(3)) await ctx.step(`step ${step}`, () => step)
    })
    return withHost([three], async ({ app, cluster }) => {
      // A start that was sent before the shard had an owner is committed by itself.
      await app.invoke(three)
      await cluster.clock.sleep('1s')
      const run = await app.start(three)
      await run.result()
      const versions = new Set<number>()
      for await (const { version } of cluster.db.scan({
        prefix: keys.entity({ shard: { app: 'test', type: 'three', number: 0 }, id: run.id }),
      }))
        versions.add(version)
      expect(versions.size).toBe(4)
    })
  })

  it('runs to its end if the function has returned without awaiting it', () => {
    let attempts = 0
    const hasty = workflow('hasty', async (ctx) => {
      void ctx.step('late', () => {
        attempts++
        if (attempts < 3) throw new Error('not yet')
      })
      void ctx.call(Wallet, 'ann').add(5)
      return 'done'
    })
    return withHost([hasty, Wallet], async ({ app }) => {
      const run = await app.start(hasty)
      expect(await run.result()).toBe('done')
      await untilEnded(run)
      expect([attempts, await app.entity(Wallet, 'ann').query('cents')]).toEqual([3, 5])
    })
  })

  it('is one of at most 100 that run at once', () =>
    withHost([double], async ({ app, cluster, addHost }) => {
      const running = { now: 0, most: 0 }
      const body = async () => {
        running.now++
        running.most = Math.max(running.most, running.now)
        await cluster.clock.sleep(100)
        running.now--
      }
      const wide = workflow(
        'wide',
        async (ctx) => (await Promise.all(upTo(250).map(() => ctx.step('one', body)))).length,
      )
      await addHost([wide])
      expect([await app.invoke(wide), running.most]).toEqual([250, 100])
    }))

  it('gives the function a copy of its result', () => {
    const original = { list: [1] }
    const greedy = workflow('greedy', async (ctx) => {
      const result = await ctx.step('get', () => original)
      result.list.push(2)
      await ctx.sleep('replay', 1)
      return result
    })
    return withHost([greedy], async ({ app }) => {
      expect([await app.invoke(greedy), original]).toEqual([{ list: [1, 2] }, { list: [1] }])
    })
  })
})

describe('a step that fails permanently', () => {
  const declined = task('declined', () => {
    throw new NonRetryableError('no funds', { code: 'DECLINED' })
  })
  const doomed = workflow('doomed', async () => {
    throw new NonRetryableError('sold out', { code: 'SOLD_OUT' })
  })
  const thrower = (error: Error) => () => {
    throw error
  }
  type Ask = Parameters<Parameters<typeof workflow<void, unknown>>[2]>[0]
  const cases: [string, (ctx: Ask) => Promise<unknown>, object][] = [
    ['a task', (ctx) => ctx.run(declined), { step: 'declined', code: 'DECLINED', mayHaveBeenApplied: false }],
    ['a command', (ctx) => ctx.call(Wallet, 'ann').add(-1), { code: 'NO_FUNDS', mayHaveBeenApplied: false }],
    ['a child', (ctx) => ctx.child(doomed, undefined), { code: 'SOLD_OUT', mayHaveBeenApplied: false }],
    ['a map', (ctx) => ctx.map(doomed, [undefined]), { step: 'doomed', code: 'SOLD_OUT' }],
    [
      'an inline step',
      (ctx) => ctx.step('a', { maxAttempts: 2 }, thrower(new TypeError('broken'))),
      { step: 'a', name: 'TypeError', message: 'broken', mayHaveBeenApplied: true },
    ],
    ['a step that throws SkipBranch', (ctx) => ctx.step('a', thrower(new SkipBranch())), { name: 'SkipBranch' }],
    [
      'a step that times out',
      (ctx) =>
        ctx.step('a', { timeout: '1s', maxAttempts: 1 }, ({ signal }) => {
          return new Promise((_, reject) => signal.addEventListener('abort', reject))
        }),
      { code: 'DEADLINE_EXCEEDED' },
    ],
  ]

  expensive(it).each(cases)('rejects with StepFailedError if it is %s', (_, ask, expected) => {
    const careful = workflow('careful', async (ctx) => {
      const error = await ask(ctx).catch((thrown) => thrown)
      await ctx.sleep('replay', 1)
      if (!(error instanceof StepFailedError)) return null
      const { name, message, step, code, mayHaveBeenApplied } = error
      return { name, message, step, code, mayHaveBeenApplied }
    })
    return withHost([careful, declined, doomed, Wallet], async ({ app }) => {
      expect(await app.invoke(careful)).toMatchObject(expected)
    })
  })
})

describe('the input of a function', () => {
  it('is parsed once, so that a random default is the same in replay', () => {
    let defaults = 0
    const input = z.object({ ticket: z.number().default(() => ++defaults) })
    const parsed = workflow('parsed', { input }, async (ctx, { ticket }) => ctx.run(double, ticket))
    return withHost([parsed, double], async ({ app }) => {
      expect(await app.invoke('parsed', {})).toBe(2)
      expect(await errorOf(app.invoke('parsed', { ticket: 'one' }))).toMatch(/^INVALID_ARGUMENT.*ticket/)
    })
  })
})

describe('ctx.log', () => {
  it('is silent during replay', () => {
    const chatty = workflow('chatty', async (ctx) => {
      for (const step of upTo(2)) {
        ctx.log.info(`line ${step} of ${ctx.runId}`)
        await ctx.sleep('nap', 1)
      }
    })
    return withHost([chatty], async ({ app, hosts }) => {
      await app.invoke(chatty, undefined, { id: 'r' })
      expect(hosts[0]!.logs.filter((line) => line.includes('line'))).toEqual(['info: line 1 of r', 'info: line 2 of r'])
    })
  })
})
