import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { workflow } from '../../../../src/app/index.js'
import { simulate } from '../../../../src/testing/index.js'
import { errorOf } from '../entities/fixtures.js'
import { ownerOf, type Scenario, untilEnded, Wallet, withHost, workerOf } from './fixtures.js'
import { note, withProgram } from './program-fixtures.js'

describe('a run that is cancelled while no host has its function', () => {
  const visit = workflow('visit', { shards: 1, cleanupTimeout: '1m' }, async (ctx) => {
    try {
      await ctx.waitForSignal('leave')
    } finally {
      await ctx.nonCancellable(() => ctx.call(Wallet, 'deposit').add(5))
    }
  })

  async function cancelWithoutWorker({ app, cluster, addHost }: Scenario) {
    const worker = await addHost([workerOf(visit)])
    const run = await app.start(visit)
    await cluster.clock.sleep('3s')
    await worker.close()
    await run.cancel()
    await cluster.clock.sleep('30s')
    return run
  }

  it('runs its finally block once one has', () =>
    withHost([ownerOf(visit), Wallet], async (scenario) => {
      const run = await cancelWithoutWorker(scenario)
      expect(await run.describe()).toMatchObject({ status: 'stuck', endingAs: 'cancelled' })
      await scenario.addHost([workerOf(visit)])
      expect(await errorOf(run.result())).toMatch(/was cancelled$/)
      expect(await scenario.app.entity(Wallet, 'deposit').query('cents')).toBe(5)
    }))

  it('ends after its cleanupTimeout if none comes', () =>
    withHost([ownerOf(visit), Wallet], async (scenario) => {
      const run = await cancelWithoutWorker(scenario)
      expect(await errorOf(run.result({ timeout: '1m' }))).toMatch(/^CANCELLED.*cleanupTimeout/)
    }))
})

it('finishes the cleanup of a loser that first takes a lock, although the function has returned', () =>
  withProgram(
    (ctx) => {
      const release = () => ctx.condition(() => true).then(() => ctx.run(note, 'release'))
      return ctx.race(
        () => ctx.sleep('long', '1d').finally(() => ctx.nonCancellable(release)),
        () => ctx.sleep('limit', 100),
      )
    },
    async ({ run, effects }) => {
      await untilEnded(run)
      expect(effects).toEqual(['release'])
    },
  ))

it('does not run a catch block because the function is suspended', () =>
  withProgram(
    (ctx, { effects }) => ctx.waitForSignal('go').catch(() => effects.push('caught')),
    async ({ run, effects, pause }) => {
      await pause(5_000)
      await run.signal('go', 'resumed')
      expect([await run.result(), effects]).toEqual(['resumed', []])
    },
  ))

it('finishes a cleanup of several steps in one branch, although another has already rejected the function', () =>
  withProgram(
    (ctx) => {
      async function release() {
        await ctx.sleep('drain', 100)
        await ctx.run(note, 'release')
      }
      return Promise.all([
        ctx.sleep('first', '1d'),
        ctx.sleep('second', '1d').finally(() => ctx.nonCancellable(release)),
      ])
    },
    async ({ run, effects }) => {
      await run.cancel()
      await untilEnded(run)
      expect(effects).toEqual(['release'])
    },
  ))

it('simulate() prints the warnings of runs', async () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const holds = workflow('holds', { shards: 1, runTimeout: '1s' }, (ctx) =>
    ctx.sleep('long', '1d').finally(() => ctx.step('release', () => {})),
  )
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    const app = await cluster.host({ name: 'test', modules: [holds] })
    await errorOf(app.invoke(holds, undefined, { id: 'a', withSignal: { name: 'unread' } }))
  })
  expect(warn.mock.calls.join()).toMatch(/holds\/a: the step release did not run.*1 unread signal/)
})
