/** A patch has one answer for a subject on every host, because code without the patch declines the runs that need it. */
import { describe, expect, it } from 'vitest'
import { type Run, type RunCounts, task, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { nextStepFor } from '../../../../../src/app/runtime/storage/inspect/run-code.js'
import { checkReplay } from '../../../../../src/testing/index.js'
import { errorOf } from '../../entities/fixtures.js'
import { descriptionWhen, ownerOf, PRODUCTION, type Scenario, withHost, workerOf } from '../fixtures.js'

const NEEDS_PATCH = /new path of the patch 'bank'.*deploy code with that patch.*ctx.deprecatePatch\('bank'\)/

/** The steps have the same names on both paths, so a replay cannot tell them apart. */
function orderOf(begin: (ctx: WorkflowContext) => () => boolean, log: string[] = []) {
  return workflow('order', { shards: 2 }, async (ctx) => {
    const usesNewBank = begin(ctx)
    const pay = (step: string) => {
      const bank = usesNewBank() ? 'new' : 'old'
      return ctx.step(step, () => bank)
    }
    const authorized = await pay('authorize')
    try {
      await ctx.waitForSignal('shipped')
      return `${authorized} ${await pay('capture')}`
    } finally {
      await ctx.nonCancellable(() => ctx.step('release', () => void log.push('released')))
    }
  })
}

const askForPatch = (ctx: WorkflowContext) => () => ctx.patched('bank', ctx.runId)
const before = orderOf(() => () => false)
const patched = orderOf(askForPatch)
const deprecated = orderOf((ctx) => {
  ctx.deprecatePatch('bank')
  return () => true
})
const after = orderOf(() => () => true)

type Order = Run<unknown, Record<string, unknown>>

async function startOrders({ app, cluster }: Scenario, count: number): Promise<Order[]> {
  const runs = await Promise.all(Array.from({ length: count }, () => app.start('order')))
  await cluster.clock.sleep('2s')
  return runs as Order[]
}

/** Returns the distinct results. */
async function ship(runs: readonly Order[]): Promise<unknown[]> {
  await Promise.all(runs.map((run) => run.signal('shipped')))
  return [...new Set(await Promise.all(runs.map((run) => run.result())))].sort()
}

async function countsOnceChecked({ app, cluster }: Scenario): Promise<RunCounts> {
  for (;;) {
    const counts = await app.listRuns({ workflow: 'order' }).counts()
    if (counts.unchecked === 0) return counts
    await cluster.clock.sleep(200)
  }
}

async function deploy(scenario: Scenario, code: object): Promise<RunCounts> {
  await scenario.hosts[0]!.restart({ modules: [code] })
  return countsOnceChecked(scenario)
}

const withCode = (code: object, body: (scenario: Scenario) => Promise<void>) => withHost([code], body, PRODUCTION)

describe('hosts with different code', () => {
  it.each([
    ['from before the patch', before],
    ['with ctx.deprecatePatch', deprecated],
    ['with neither call', after],
  ])('finish the runs that have taken a patch on its new path, beside hosts %s', (_, other) =>
    withCode(patched, async (scenario) => {
      const runs = await startOrders(scenario, 30)
      await scenario.addHost([other])
      await scenario.addHost([other])
      await scenario.cluster.clock.sleep('3s')
      expect(await ship(runs)).toEqual(['new new'])
      const events = await Promise.all(runs.map((run) => run.history()))
      expect(events.flat().filter(({ type }) => type === 'failed' || type === 'noWorker')).toEqual([])
    }),
  )

  it.each([
    ['the patch is added', before, patched, ['new new', 'old old']],
    ['the patch is deprecated', patched, deprecated, ['new new']],
    ['the deprecation is deleted', deprecated, after, ['new new']],
  ])('give each new run one answer while %s', (_, old, next, results) =>
    withCode(old, async (scenario) => {
      await scenario.addHost([next])
      await scenario.cluster.clock.sleep('3s')
      expect(await ship(await startOrders(scenario, 30))).toEqual(results)
    }),
  )
})

it('holds few declined runs in memory while the host with the patch is busy, and holds up no other run', () => {
  const [RUNS, KEPT] = [40, 5]
  const reportOf = (isPatched: boolean) =>
    workflow('order', { shards: 1, concurrencyPerHost: 1 }, async (ctx, usesPatch: boolean) => {
      if (isPatched && usesPatch) ctx.patched('bank', ctx.runId)
      await ctx.waitForSignal('shipped')
      if (usesPatch) await ctx.step('capture', () => provider)
      return isPatched
    })
  const [withPatch, withoutPatch] = [reportOf(true), reportOf(false)]
  let answer = () => {}
  const provider = new Promise<void>((resolve) => (answer = resolve))
  const body = async ({ app, cluster, addHost }: Scenario) => {
    const runs = await Promise.all(Array.from({ length: RUNS }, () => app.start('order', true)))
    await cluster.clock.sleep('2s')
    await addHost([workerOf(withoutPatch)])
    await cluster.clock.sleep('3s')
    await Promise.all(runs.map((run) => run.signal('shipped')))
    expect(await ship([(await app.start('order', false)) as Order])).toEqual([false])
    await cluster.clock.sleep('2s')
    const events = await Promise.all(runs.map((run) => run.history()))
    const stored = events.filter((each) => each.some(({ type }) => type === 'noWorker'))
    expect(stored.length).toBeGreaterThanOrEqual(RUNS - KEPT - 1)
    answer()
    const results = await Promise.all(runs.map((run) => run.result({ timeout: '2m' })))
    expect(results).toEqual(Array(RUNS).fill(true))
  }
  return withHost([withPatch], body, { ...PRODUCTION, limits: { pendingTasksMax: KEPT } })
})

it('gives a job that its worker has dropped to another worker, and does not take it for a declined one', () => {
  const ownerOnly = workflow('order', { shards: 1 }, (ctx) => ctx.run(task('pack', () => 'packed')))
  const hanging = task('pack', () => new Promise<string>(() => {}))
  const body = async ({ app, cluster, addHost }: Scenario) => {
    const worker = await addHost([hanging])
    const run = await app.start(ownerOnly)
    await cluster.clock.sleep('3s')
    await worker.close()
    await addHost([task('pack', () => 'packed')])
    expect(await run.result({ timeout: '1m' })).toBe('packed')
    expect((await run.history()).map(({ error }) => error)).toContainEqual(expect.stringContaining('dropped the task'))
  }
  return withHost([ownerOnly], body, { ...PRODUCTION, shutdownGracePeriod: '1s' })
})

describe('a run that all hosts decline', () => {
  it('says why it waits, and goes on by itself with the patch', () =>
    withCode(patched, async (scenario) => {
      const runs = await startOrders(scenario, 3)
      expect(await deploy(scenario, before)).toMatchObject({ stuck: 3, diverged: 3 })
      const [own] = (await runs[0]!.describe()).steps
      expect(own).toMatchObject({ hasNoWorker: true, failures: 0, error: expect.stringMatching(NEEDS_PATCH) })
      // A caller goes on waiting, as for any run that only lacks a host.
      const results = ship(runs)
      await scenario.cluster.clock.sleep('3s')
      expect(await deploy(scenario, patched)).toMatchObject({ stuck: 0, diverged: 0 })
      expect(await results).toEqual(['new new'])
    }))

  it('is not offered again until the code changes, and holds up no other run', () => {
    let calls = 0
    const counting = orderOf(() => {
      calls++
      return () => false
    })
    return withCode(patched, async (scenario) => {
      const runs = await startOrders(scenario, 40)
      await scenario.hosts[0]!.restart({ modules: [counting] })
      await Promise.all(runs.map((run) => run.signal('shipped')))
      await scenario.cluster.clock.sleep('10s')
      expect(await countsOnceChecked(scenario)).toMatchObject({ stuck: 40 })
      calls = 0
      await scenario.cluster.clock.sleep('1m')
      expect(calls).toBe(0)
      expect(await ship(await startOrders(scenario, 1))).toEqual(['old old'])
    })
  })

  it('goes on once an older host has the patch again, although the newest declines it', () =>
    withCode(patched, async (scenario) => {
      const runs = await startOrders(scenario, 2)
      await deploy(scenario, before)
      const results = ship(runs)
      await scenario.addHost([workerOf(patched)])
      await scenario.addHost([workerOf(before)])
      expect(await results).toEqual(['new new'])
    }))

  it('goes on after the only host with the patch could not be reached for a moment', () =>
    withCode(patched, async (scenario) => {
      const runs = await startOrders(scenario, 4)
      const fit = await scenario.addHost([workerOf(patched)])
      await scenario.addHost([workerOf(before)])
      await deploy(scenario, ownerOf(patched))
      await fit.restart({ modules: [workerOf(patched)] })
      expect(await ship(runs)).toEqual(['new new'])
    }))

  it('runs its finally block after a cancellation, once a host has the patch', () => {
    const log: string[] = []
    const logging = orderOf(askForPatch, log)
    return withCode(logging, async (scenario) => {
      const [run] = await startOrders(scenario, 1)
      await deploy(scenario, before)
      await run!.cancel()
      await scenario.cluster.clock.sleep('1m')
      await deploy(scenario, logging)
      await descriptionWhen(scenario.cluster, run!, ({ status }) => status === 'cancelled')
      expect(log).toEqual(['released'])
    })
  })

  it('repeats its steps in a restart only with force, and then runs on the present code', () =>
    withCode(patched, async (scenario) => {
      const runs = await startOrders(scenario, 1)
      await deploy(scenario, before)
      expect(await errorOf(runs[0]!.restart())).toMatch(/^INVALID_STATE.*would repeat authorize/)
      await runs[0]!.restart(undefined, { force: true })
      expect(await ship(runs)).toEqual(['old old'])
    }))
})

describe('the retirement of a patch', () => {
  it('counts the runs that need each call, until none does', () =>
    withCode(before, async (scenario) => {
      const patchesNow = async () => (await countsOnceChecked(scenario)).patches
      const oldRuns = await startOrders(scenario, 2)
      expect((await deploy(scenario, patched)).patches).toEqual([{ name: 'bank', call: 'patched', runs: 2 }])
      const patchedRuns = await startOrders(scenario, 3)
      expect(await ship(oldRuns)).toEqual(['old old'])
      expect(await patchesNow()).toEqual([{ name: 'bank', call: 'patched', runs: 0 }])

      expect((await deploy(scenario, deprecated)).patches).toEqual([{ name: 'bank', call: 'deprecatePatch', runs: 3 }])
      const laterRuns = await startOrders(scenario, 1)
      expect(await ship(patchedRuns)).toEqual(['new new'])
      expect(await patchesNow()).toEqual([{ name: 'bank', call: 'deprecatePatch', runs: 0 }])

      expect(await deploy(scenario, after)).toMatchObject({ stuck: 0, patches: [] })
      expect(await ship(laterRuns)).toEqual(['new new'])
    }))

  it('is not advised while no host has the version of an open run', () => {
    const versionTwo = (usesPatch: boolean) =>
      workflow('order', { shards: 2, version: 2 }, async (ctx) => {
        if (usesPatch) ctx.patched('bank', ctx.runId)
        await ctx.waitForSignal('shipped')
      })
    return withCode(versionTwo(false), async (scenario) => {
      const stranded = await startOrders(scenario, 2)
      await deploy(scenario, patched)
      await startOrders(scenario, 1)
      const counts = await deploy(scenario, deprecated)
      expect(counts).toMatchObject({ notHosted: 2 })
      expect(nextStepFor({ ...counts.patches[0]!, runs: 0 }, counts)).toMatch(/^wait.*no host had their version/)

      await stranded[0]!.terminate()
      expect(await countsOnceChecked(scenario)).toMatchObject({ notHosted: 1 })
      await scenario.hosts[0]!.restart({ modules: [patched, versionTwo(true)] })
      expect(await countsOnceChecked(scenario)).toMatchObject({ notHosted: 0, byOldPatch: { bank: 1 } })
    })
  })

  it('is not advised while a run diverges, because its replay may not have reached the patch', () => {
    const broken = orderOf((ctx) => {
      if (ctx.runId === 'old') throw new Error('a bug')
      return askForPatch(ctx)
    })
    return withCode(before, async (scenario) => {
      await scenario.app.start('order', undefined, { id: 'old' })
      await scenario.cluster.clock.sleep('2s')
      await deploy(scenario, broken)
      await startOrders(scenario, 1)
      const counts = await deploy(scenario, broken)
      expect(counts.patches.map((patch) => nextStepFor(patch, counts))).toEqual([
        expect.stringMatching(/^wait.*diverged/),
      ])
    })
  })

  it.each(['cancelled', 'returned'])('counts a run that has %s and is still cleaning up on the old path', (ending) => {
    const refundOf = (begin: (ctx: WorkflowContext) => boolean) =>
      workflow('order', { shards: 2, cleanupTimeout: '1d' }, async (ctx) => {
        const bank = begin(ctx) ? 'new' : 'old'
        const refund = async () => {
          await ctx.sleep('cooling off', '1h')
          await ctx.step('refund', () => bank)
        }
        if (ending === 'returned') ctx.onSignal('returned', refund)
        try {
          await ctx.waitForSignal('shipped')
        } finally {
          if (ending === 'cancelled') await ctx.nonCancellable(refund)
        }
      })
    return withCode(
      refundOf(() => false),
      async (scenario) => {
        const [run] = await startOrders(scenario, 1)
        if (ending === 'cancelled') await run!.cancel()
        else for (const signal of ['returned', 'shipped']) await run!.signal(signal)
        await scenario.cluster.clock.sleep('2s')
        const counts = await deploy(
          scenario,
          refundOf((ctx) => ctx.patched('bank', ctx.runId)),
        )
        expect(counts).toMatchObject({ running: 1, patches: [{ name: 'bank', call: 'patched', runs: 1 }] })
      },
    )
  })

  it('makes a run on the old path wait if the patch is deprecated too early', () =>
    withCode(before, async (scenario) => {
      const runs = await startOrders(scenario, 1)
      await deploy(scenario, patched)
      expect(await deploy(scenario, deprecated)).toMatchObject({ diverged: 1, patches: [{ call: 'patched', runs: 1 }] })
      expect((await runs[0]!.describe()).steps[0]!.error).toMatch(/old path of the patch 'bank'.*ctx.patched/)
      await deploy(scenario, patched)
      expect(await ship(runs)).toEqual(['old old'])
    }))

  it('is checked by checkReplay, for which only the mark of a true answer binds', () =>
    withCode(patched, async (scenario) => {
      const [run] = await startOrders(scenario, 1)
      const journal = await run!.journal()
      await checkReplay(deprecated, journal)
      await expect(checkReplay(after, journal)).rejects.toThrow(NEEDS_PATCH)
      const turns = journal.turns.map((turn) => ({ ...turn, patches: ['#patch:bank'] }))
      await checkReplay(after, { ...journal, turns })
    }))
})
