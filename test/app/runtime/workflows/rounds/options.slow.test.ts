/** Each new round takes `onFailure` and the timeouts from the deployed code of its run's version. */
import { describe, expect, it } from 'vitest'
import { type Run, type WorkflowOptions, workflow } from '../../../../../src/app/index.js'
import { PRODUCTION, type Scenario, withHost } from '../fixtures.js'

type Order = 'next round' | 'fail'

const planOf = (options: WorkflowOptions) =>
  workflow('plan', { shards: 1, ...options }, async (ctx) => {
    try {
      const order = await ctx.waitForSignal('order')
      if (order === 'fail') await ctx.step('bill', { maxAttempts: 1 }, () => JSON.parse('{'))
    } catch (error) {
      if ((error as Error).name === 'CancelledError') await ctx.nonCancellable(() => ctx.sleep('cleanup', '1d'))
      throw error
    }
    return ctx.continueAsNew(undefined)
  })

interface Plan extends Scenario {
  readonly run: Run
  /** Sends the orders, and waits a second after each. */
  send(...orders: Order[]): Promise<void>
  deploy(...options: WorkflowOptions[]): Promise<void>
  /** Waits until the run has ended, and returns how many seconds after its start that was. */
  secondsUntilEnd(): Promise<number>
}

/** Starts a run with these options, and lets it wait for a minute. */
function withPlan(options: WorkflowOptions, body: (plan: Plan) => Promise<void>): Promise<void> {
  const play = async (scenario: Scenario) => {
    const { app, cluster, hosts } = scenario
    const run = await app.start('plan')
    await cluster.clock.sleep('60s')
    const send = async (...orders: Order[]) => {
      for (const order of orders) {
        await run.signal('order', order)
        await cluster.clock.sleep('1s')
      }
    }
    const deploy = async (...all: WorkflowOptions[]) => void (await hosts[0]!.restart({ modules: all.map(planOf) }))
    const secondsUntilEnd = async () => {
      await run.result({ timeout: '10m' }).catch(() => {})
      const { startedAt, updatedAt } = await run.describe()
      return Math.round((updatedAt - startedAt) / 1000)
    }
    await body({ ...scenario, run, send, deploy, secondsUntilEnd })
  }
  return withHost([planOf(options)], play, PRODUCTION)
}

describe('onFailure', () => {
  const FAILS = { onFailure: 'fail' } as const

  it.each<[string, WorkflowOptions, WorkflowOptions[], Order[], string]>([
    ['is removed in the next round', FAILS, [{}], ['next round', 'fail'], 'stuck'],
    ['is added in the next round', {}, [FAILS], ['next round', 'fail'], 'failed'],
    ['stays within the round', FAILS, [{}], ['fail'], 'failed'],
    ['does not come from another version', {}, [{}, { ...FAILS, version: 2 }], ['next round', 'fail'], 'stuck'],
  ])('%s', (_, before, after, orders, status) =>
    withPlan(before, async ({ run, send, deploy }) => {
      await deploy(...after)
      await send(...orders)
      expect((await run.describe()).status).toBe(status)
    }),
  )

  it('is stored with the round, whatever is deployed later', () =>
    withPlan({}, async ({ run, send, deploy }) => {
      await deploy(FAILS)
      await send('next round')
      await deploy({})
      await send('fail')
      expect((await run.describe()).status).toBe('failed')
    }))
})

describe('runTimeout', () => {
  const quickCleanup = { cleanupTimeout: '1ms' } as const
  const timeoutOf = (seconds: number) => ({ ...quickCleanup, runTimeout: 1000 * seconds })

  it.each<[string, WorkflowOptions, WorkflowOptions, number]>([
    ['keeps its deadline if it is unchanged', timeoutOf(100), timeoutOf(100), 100],
    [
      'keeps its deadline if only another option changes',
      timeoutOf(100),
      { ...timeoutOf(100), onFailure: 'fail' },
      100,
    ],
    ['counts from the next round if it is added', quickCleanup, timeoutOf(30), 60 + 30],
    ['counts from the next round if it is shortened', timeoutOf(100), timeoutOf(30), 60 + 30],
    ['counts from the next round if it is extended', timeoutOf(100), timeoutOf(200), 60 + 200],
  ])('%s', (_, before, after, seconds) =>
    withPlan(before, async ({ send, deploy, secondsUntilEnd }) => {
      await deploy(after)
      await send('next round', 'next round', 'next round', 'next round')
      // The deploy takes a moment.
      expect(await secondsUntilEnd()).toBeOneOf([seconds, seconds + 1])
    }),
  )

  it('is removed in the next round', () =>
    withPlan(timeoutOf(100), async ({ run, cluster, send, deploy }) => {
      await deploy({})
      await send('next round')
      await cluster.clock.sleep('2m')
      expect((await run.describe()).status).toBe('running')
    }))
})

it('cleanupTimeout changes in the next round', () =>
  withPlan({ cleanupTimeout: '5m' }, async ({ run, cluster, send, deploy }) => {
    await deploy({ cleanupTimeout: '10s' })
    await send('next round')
    await run.cancel()
    await cluster.clock.sleep('15s')
    expect((await run.describe()).status).toBe('cancelled')
  }))
