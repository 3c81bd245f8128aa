// Priorities hold although a host reads a backlog from the store a few runs at a time.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { graph, type RunOptions, task, workflow } from '../../../../src/app/index.js'
import { Shard } from '../../../../src/app/runtime/owner/shard.js'
import { upTo } from '../entities/fixtures.js'
import { ownerOf, PRODUCTION, type Scenario, withHost, workerOf } from '../workflows/fixtures.js'

const NAMES = { 1: 'urgent', 5: 'bulk' }

type Priority = keyof typeof NAMES

async function startMany({ app }: Scenario, count: number, priority: Priority): Promise<void> {
  const remaining = upTo(count).values()
  const startRemaining = async () => {
    for (const n of remaining) await app.start('job', priority, { priority, id: `${NAMES[priority]}-${n}` })
  }
  await Promise.all(upTo(50).map(startRemaining))
}

async function untilLength({ app, cluster }: Scenario, list: readonly unknown[], length: number): Promise<void> {
  const untilMs = app.nowMs() + 60_000
  while (list.length < length && app.nowMs() < untilMs) await cluster.clock.sleep(100)
  expect(list).toHaveLength(length)
}

/** Counts the tasks of priority 5 that began before the last one of priority 1. */
function countOvertakers(begun: readonly Priority[]): number {
  return begun.slice(0, begun.lastIndexOf(1)).filter((priority) => priority === 5).length
}

/** The workflow `job`, split into the part that owns its runs and the part that executes them. */
type Shape = (work: (priority: Priority) => void) => { owner: object; worker: object }

const ofTasks: Shape = (work) => {
  const worker = task('work', (_, priority: Priority) => work(priority))
  return { owner: graph('job', (w, priority: Priority) => w.run(worker, priority)), worker }
}

const ofFunctions: Shape = (work) => {
  const job = workflow('job', async (_, priority: Priority) => work(priority))
  return { owner: ownerOf(job), worker: workerOf(job) }
}

interface Backlogs {
  readonly shape: Shape
  /** The number of runs of each priority. */
  readonly runs: number
  readonly pendingTasksMax: number
  readonly isTakenOver: boolean
}

function expectNoOvertakers({ shape, runs, pendingTasksMax, isTakenOver }: Backlogs): Promise<void> {
  const begun: Priority[] = []
  const { owner, worker } = shape((priority) => void begun.push(priority))
  const run = async (scenario: Scenario) => {
    await startMany(scenario, runs, 5)
    await startMany(scenario, runs, 1)
    await scenario.cluster.clock.sleep('5s')
    if (isTakenOver) await scenario.hosts[0]!.restart({ modules: [owner, worker] })
    else await scenario.addHost([worker])
    await untilLength(scenario, begun, 2 * runs)
    expect(countOvertakers(begun)).toBe(0)
  }
  return withHost([owner], run, { ...PRODUCTION, limits: { pendingTasksMax } })
}

describe('priority 5 does not overtake', () => {
  it('the urgent tasks that a new owner finds', () =>
    expectNoOvertakers({ shape: ofTasks, runs: 600, pendingTasksMax: 4_800, isTakenOver: true }))

  it('the urgent functions that a new owner finds', () =>
    expectNoOvertakers({ shape: ofFunctions, runs: 150, pendingTasksMax: 320, isTakenOver: true }))

  it('the urgent tasks that their first owner has forgotten', () =>
    expectNoOvertakers({ shape: ofTasks, runs: 150, pendingTasksMax: 32, isTakenOver: false }))
})

it('after a takeover, the slots that the urgent tasks leave free are filled at once', () => {
  const begun: Priority[] = []
  const work = task('work', { concurrencyPerHost: 20, timeout: '1h' }, (_, priority: Priority) => {
    begun.push(priority)
    return new Promise<never>(() => {})
  })
  const job = graph('job', { shards: 2 }, (w, priority: Priority) => w.run(work, priority))
  const run = async (scenario: Scenario) => {
    await startMany(scenario, 30, 5)
    await startMany(scenario, 10, 1)
    await scenario.hosts[0]!.restart({ modules: [job, work] })
    while (begun.length === 0) await scenario.cluster.clock.sleep(10)
    await scenario.cluster.clock.sleep(100)
    expect(begun).toEqual([...upTo(10).map(() => 1), ...upTo(10).map(() => 5)])
  }
  return withHost([job], run, PRODUCTION)
})

it('tasks wait only a second for an urgent backlog that cannot be read', () => {
  const begun: Priority[] = []
  const { owner, worker } = ofTasks((priority) => void begun.push(priority))
  const run = async (scenario: Scenario) => {
    await startMany(scenario, 20, 5)
    await startMany(scenario, 20, 1)
    await scenario.cluster.clock.sleep('5s')
    const { load } = Shard.prototype
    const spy = vi.spyOn(Shard.prototype, 'load').mockImplementation(function (this: Shard, id) {
      return id.startsWith('urgent') ? new Promise(() => {}) : load.call(this, id)
    })
    onTestFinished(() => spy.mockRestore())
    await scenario.hosts[0]!.restart({ modules: [owner, worker] })
    await scenario.cluster.clock.sleep('3s')
    expect(begun).toEqual(upTo(20).map(() => 5))
  }
  return withHost([owner], run, PRODUCTION)
})

describe.each([
  ['in memory', 4_800],
  ['in the store', 16],
])('a run that falls due, while runs that have not begun wait %s,', (_, pendingTasksMax) => {
  const LATER_RUNS = 60

  /** Returns how many of the later runs were still to begin when the run fell due, and when it went on. */
  async function countUnbegun(options: { due?: RunOptions; later?: RunOptions }) {
    const unbegun = { now: LATER_RUNS, whenDue: 0, whenWoken: 0 }
    let sleep: (ms: number) => Promise<void>
    const remind = workflow('remind', { shards: 1, concurrencyPerHost: 1 }, async (ctx, dueMs: number | null) => {
      if (dueMs !== null) await ctx.sleep('wait', new Date(dueMs))
      await ctx.step('send', async () => {
        if (dueMs === null) unbegun.now--
        else unbegun.whenWoken = unbegun.now
        await sleep(500)
      })
    })
    const run = async ({ app, cluster }: Scenario) => {
      sleep = (ms) => new Promise((resolve) => cluster.clock.setTimer(ms, resolve))
      const dueMs = app.nowMs() + 10_000
      const due = await app.start(remind, dueMs, options.due)
      await cluster.clock.sleep('1s')
      for (const _ of upTo(LATER_RUNS)) await app.start(remind, null, options.later)
      await cluster.clock.sleep(dueMs - app.nowMs())
      unbegun.whenDue = unbegun.now
      await due.result({ timeout: '1m' })
    }
    await withHost([remind], run, { ...PRODUCTION, limits: { pendingTasksMax } })
    expect(unbegun.whenDue).toBeGreaterThan(LATER_RUNS / 2)
    return unbegun
  }

  it('goes behind them', async () => {
    expect(await countUnbegun({})).toMatchObject({ whenWoken: 0 })
  })

  it.each<[string, Parameters<typeof countUnbegun>[0]]>([
    ['it has a more urgent priority', { due: { priority: 2 } }],
    ['they have a less urgent priority', { later: { priority: 4 } }],
    ['they have another fairness key', { later: { fairnessKey: 'import' } }],
  ])('waits for at most two of them if %s', async (_, options) => {
    const { whenDue, whenWoken } = await countUnbegun(options)
    expect(whenDue - whenWoken).toBeLessThanOrEqual(2)
  })
})
