/** A migration runs once, its result is stored, and the schema only checks that result. */
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { NonRetryableError, type Run, type WorkflowOptions, workflow } from '../../../../../src/app/index.js'
import { replayOpenRuns } from '../../../../../src/platform/deploy/replay-check.js'
import { checkReplay } from '../../../../../src/testing/index.js'
import { descriptionWhen, hasStep, PRODUCTION, type Scenario, withHost } from '../fixtures.js'

const clock = { defer: queueMicrotask, monotonicMs: () => 0 }

const planOf = (options: WorkflowOptions) =>
  workflow('plan', { shards: 1, ...options }, async (ctx, input) => {
    const order = await ctx.waitForSignal('order')
    if (order === 'fail') throw new NonRetryableError('it has failed')
    return order === 'continue' ? ctx.continueAsNew(input) : input
  })
const first = planOf({})
const secondOf = (migrate: (old: object) => unknown, options: WorkflowOptions = {}) =>
  planOf({ version: 2, migrations: { 1: migrate }, ...options })

interface Deployed extends Scenario {
  readonly run: Run
  /** What the check of a deploy has said about the second version. */
  readonly report: string
}

/** Starts a run on version 1, deploys `second`, and lets the run continue as new. */
function afterMoving(second: object, body: (deployed: Deployed) => Promise<void>, input: object = { cents: 300 }) {
  const deployAndContinue = async (scenario: Scenario) => {
    const { app, cluster, hosts } = scenario
    const run = await app.start('plan', input)
    await descriptionWhen(cluster, run, hasStep('order'))
    const { diverged } = await replayOpenRuns({ db: cluster.db, app: 'test', clock }, [second], 'all')
    await hosts[0]!.restart({ modules: [first, second] })
    await run.signal('order', 'continue')
    await descriptionWhen(
      cluster,
      run,
      ({ version, steps }) => version === 2 && (steps.length > 1 || !!steps[0]!.error),
    )
    await body({ ...scenario, run, report: diverged.map(({ difference }) => difference).join() })
  }
  return withHost([first], deployAndContinue, PRODUCTION)
}

async function endAndGetInput(run: Run): Promise<unknown> {
  await run.signal('order', 'end')
  return run.result()
}

describe('the result of a migration', () => {
  it.each([
    ['a small', ''],
    ['a large', 'x'.repeat(300_000)],
  ])('is the same in every replay of %s input', (_, padding) => {
    let listPrice = 10
    const second = secondOf((old) => ({ ...old, price: listPrice, padding }))
    return afterMoving(second, async ({ run, hosts }) => {
      listPrice = 25
      await hosts[0]!.restart({ modules: [second] })
      await run.restart()
      expect(await endAndGetInput(run)).toEqual({ cents: 300, price: 10, padding })
    })
  })

  it('is in the journal, so the migration can be deleted', () =>
    afterMoving(
      secondOf((old) => ({ ...old, fee: 2 })),
      async ({ run, hosts }) => {
        const withoutMigration = planOf({ version: 2 })
        await checkReplay(withoutMigration, await run.journal())
        await hosts[0]!.restart({ modules: [withoutMigration] })
        expect(await endAndGetInput(run)).toEqual({ cents: 300, fee: 2 })
      },
    ))

  it("is not what a retry of the failed run starts with, which is the first input and that input's version", () =>
    afterMoving(
      secondOf((old) => ({ ...old, fee: 2 })),
      async ({ run, cluster }) => {
        await run.signal('order', 'fail')
        await descriptionWhen(cluster, run, ({ status }) => status === 'failed')
        await run.retry()
        expect([await endAndGetInput(run), (await run.describe()).version]).toEqual([{ cents: 300 }, 1])
      },
    ))
})

it('a run that a new version has taken over from a broken round is retried on its first version', () => {
  const broken = workflow('plan', { shards: 1 }, async (ctx, round: number) =>
    round === 0 ? ctx.continueAsNew(1) : JSON.parse('{'),
  )
  const failing = workflow('plan', { shards: 1, version: 2, migrations: { 1: () => 2 } }, async () => {
    throw new NonRetryableError('it has failed')
  })
  return withHost([broken], async ({ app, cluster, hosts }) => {
    const run = await app.start(broken, 0)
    await descriptionWhen(cluster, run, ({ status }) => status === 'stuck')
    await hosts[0]!.restart({ modules: [first, failing] })
    await descriptionWhen(cluster, run, ({ status }) => status === 'failed')
    await run.retry()
    expect(await endAndGetInput(run)).toBe(0)
  })
})

const Cents = z.object({ cents: z.number() })
const FromEuros = z.object({ cents: z.number().transform((euros) => 100 * euros) })
const same = (old: object) => old

describe('a migration stalls its run, and the check of a deploy says so, if it', () => {
  const forgetful = secondOf(same, { input: Cents.extend({ fee: z.number() }) })

  it.each<[string, object, RegExp]>([
    ['forgets a required field', forgetful, /result of migrations\[1\] is invalid: fee/],
    [
      'forgets a field with a default',
      secondOf(same, { input: Cents.extend({ fee: z.number().default(2) }) }),
      /would add or change fee in the result of migrations\[1\]/,
    ],
    [
      'forgets a default in the items of a list',
      secondOf(() => ({ items: [{}] }), {
        input: z.object({ items: z.array(z.object({ fee: z.number().default(2) })) }),
      }),
      /would add or change items\.0\.fee/,
    ],
    [
      'has a schema that converts a value',
      secondOf(same, { input: FromEuros }),
      /change cents.*checkMigrations: false/,
    ],
    [
      'has a schema that rejects its own output',
      secondOf(same, { input: z.object({ cents: z.string().transform(Number) }) }),
      /invalid: cents.*checkMigrations: false/,
    ],
    ['throws', secondOf(() => JSON.parse('{')), /JSON/],
  ])('%s', (_, second, problem) =>
    afterMoving(second, async ({ run, report }) => {
      expect(report).toMatch(/would stall when it moves to version 2/)
      expect(report).toMatch(problem)
      expect((await run.describe()).steps).toMatchObject([{ name: 'function', error: expect.stringMatching(problem) }])
    }),
  )

  it.each([
    ['a fix', secondOf((old) => ({ ...old, fee: 2 }), { input: Cents.extend({ fee: z.number() }) }), { fee: 2 }],
    ['a rollback', first, {}],
  ])('is wrong, until %s', (_, repaired, added) =>
    afterMoving(forgetful, async ({ run, cluster, hosts }) => {
      await descriptionWhen(cluster, run, ({ status }) => status === 'stuck')
      await hosts[0]!.restart({ modules: [repaired] })
      await descriptionWhen(cluster, run, hasStep('order'))
      expect(await endAndGetInput(run)).toEqual({ cents: 300, ...added })
    }),
  )
})

it.each<[string, WorkflowOptions, object]>([
  ['lacks an optional field', { input: Cents.extend({ note: z.string().optional() }) }, { cents: 300 }],
  ['has a field that the schema would strip', { input: Cents }, { cents: 300, legacy: true }],
  [
    'has a date and a map',
    { input: z.object({ at: z.date(), tags: z.map(z.string(), z.number()) }) },
    { at: new Date(5), tags: new Map([['a', 1]]) },
  ],
  ['is not checked by a schema that converts values', { input: FromEuros, checkMigrations: false }, { cents: 300 }],
])('a migrated input that %s reaches the function unchanged', (_, options, input) =>
  afterMoving(
    secondOf(same, options),
    async ({ run, report }) => expect([report, await endAndGetInput(run)]).toEqual(['', input]),
    input,
  ),
)
