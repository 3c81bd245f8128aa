/** A task that has only been queued has had no effect, whatever has happened to its owner meanwhile. */
import { describe, expect, it, vi } from 'vitest'
import { NonRetryableError, task, workflow } from '../../../../../src/app/index.js'
import { DispatchedTasks } from '../../../../../src/app/runtime/drivers/runs/dispatched-tasks.js'
import type { TaskAttempt } from '../../../../../src/app/runtime/drivers/runs/task-attempt.js'
import { TaskJob } from '../../../../../src/app/runtime/worker/task-job.js'
import { pauseApp, resumeApp } from '../../../../../src/platform/deploy/pause.js'
import type { SimulatedHost } from '../../../../../src/testing/index.js'
import type { SimHost } from '../../../../../src/testing/simulator/hosts/host.js'
import { setAppFormat, upTo } from '../../entities/fixtures.js'
import { PRODUCTION, type Scenario, Wallet, withHost } from '../fixtures.js'

const ORDERS = 12

/** The worker has one slot, in which the first charge hangs until it is cancelled. */
class Shop {
  readonly begun: number[] = []
  readonly charge = task('charge', { concurrencyPerHost: 1, timeout: '1h' }, async ({ signal }, order: number) => {
    this.begun.push(order)
    if (this.begun.length > 1) throw new NonRetryableError('declined')
    await new Promise((resolve) => signal.addEventListener('abort', resolve))
  })
  readonly order = workflow('order', { shards: 2, onFailure: 'fail' }, async (ctx, order: number) => {
    await ctx.run(this.charge, order).compensate((undo) => undo.call(Wallet, 'w').add(1))
  })
  readonly modules = [this.order, Wallet]
  scenario!: Scenario
  owner!: SimulatedHost

  run(body: () => Promise<void>, { format = 10, limits = {} } = {}): Promise<void> {
    const start = async (scenario: Scenario) => {
      this.scenario = scenario
      this.owner = scenario.hosts[0]!
      await setAppFormat(scenario.cluster, format)
      for (const order of upTo(ORDERS)) await scenario.app.start(this.order, order, { id: `${order}` })
      await body()
    }
    return withHost(this.modules, start, { ...PRODUCTION, limits })
  }

  async addWorker(): Promise<void> {
    await this.scenario.addHost([this.charge])
    await this.settle()
  }

  async replaceOwner(): Promise<void> {
    const old = this.owner
    this.owner = await this.scenario.addHost(this.modules)
    await old.close()
    await this.settle()
  }

  settle(): Promise<void> {
    return this.scenario.cluster.clock.sleep('5s')
  }

  async cancelAll(): Promise<void> {
    await this.scenario.app.listRuns({ workflow: this.order }).cancel()
  }

  /** A run is stuck if it does not know whether to undo its charge. */
  async stuckOrders(): Promise<number[]> {
    await this.scenario.cluster.clock.sleep('30s')
    const stuck = await Array.fromAsync(this.scenario.app.listRuns({ workflow: this.order, status: 'stuck' }))
    return stuck.map(({ id }) => Number(id))
  }
}

async function whilePaused({ app, cluster }: Scenario, action: () => Promise<unknown>): Promise<void> {
  const { db, process } = app as SimHost
  const context = { db, clock: process.clock, app: 'test', pollMs: 500 }
  await pauseApp(context)
  await action()
  await resumeApp(context)
  await cluster.clock.sleep('5s')
}

const MOVES: [string, (shop: Shop) => Promise<unknown>][] = [
  ['a takeover', (shop) => shop.replaceOwner()],
  ['two takeovers', (shop) => shop.replaceOwner().then(() => shop.replaceOwner())],
  ['a further host', (shop) => shop.scenario.addHost(shop.modules).then(() => shop.settle())],
  ['a time without hosts', (shop) => shop.owner.close().then(() => shop.owner.restart())],
  ['a pause', (shop) => whilePaused(shop.scenario, () => shop.settle())],
  ['a takeover during a pause', (shop) => whilePaused(shop.scenario, () => shop.replaceOwner())],
]

describe.each([
  ['in memory', {}],
  ['in the store', { limits: { pendingTasksMax: 1, activationsMax: 2, idleMs: 1_000 } }],
  ['since 0.8.0', { format: 9 }],
])('of the tasks that are queued %s', (_, options) => {
  it.each(MOVES)('only the one that has begun has an unknown outcome after %s', (_, move) => {
    const shop = new Shop()
    return shop.run(async () => {
      await shop.addWorker()
      await move(shop)
      await shop.cancelAll()
      expect(await shop.stuckOrders()).toEqual([shop.begun[0]])
    }, options)
  })
})

it('a task that fails for certain needs no undoing, although it has had to wait for a worker', () => {
  const shop = new Shop()
  return shop.run(async () => {
    shop.begun.push(0)
    expect(await shop.stuckOrders()).toHaveLength(ORDERS)
    await shop.addWorker()
    expect(await shop.stuckOrders()).toEqual([])
  })
})

it('a handover does not speak for a later owner that has crashed', () => {
  const shop = new Shop()
  return shop.run(async () => {
    await shop.replaceOwner()
    await shop.addWorker()
    shop.owner.crash()
    await shop.owner.restart()
    await shop.cancelAll()
    expect(await shop.stuckOrders()).toHaveLength(ORDERS)
  })
})

describe('a handover', () => {
  const stepOf = (updatedAt: number) => ({ number: 1, jobNumber: 1, updatedAt }) as never
  const tasksAfter = (takeover: Parameters<DispatchedTasks['start']>[0]) => {
    const tasks = new DispatchedTasks()
    tasks.start(takeover)
    return tasks
  }
  const neverRestored = { lastCommitAt: 0, restoredAtMs: Number.NEGATIVE_INFINITY }

  it('covers the dispatched tasks that do not fit into its list', () => {
    const attempts = upTo(10_000).map(
      (n) => ({ id: `${n}`, jobId: { node: 1, jobNumber: 1 }, readyAt: n, mayHaveStarted: true }) as TaskAttempt,
    )
    const handover = tasksAfter({ handover: undefined, ...neverRestored }).toHandover('claim', attempts)
    const tasks = tasksAfter({ handover, ...neverRestored })
    expect(handover.tasks.length).toBeLessThan(5_000)
    expect(attempts.filter(({ id, readyAt }) => !tasks.includes(id, stepOf(readyAt)))).toEqual([])
    expect(tasks.includes('queued', stepOf(9_000))).toBe(false)
  })

  it('is not believed if it comes from a backup', () => {
    const tasks = tasksAfter({
      handover: { claimId: 'claim', upToMs: 0, tasks: [] },
      lastCommitAt: 10,
      restoredAtMs: 20,
    })
    expect(tasks.includes('queued', stepOf(5))).toBe(true)
  })
})

describe.each(['a task', 'an inline step'])('%s that still waits on its worker when the app is paused', (kind) => {
  function withHeldStep(duringPause: 'cancel' | 'nothing', expected: { calls: number; status: string }, format = 10) {
    let calls = 0
    const send = task('send', () => void calls++)
    const mail = workflow('mail', { shards: 1 }, async (ctx) => {
      const step = kind === 'a task' ? ctx.run(send) : ctx.step('send', () => void calls++)
      await step.compensate((undo) => undo.call(Wallet, 'w').add(1))
    })
    return withHost([mail, send, Wallet], async (scenario) => {
      const { app, cluster } = scenario
      await setAppFormat(cluster, format)
      // This stands for a scheduler that is busy with visitors.
      const { run: runJob } = TaskJob.prototype
      vi.spyOn(TaskJob.prototype, 'run').mockImplementationOnce(async function (this: TaskJob) {
        await cluster.clock.sleep('20s')
        return runJob.call(this)
      })
      const run = await app.start(mail)
      await cluster.clock.sleep('1s')
      await whilePaused(scenario, async () => {
        await cluster.clock.sleep('30s')
        expect(calls).toBe(0)
        if (duringPause === 'cancel') await run.cancel().then(() => cluster.clock.sleep('1s'))
      })
      expect({ calls, status: (await run.describe()).status }).toEqual(expected)
    })
  }

  it.each([10, 9])('runs only once the app is resumed, in format %i', (format) =>
    withHeldStep('nothing', { calls: 1, status: 'completed' }, format),
  )

  it('needs no undoing if it is cancelled', () => withHeldStep('cancel', { calls: 0, status: 'cancelled' }))
})
