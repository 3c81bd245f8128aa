import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import {
  checkApp,
  limit,
  NonRetryableError,
  type Run,
  SkipBranch,
  type StepOutcome,
  task,
  type WorkflowContext,
  workflow,
} from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import type { Transaction } from '../../../../src/client/index.js'
import { table } from '../../../../src/client/tables/index.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, PRODUCTION, type Scenario, withHost } from './fixtures.js'
import { describeFailure, intentRows, reverse, transfer, transferred, zombieOf } from './transaction-fixtures.js'

type Sleep = (ms: number) => Promise<void>

/** Starts the run `one` of a function, and finally checks that it has left no intent or result row. */
function withRun(
  handler: (ctx: WorkflowContext<number>, round: number, sleep: Sleep) => Promise<unknown>,
  body: (run: Run<unknown, never>, scenario: Scenario) => Promise<void>,
  modules: object[] = [],
): Promise<void> {
  let sleep: Sleep
  const job = workflow('job', { shards: 1, retention: '1m' }, (ctx, round: number) => handler(ctx, round, sleep))
  return withHost([job, reverse, ...modules], async (scenario) => {
    sleep = (ms) => scenario.cluster.clock.sleep(ms)
    await body(await scenario.app.start(job, 0, { id: 'one' }), scenario)
    expect(await intentRows(scenario.cluster)).toEqual([])
  })
}

function decline(): never {
  throw new NonRetryableError('declined')
}

describe('ctx.transaction', () => {
  it('writes 10,000 keys', () =>
    withRun(
      (ctx) =>
        ctx.transaction('import', (tx) => {
          for (const n of upTo(10_000)) tx.put(['row', n], n)
        }),
      async (run, { cluster }) => {
        await run.result()
        expect(await cluster.db.getMany(upTo(10_000).map((n) => ['row', n]))).toEqual(upTo(10_000))
      },
    ))

  it('commits a body of five seconds on a busy key, given a longer reserveFor', () =>
    withRun(
      (ctx, _, sleep) =>
        ctx.transaction('copy', { reserveFor: '8s', maxAttempts: 1 }, async (tx) => {
          const value = await tx.get('busy')
          await sleep(5_000)
          tx.put('copy', value ?? null)
          return tx.attempt
        }),
      async (run, { cluster }) => {
        const writer = await cluster.client()
        const write = async () => {
          for (const n of upTo(40)) await writer.put('busy', n, { timeout: '20s' }).then(() => cluster.clock.sleep(500))
        }
        const [attempts] = await Promise.all([run.result({ timeout: '1m' }), write()])
        expect(attempts).toBe(3)
      },
    ))

  it('writes once, and returns its result live and in replay', () =>
    withRun(
      async (ctx) => {
        const first = await ctx.transaction('pay', transfer)
        await ctx.sleep('pause', '1s')
        return [first, await ctx.transaction('pay', transfer), await ctx.transaction('nothing', () => {})]
      },
      async (run, { cluster }) => {
        expect(await run.result()).toEqual([1, 2, undefined])
        expect(await transferred(cluster)).toBe(2)
      },
    ))

  it('writes the rows and indexes of a table, or none if a unique index refuses', () => {
    const users = table('users', {
      schema: z.object({ name: z.string(), email: z.string() }),
      key: ['name'],
      indexes: { byEmail: { on: ['email'], unique: true } },
    })
    const signUp = (ctx: WorkflowContext<number>, name: string) =>
      ctx.transaction(name, { maxAttempts: 1 }, async (tx) => {
        await transfer(tx)
        await users.in(tx).insert({ name, email: 'us@example.com' })
      })
    return withRun(
      async (ctx) => {
        await ctx.step('migrate', ({ db }) => users.migrate(db).then(() => {}))
        await signUp(ctx, 'ann')
        return signUp(ctx, 'bob').catch((error) => [error.name, error.mayHaveBeenApplied])
      },
      async (run, { cluster }) => {
        expect(await run.result({ timeout: '5m' })).toEqual(['UniqueViolationError', false])
        expect(await users.in(cluster.db).index.byEmail.get(['us@example.com'])).toMatchObject({ name: 'ann' })
        expect(await transferred(cluster)).toBe(1)
      },
    )
  })

  it.each<[string, RegExp, (sleep: Sleep) => unknown]>([
    ['throws in every attempt', /broken/, () => Promise.reject(new Error('broken'))],
    ['throws NonRetryableError', /declined/, decline],
    ['throws SkipBranch', /was skipped/, () => Promise.reject(new SkipBranch())],
    ['times out', /timed out/, (sleep) => sleep(5_000)],
    ['returns what cannot be stored', /WeakMap/, () => new WeakMap()],
    ['returns too much', /TOO_LARGE/, () => new Uint8Array(33 * 2 ** 20)],
  ])('has written nothing, and says so, if its body %s', (_, message, misbehave) =>
    withRun(
      (ctx, _round, sleep) =>
        ctx
          .transaction('pay', { timeout: '2s', maxAttempts: 2 }, (tx) => transfer(tx).then(() => misbehave(sleep)))
          .catch(describeFailure),
      async (run, { cluster }) => {
        expect(await run.result()).toEqual({ message: expect.stringMatching(message), mayHaveBeenApplied: false })
        await cluster.clock.sleep('10s')
        expect(await transferred(cluster)).toBe(0)
      },
    ),
  )

  it('returns a result that is larger than a row', () =>
    withRun(
      async (ctx) => (await ctx.transaction('pay', (tx) => transfer(tx).then(() => 'x'.repeat(1_500_000)))).length,
      async (run, { cluster }) => expect([await run.result(), await transferred(cluster)]).toEqual([1_500_000, 1]),
    ))

  it('completes although the results that compensations need have filled the run', () =>
    withRun(
      async (ctx) => {
        const lengths = []
        for (const letter of 'abc') {
          const paid = ctx.transaction('pay', (tx) => transfer(tx).then(() => letter.repeat(200_000)))
          lengths.push((await paid.compensate((undo) => undo.child(reverse, undefined))).length)
        }
        return lengths
      },
      async (run, { cluster }) =>
        expect([await run.result(), await transferred(cluster)]).toEqual([Array(3).fill(200_000), 3]),
    ))

  it('runs more transactions in parallel than one commit can start', () =>
    withRun(
      (ctx) => Promise.all(upTo(250).map((n) => ctx.transaction('put', (tx) => tx.increment(['count', n])))),
      async (run, { cluster }) => {
        const { steps } = await descriptionWhen(cluster, run, hasStep('put#250'))
        expect(steps.filter(({ type, status }) => type === 'step' && status === 'running').length).toBeLessThan(101)
        await run.result()
        expect(await cluster.db.getMany(upTo(250).map((n) => ['count', n]))).toEqual(Array(250).fill(1))
      },
    ))

  it('stays within a limit', () => {
    const options = { limit: limit('payments', { concurrency: 1 }) }
    const attempts: number[] = []
    const pay = (tx: Transaction) => transfer(tx).finally(() => attempts.push(tx.attempt))
    return withRun(
      (ctx) => Promise.all(upTo(3).map(() => ctx.transaction('pay', options, pay))),
      async (run) =>
        expect([((await run.result()) as number[]).sort().join(), attempts.join()]).toEqual(['1,2,3', '1,1,1']),
    )
  })

  it.each<[object, RegExp]>([
    [{ timeout: '11m' }, /timeout.*at most '10m'/],
    [{ heartbeatTimeout: '1s' }, /heartbeatTimeout/],
    [{ reserveFor: '1m' }, /reserveFor/],
  ])('makes the run stuck if it has the options %j', (options, message) =>
    withRun(
      (ctx) => ctx.transaction('pay', options, transfer),
      async (run) => expect(await errorOf(run.result())).toMatch(message),
    ),
  )

  it('diverges if it replaces an inline step of the same name', () => {
    const define = (member: 'step' | 'transaction') =>
      workflow('job', (ctx) => Promise.all([ctx[member as 'step']('pay', () => 1), ctx.waitForSignal('go')]))
    return withHost([define('step')], async ({ app, cluster, hosts }) => {
      const run = await app.start('job')
      await descriptionWhen(cluster, run, hasStep('pay', 'completed'))
      await hosts[0]!.restart({ modules: [define('transaction')] })
      await run.signal('go', 1)
      expect(await errorOf(run.result())).toMatch(/has the inline step pay, but .* the transaction pay/)
    })
  })
})

describe('a worker that the owner has given up', () => {
  it.each<[string, (tx: Transaction) => unknown]>([
    ['would commit too', transfer],
    ['fails permanently', decline],
    ['times out', () => new Promise(() => {})],
  ])('and that commits first provides the result, if the current attempt %s', (_, finish) =>
    withRun(
      (ctx, _round, sleep) => ctx.transaction('pay', { maxAttempts: 1 }, (tx) => sleep(5_000).then(() => finish(tx))),
      async (run, { cluster }) => {
        await cluster.clock.sleep('2s')
        const attempt = await zombieOf(cluster, run)
        expect(await attempt((tx) => transfer(tx).then(() => 'zombie'))).toBe(true)
        expect([await run.result({ timeout: '1m' }), await transferred(cluster)]).toEqual(['zombie', 1])
      },
    ),
  )

  type End = (run: Run<unknown, never>, scenario: Scenario) => Promise<unknown>
  const wait: End = (_, { cluster }) => cluster.clock.sleep('5s')
  const completeByHand: End = async (run) => {
    await errorOf(run.result())
    await run.complete('pay', 7)
  }

  it.each<[string, (tx: Transaction) => unknown, End, number]>([
    ['has completed, and the function has continued as new', transfer, wait, 1],
    ['has failed', decline, wait, 0],
    ['was completed by an operator', decline, completeByHand, 0],
    ['was cancelled', transfer, (run) => run.cancel().then(() => errorOf(run.result())), 0],
    ['was terminated', transfer, (run) => run.terminate(), 0],
  ])('writes nothing once the step %s', (_, finish, end, expected) =>
    withRun(
      async (ctx, round, sleep) => {
        if (round > 0) return ctx.waitForSignal('never')
        await ctx.transaction('pay', (tx) => sleep(4_000).then(() => finish(tx)))
        return ctx.continueAsNew(1)
      },
      async (run, scenario) => {
        const { cluster } = scenario
        await descriptionWhen(cluster, run, hasStep('pay', 'running'))
        const attempt = await zombieOf(cluster, run)
        const ended = cluster.clock.sleep('1s').then(() => end(run, scenario))
        const startedBefore = attempt((tx) => ended.then(() => transfer(tx)))
        expect([await startedBefore, await attempt()]).toEqual([false, false])
        expect(await transferred(cluster)).toBe(expected)
      },
    ),
  )

  it('writes nothing for a deleted run whose id is in use again', () =>
    withRun(
      (ctx, _round, sleep) => ctx.transaction('pay', (tx) => sleep(5_000).then(() => transfer(tx))),
      async (run, { app, cluster }) => {
        const attempt = await zombieOf(cluster, run)
        await run.result()
        while (await run.describe().catch(() => null)) await cluster.clock.sleep('30s')
        const second = await app.start('job', 0, { id: 'one' })
        await descriptionWhen(cluster, second, hasStep('pay', 'running'))
        expect([await attempt(), await second.result(), await transferred(cluster)]).toEqual([false, 2, 2])
      },
    ))
})

describe('an operator', () => {
  it('retries a failed transaction, which then writes once', () => {
    let isBroken = true
    return withRun(
      (ctx) => ctx.transaction('pay', (tx) => transfer(tx).then((count) => (isBroken ? decline() : count))),
      async (run, { cluster }) => {
        expect(await errorOf(run.result())).toMatch(/^STUCK/)
        expect(await intentRows(cluster)).toEqual([])
        isBroken = false
        await run.retry('pay')
        expect([await run.result(), await transferred(cluster)]).toEqual([1, 1])
      },
    )
  })

  it('who completes a failed transaction leaves its outcome unknown to a compensation', () => {
    const outcomes: StepOutcome[] = []
    const note = task('note', (_, outcome: StepOutcome) => void outcomes.push(outcome))
    return withRun(
      async (ctx) => {
        await ctx.transaction('pay', decline).compensate((undo) => undo.run(note))
        await ctx.waitForSignal('never')
      },
      async (run) => {
        await errorOf(run.result())
        await run.complete('pay', 7)
        await run.cancel()
        expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
        expect(outcomes).toEqual([{ status: 'unknown' }])
      },
      [note],
    )
  })
})

describe('check', () => {
  it.each([
    ['intent', 'one', /the intent row of its step 1 has outlived/],
    ['result', 'one', /the result row of its step 1 has outlived/],
    ['intent', 'gone', /it has an intent row, but no log/],
  ])('finds a leftover %s row of the run %s', (row, id, problem) => {
    const job = workflow('job', { shards: 1 }, (ctx) => ctx.transaction('pay', transfer))
    const body = async ({ app, cluster: { db } }: Scenario) => {
      const run = await app.start(job, undefined, { id: 'one' })
      await run.result()
      const key = keys.index(
        { app: 'test', type: 'job', number: 0 },
        'intents',
        id,
        (await run.describe()).startedAt,
        1,
        row,
      )
      await db.put(key, true)
      expect(JSON.stringify((await checkApp(db, 'test')).problems)).toMatch(problem)
      await db.delete(key)
    }
    return withHost([job], body, PRODUCTION)
  })
})
