import { describe, expect, it } from 'vitest'
import { NonRetryableError, type Run, task, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { errorOf } from '../../entities/fixtures.js'
import { descriptionWhen, hasStep, type Scenario, withHost } from '../fixtures.js'
import { Ledger } from './fixtures.js'

type Part = (ctx: WorkflowContext) => Promise<unknown>

const add = (ctx: WorkflowContext, entry: string) => ctx.call(Ledger, ctx.runId).add(entry)
const charge = (ctx: WorkflowContext, what = 'charge') =>
  add(ctx, what).compensate((undo) => undo.call(Ledger, ctx.runId).add(`undo ${what}`))
const wait: Part = (ctx) => ctx.sleep('long', '1d')
const abort: Part = (ctx) => ctx.waitForSignal('abort')
const slowRefund = workflow('slow-refund', { shards: 1 }, async (ctx, id: string) => {
  await ctx.sleep('slow', '3s')
  await ctx.call(Ledger, id).add('undo charge')
})

/** What the losing branch does, and what the ledger must have in the end. */
const BRANCHES: Record<string, [Part, string]> = {
  'a step': [(ctx) => charge(ctx).then(() => wait(ctx)), 'charge, undo charge'],
  'two steps and a finally block': [
    async (ctx) => {
      try {
        await charge(ctx, 'a')
        await charge(ctx, 'b')
        await wait(ctx)
      } finally {
        await ctx.nonCancellable(() => ctx.sleep('drain', 500).then(() => add(ctx, 'finally')))
      }
    },
    'a, b, finally, undo b, undo a',
  ],
  'a shielded step': [(ctx) => ctx.nonCancellable(() => charge(ctx)).then(() => wait(ctx)), 'charge, undo charge'],
  'the winner of an inner race': [
    (ctx) =>
      ctx
        .race(
          () => charge(ctx),
          () => wait(ctx),
        )
        .then(() => wait(ctx)),
    'charge, undo charge',
  ],
  'a branch that has no open step': [(ctx) => charge(ctx).then(() => new Promise(() => {})), 'charge, undo charge'],
  'a step that a child undoes': [
    (ctx) =>
      add(ctx, 'charge')
        .compensate((undo) => undo.child(slowRefund, ctx.runId))
        .then(() => wait(ctx)),
    'charge, undo charge',
  ],
  'a step that comes too late': [(ctx) => wait(ctx).catch(() => charge(ctx)), ''],
  'a cleanup that takes too long': [
    (ctx) => charge(ctx).then(() => wait(ctx).finally(() => ctx.nonCancellable(() => ctx.sleep('drain', '5s')))),
    'charge, undo charge',
  ],
}

/** What happens after the race, and the status that the run then has. */
const SEQUELS: Record<string, { rest: Part; status: string; interfere?: (run: Run) => Promise<void> }> = {
  return: { rest: async () => {}, status: 'completed' },
  'going on': { rest: wait, status: 'running' },
  continueAsNew: { rest: async (ctx) => ctx.continueAsNew(null), status: 'completed' },
  failure: { rest: () => Promise.reject(new NonRetryableError('aborted')), status: 'failed' },
  cancel: { rest: wait, status: 'cancelled', interfere: (run) => run.cancel() },
}

const main = workflow('main', { shards: 1, cleanupTimeout: '4s' }, async (ctx, cell: [string, string] | null) => {
  if (cell === null) return
  const [branch, sequel] = cell
  const context = ctx as WorkflowContext
  await ctx.race(
    () => BRANCHES[branch]![0](context),
    () => abort(context),
    () => ctx.sleep('deadline', '1h'),
  )
  return SEQUELS[sequel]!.rest(context)
})

async function outcomeOf({ app, cluster }: Scenario, branch: string, sequel: string, lossAt: Promise<void>) {
  const id = `${branch}, then ${sequel}`
  const run = await app.start(main, [branch, sequel], { id })
  await lossAt
  await run.signal('abort')
  await cluster.clock.sleep('1s')
  await SEQUELS[sequel]!.interfere?.(run)
  await cluster.clock.sleep('30s')
  const entries = await app.entity(Ledger, id).query('entries')
  return `${id}: ${(await run.describe()).status} with ${entries.join(', ')}`
}

it.each([
  ['without a crash', undefined],
  ['if the host crashes meanwhile', 20],
])('a branch that loses ctx.race is undone exactly once, whatever follows, %s', (_, crashMs) =>
  withHost([main, slowRefund, Ledger], async (scenario) => {
    const { cluster, hosts } = scenario
    const cells = Object.keys(BRANCHES).flatMap((branch) => Object.keys(SEQUELS).map((sequel) => ({ branch, sequel })))
    const lossAt = cluster.clock.sleep('3s')
    const afterLoss = (ms: number) => lossAt.then(() => cluster.clock.sleep(ms))
    const crash = crashMs && afterLoss(crashMs).then(() => hosts[0]!.restart())
    const outcomes = cells.map(({ branch, sequel }, index) => outcomeOf(scenario, branch, sequel, afterLoss(index)))
    const expected = cells.map(
      ({ branch, sequel }) => `${branch}, then ${sequel}: ${SEQUELS[sequel]!.status} with ${BRANCHES[branch]![1]}`,
    )
    expect(await Promise.all(outcomes)).toEqual(expected)
    await crash
  }),
)

describe('the compensation of a loser', () => {
  it('waits for a step that succeeds in spite of its deadline, and leaves the winner alone', () => {
    const events: unknown[] = []
    let pause = async () => {}
    const refund = task('refund', (_, outcome: unknown) => void events.push(outcome))
    const order = workflow('order', { shards: 1 }, (ctx) =>
      ctx.race(
        () => ctx.step('charge', () => pause().then(() => 'receipt')).compensate((undo) => undo.run(refund)),
        () => charge(ctx).then(() => ctx.sleep('deadline', 100)),
      ),
    )
    return withHost([order, refund, Ledger], async ({ app, cluster }) => {
      pause = () => cluster.clock.sleep('2s')
      const run = await app.start(order)
      const { warnings } = await descriptionWhen(cluster, run, ({ status }) => status === 'completed')
      expect([events, warnings]).toEqual([[{ status: 'completed', value: 'receipt' }], undefined])
      expect(await app.entity(Ledger, run.id).query('entries')).toEqual(['charge'])
    })
  })

  it('makes a run that has returned stuck if it fails, until it is retried', () => {
    let isDown = true
    const refund = task('refund', (_, _outcome: unknown) =>
      isDown ? Promise.reject(new NonRetryableError('down')) : 1,
    )
    const order = workflow('order', { shards: 1 }, (ctx) =>
      ctx.race(
        () =>
          add(ctx, 'charge')
            .compensate((undo) => undo.run(refund))
            .then(() => wait(ctx)),
        () => ctx.sleep('deadline', '1s'),
      ),
    )
    return withHost([order, refund, Ledger], async ({ app, cluster }) => {
      const run = await app.start(order)
      const { stuckOn } = await descriptionWhen(cluster, run, ({ status }) => status === 'stuck')
      expect(stuckOn).toMatchObject({ step: 'refund' })
      isDown = false
      await run.retry()
      const description = await descriptionWhen(cluster, run, ({ status }) => status === 'completed')
      expect(hasStep('refund', 'completed')(description)).toBe(true)
    })
  })

  it('keeps a restart from going back into its race, but not to the step after it', () => {
    const order = workflow('order', { shards: 1 }, async (ctx) => {
      const paid = ctx.sleep('early', 500).then(() => ctx.step('remind', () => {}))
      await ctx.race(
        () => charge(ctx).then(() => new Promise(() => {})),
        () => paid,
      )
      await ctx.step('notify', () => {})
    })
    return withHost([order, Ledger], async ({ app, cluster }) => {
      const run = await app.start(order)
      await cluster.clock.sleep('3s')
      expect(await errorOf(run.restart('remind', { force: true }))).toMatch(/^INVALID_STATE.*has lost a race/)
      await run.restart('notify')
      await cluster.clock.sleep('3s')
      expect(await app.entity(Ledger, run.id).query('entries')).toEqual(['charge', 'undo charge'])
    })
  })
})
