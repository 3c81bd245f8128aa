/** A change acts on the run that it has selected, and not on whatever has that id by then. */
import { describe, expect, it, vi } from 'vitest'
import { NonRetryableError, type RunFilter, type RunList, workflow } from '../../../../src/app/index.js'
import { BulkChange } from '../../../../src/app/runtime/caller/bulk-change.js'
import { RunHandle } from '../../../../src/app/runtime/caller/run.js'
import { errorOf, type Fixture, scenario, setAppFormat } from '../entities/fixtures.js'

type Status = 'running' | 'stuck' | 'completed' | 'failed'

const job = workflow<Status>('job', async (ctx, status) => {
  if (status === 'failed') throw new NonRetryableError('no')
  await ctx.step('work', () => {
    if (status === 'stuck') throw new NonRetryableError('no')
  })
  if (status === 'running') await ctx.waitForSignal('never')
})
const labels = { user: 'ann' }
const force = { force: true }

/** Gives the id `reused` to a new run with the same status, and returns its history. */
async function reuseId({ app, cluster }: Fixture, status: Status) {
  const run = app.getRun(job, 'reused')
  if (status === 'running' || status === 'stuck') await run.terminate()
  await app.start(job, status, { id: 'reused', reuseId: 'ifEnded', labels })
  await cluster.clock.sleep('1s')
  return run.history()
}

async function startRuns({ app, cluster }: Fixture, status: Status): Promise<void> {
  for (const id of ['kept', 'reused']) await app.start(job, status, { id, labels })
  await cluster.clock.sleep('1s')
}

/** Each runs `action` once, at a certain point of a bulk change of the run `reused`. */
const MOMENTS: Record<string, (action: () => Promise<unknown>, method: Method) => void> = {
  'after the selection'(action) {
    const { apply } = BulkChange.prototype
    vi.spyOn(BulkChange.prototype, 'apply').mockImplementation(async function (this: BulkChange, id) {
      if (id === 'reused') await action()
      return apply.call(this, id)
    })
  },
  'just before its change'(action, method) {
    const original = RunHandle.prototype[method] as (...args: unknown[]) => Promise<never>
    let isDue = true
    vi.spyOn(RunHandle.prototype, method).mockImplementation(async function (this: RunHandle, ...args: unknown[]) {
      const isNow = isDue && this.id === 'reused'
      if (isNow) isDue = false
      if (isNow) await action()
      return original.apply(this, args)
    })
  },
}

type Method = 'delete' | 'cancel' | 'terminate' | 'retry' | 'retrySteps' | 'restart' | 'complete'

const CHANGES: [Method, Status, (runs: RunList) => Promise<number>][] = [
  ['delete', 'completed', (runs) => runs.delete()],
  ['cancel', 'running', (runs) => runs.cancel()],
  ['terminate', 'running', (runs) => runs.terminate()],
  ['retrySteps', 'stuck', (runs) => runs.retry('work')],
  ['complete', 'stuck', (runs) => runs.complete('work')],
  ['restart', 'running', (runs) => runs.restart('work', force)],
  ['restart', 'completed', (runs) => runs.restart('work', force)],
  ['restart', 'failed', (runs) => runs.restart(undefined, force)],
  ['retry', 'failed', (runs) => runs.retry()],
]

function withRuns(status: Status, body: (fixture: Fixture) => Promise<void>, format = 10): Promise<void> {
  return scenario({ modules: [job] }, async (fixture) => {
    await setAppFormat(fixture.cluster, format)
    await startRuns(fixture, status)
    await body(fixture).finally(() => vi.restoreAllMocks())
  })
}

function list({ app }: Fixture, filter: Omit<RunFilter, 'workflow'>): RunList {
  return app.listRuns({ workflow: job, ...filter })
}

describe.each([
  ['after the selection', 10],
  ['just before its change', 10],
  ['just before its change', 9],
])('if an id is reused %s, in format %i', (moment, format) => {
  it.each(CHANGES)('a bulk %s of %s runs leaves the new run alone', (method, status, change) => {
    const body = async (fixture: Fixture) => {
      let history: unknown
      MOMENTS[moment]!(async () => (history = await reuseId(fixture, status)), method)
      const count = await change(list(fixture, { status }))
      await fixture.cluster.clock.sleep('1s')
      expect(await fixture.app.getRun(job, 'reused').history()).toEqual(history)
      expect(count).toBe(1)
    }
    return withRuns(status, body, format)
  })
})

it('a run that has only changed its status since the selection is still changed', () =>
  withRuns('stuck', async (fixture) => {
    const run = fixture.app.getRun(job, 'reused')
    const repair = () => run.retry().then(() => fixture.cluster.clock.sleep('1s'))
    MOMENTS['after the selection']!(repair, 'terminate')
    expect(await list(fixture, { status: 'stuck' }).terminate()).toBe(2)
  }))

it('a delete of all runs with a label says that a replaced run is still stored', () =>
  withRuns('completed', async (fixture) => {
    MOMENTS['after the selection']!(() => reuseId(fixture, 'completed'), 'delete')
    expect(await errorOf(list(fixture, { labels }).delete())).toMatch(/1 may remain.*reused has been started again/)
    vi.restoreAllMocks()
    expect(await list(fixture, { labels }).delete()).toBe(1)
  }))

it.each<[string, Status, (run: RunHandle) => Promise<unknown>]>([
  ['delete', 'completed', (run) => run.delete()],
  ['cancel', 'running', (run) => run.cancel()],
  ['retry', 'failed', (run) => run.retry()],
  ['restart', 'failed', (run) => run.restart(force)],
])('a handle that expects an earlier run refuses to %s the new one', (_, status, change) =>
  withRuns(status, async (fixture) => {
    const run = fixture.app.getRun(job, 'reused') as RunHandle
    const { startedAt } = await run.describe()
    const history = await reuseId(fixture, status)
    expect(await errorOf(change(run.expecting({ startedAt })))).toMatch(/has been started again|has replaced it/)
    expect(await run.history()).toEqual(history)
  }),
)
