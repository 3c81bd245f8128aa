import { describe, expect, it } from 'vitest'
import { fn, graph, type Occurrence, schedule } from '../../../../src/app/index.js'
import { readTypeProblems } from '../../../../src/app/runtime/diagnostics/problems.js'
import { readEntityTypes } from '../../../../src/app/runtime/storage/inspect/lists.js'
import { errorOf, type Fixture, scenario } from '../entities/fixtures.js'

it('self-managed hosts share a schedule, and miss no occurrence when they crash', () => {
  const times = new Set<number>()
  // The simulator runs an isolated function in this process.
  const tick = fn(
    'tick',
    { shards: 1, isolated: true },
    (_, { scheduledAt }: Occurrence) => void times.add(scheduledAt),
  )
  const often = schedule('often', { cron: '* * * * * *', overlap: 'allow', catchUp: 'all' }, tick)
  return scenario({ modules: [{ tick, often }], hosts: 2 }, async ({ cluster, hosts, app }) => {
    for (const host of hosts) await cluster.clock.sleep(2_000).then(() => host.crash())
    await cluster.clock.sleep(4_000)
    await hosts[0]!.restart()
    await cluster.clock.sleep(2_000)
    await app.schedule(often).pause()
    await cluster.clock.sleep(5_000)
    const count = (Math.max(...times) - Math.min(...times)) / 1_000 + 1
    expect(count).toBeGreaterThan(8)
    expect(await app.listSchedules()).toMatchObject([{ started: count, skipped: 0, failed: 0, running: [] }])
    expect(await app.listRuns({ workflow: tick }).counts()).toMatchObject({ completed: count })
  })
})

describe('a schedule whose run stays open', () => {
  const waits = graph('waits', { shards: 1 }, (w, signal: string) => w.waitForSignal(signal))
  const often = schedule('often', { cron: '*/2 * * * * *', input: 'go' }, waits)
  const modules = [waits, often]

  it('names that run when it skips an occurrence, and cannot be triggered', () =>
    scenario({ modules }, async ({ cluster, hosts: [host], app }) => {
      await cluster.clock.sleep(5_000)
      const { id } = (await app.schedule('often').status()).running[0]!
      expect(host!.logs).toContain(`warn: the schedule often skipped an occurrence: the run waits/${id} is still open`)
      expect(await errorOf(app.schedule('often').trigger())).toMatch(/^ALREADY_RUNNING/)
    }))

  it('cannot be hosted without its workflow', () =>
    scenario({ modules }, async ({ hosts: [host] }) => {
      expect(await errorOf(host!.restart({ schedules: [often] }))).toContain('export or list that too')
    }))

  it('still records the end of that run when it is no longer in the code', () =>
    scenario({ modules }, async ({ cluster, hosts: [host], app }) => {
      const handle = app.schedule('often')
      await cluster.clock.sleep(5_000)
      const { id } = (await handle.status()).running[0]!
      await handle.pause()
      await host!.restart({ workflows: [waits] })
      await app.getRun(waits, id).cancel()
      await cluster.clock.sleep(1_000)
      expect(await handle.status()).toMatchObject({ isPaused: true, failed: 1, lastRun: { id, status: 'cancelled' } })
    }))

  it('can be triggered and deleted when it is no longer in the code, and its run continues', () =>
    scenario({ modules }, async ({ cluster, hosts: [host], app }) => {
      const handle = app.schedule('often')
      await cluster.clock.sleep(5_000)
      const { id } = (await handle.status()).running[0]!
      await handle.pause()
      await host!.restart({ workflows: [waits] })
      await app.getRun(waits, id).cancel()
      await cluster.clock.sleep(1_000)
      const run = app.getRun(waits, (await handle.trigger()).id)
      await handle.delete()
      await run.signal('go', 7)
      expect(await run.result()).toBe(7)
      expect(await errorOf(handle.resume())).toMatch(/^NOT_FOUND/)
    }))
})

describe('a schedule that a self-managed host lacks', () => {
  const ADVICE = '`holdfast schedule delete old --app test`'
  const report = fn('report', { shards: 1 }, () => {})
  const named = (name: string) => schedule(name, { cron: '0 0 1 7 *' }, report)
  const modules = [report, named('old')]

  async function problemsOf({ cluster: { db }, app }: Fixture): Promise<string> {
    const scheduler = (await readEntityTypes(db, ['test'])).find(({ category }) => category === 'scheduler')!
    const problems = await readTypeProblems({ db, nowMs: app.nowMs() }, scheduler)
    return problems.map(({ cause }) => cause).join()
  }

  it.each([
    ['renamed', [report, named('new')], true],
    ['removed', [report], true],
    ['kept', modules, false],
    ['in another part of the app', [fn('other', { shards: 1 }, () => {})], false],
  ])('is reported only if the host has its workflow, and never stopped: %s', (_, next, isReported) =>
    scenario({ modules }, async (fixture) => {
      const host = await fixture.cluster.host({ name: 'test', modules: next })
      await fixture.hosts[0]!.close()
      expect(host.logs.join().includes(ADVICE)).toBe(isReported)
      expect((await problemsOf(fixture)).includes(ADVICE)).toBe(isReported)
      expect(await fixture.app.schedule('old').status()).toMatchObject({ nextAt: expect.any(Number) })
    }),
  )

  it('is not a problem while another host has it', () =>
    scenario({ modules }, async (fixture) => {
      await fixture.cluster.host({ name: 'test', modules: [report] })
      expect(await problemsOf(fixture)).toBe('')
    }))

  it.each(['delete', 'pause'] as const)('is not a problem after a %s', (repair) =>
    scenario({ modules }, async (fixture) => {
      await fixture.cluster.host({ name: 'test', modules: [report] })
      await fixture.hosts[0]!.close()
      await fixture.app.schedule('old')[repair]()
      expect(await problemsOf(fixture)).toBe('')
    }),
  )
})
