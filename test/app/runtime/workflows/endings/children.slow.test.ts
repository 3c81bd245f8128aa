import { describe, expect, it } from 'vitest'
import { NonRetryableError, type Run, workflow } from '../../../../../src/app/index.js'
import { errorOf } from '../../entities/fixtures.js'
import { type Scenario, withHost } from '../fixtures.js'
import { Ledger } from './fixtures.js'

const LARGE = 600_000

/** Waits for an order, and only then loads its input again. */
const survey = workflow('survey', { shards: 1 }, async (ctx, text: string) => {
  if ((await ctx.waitForSignal('end')) === 'fail') throw new NonRetryableError('told to fail')
  await ctx.call(Ledger, 'surveys').add(text.length)
})

/** Starts its children in its first round, and takes one signal in each. */
const billing = workflow('billing', { shards: 1 }, async (ctx, how: 'child' | 'map' | 'large child' | null) => {
  if (how === 'map') void ctx.map(survey, ['a', 'bb'], { concurrency: 1 })
  else if (how !== null) void ctx.child(survey, 'x'.repeat(how === 'child' ? 1 : LARGE))
  const order = await ctx.waitForSignal('month')
  await ctx.step('survey', () => {})
  await ctx.call(Ledger, 'bills').add(order)
  if (order === 'fail') throw new NonRetryableError('told to fail')
  return order === 'return' ? undefined : ctx.continueAsNew(null)
})

interface Fixture extends Scenario {
  readonly run: Run
  /** The child that is open now. */
  readonly child: Run
}

/** Calls `body` three rounds and a crash after the children were started. */
function inFourthRound(how: 'child' | 'map' | 'large child', body: (fixture: Fixture) => Promise<void>): Promise<void> {
  return withHost([billing, survey, Ledger], async (scenario) => {
    const { app, cluster, hosts } = scenario
    const run = await app.start(billing, how)
    for (const month of [1, 2, 3]) await run.signal('month', month)
    await hosts[0]!.restart()
    await cluster.clock.sleep('5s')
    expect(await app.entity(Ledger, 'bills').query('entries')).toEqual([1, 2, 3])
    await body({ ...scenario, run, child: await openChildOf(scenario, run) })
  })
}

async function openChildOf({ app }: Scenario, run: Run): Promise<Run> {
  const [id] = (await run.describe()).steps.flatMap(({ children }) => children?.open ?? [])
  return app.getRun(survey, id!)
}

describe.each(['child', 'map'] as const)('a %s that nothing awaits lets its parent continue as new, and', (how) => {
  it.each<[string, (run: Run) => Promise<void>, string]>([
    ['is cancelled with it', (run) => run.cancel(), 'cancelled'],
    ['is terminated with it', (run) => run.terminate(), 'terminated'],
    ['is cancelled if it fails', (run) => run.signal('month', 'fail'), 'cancelled'],
    ['goes on if it returns', (run) => run.signal('month', 'return'), 'running'],
    ['goes on if its round is restarted', (run) => run.restart(), 'running'],
  ])('%s', (_, end, status) =>
    inFourthRound(how, async ({ run, child, cluster }) => {
      await end(run)
      await cluster.clock.sleep('1s')
      expect((await child.describe()).status).toBe(status)
    }),
  )

  it('warns it of a failure', () =>
    inFourthRound(how, async ({ run, child, cluster }) => {
      await child.signal('end', 'fail')
      await cluster.clock.sleep('1s')
      const warnings = [expect.stringMatching(/survey#round-0 failed after its round had ended.*told to fail/)]
      expect(await run.describe()).toMatchObject({ status: 'running', warnings })
    }))
})

it('a map starts its remaining items in later rounds', () =>
  inFourthRound('map', async (fixture) => {
    const { app, cluster, run, child } = fixture
    await child.signal('end')
    await cluster.clock.sleep('1s')
    await (await openChildOf(fixture, run)).signal('end')
    await cluster.clock.sleep('1s')
    expect(await app.entity(Ledger, 'surveys').query('entries')).toEqual([1, 2])
  }))

it('a child keeps its large input, and its parent, for as long as it is open', () =>
  inFourthRound('large child', async ({ app, cluster, run, child }) => {
    await run.signal('month', 'return')
    await cluster.clock.sleep('3m')
    expect(await errorOf(run.delete())).toMatch(/children is still open/)
    await child.signal('end')
    await child.result()
    expect(await app.entity(Ledger, 'surveys').query('entries')).toEqual([LARGE])
  }))
