import { describe, expect, it } from 'vitest'
import { defineBenchmark, expectedValues } from '../../../../../bench/lib/apps/flux.js'
import type { App, Run, TaskStatus, Workflow } from '../../../../../src/app/index.js'
import { type SimulatedCluster, simulate } from '../../../../../src/testing/index.js'
import { errorOf, upTo } from '../../entities/fixtures.js'
import * as graphs from './graphs.js'
import { finalNodes, withAndWithoutCrashes } from './harness.js'

const start = (app: App, id = 'x') => app.start('flow', id, { id })
const valuesOf = async (run: Run) => Object.fromEntries((await finalNodes(run)).map(({ name, value }) => [name, value]))

/** The names of the tasks of a completed run, by status or execution. */
async function tasksBy(field: 'status' | 'execution', run: Run) {
  const names: Record<string, string> = {}
  for (const node of await finalNodes(run)) {
    if (node.type === 'task') names[node[field]] = `${names[node[field]] ?? ''} ${node.name}`.trim()
  }
  return names
}

async function until(cluster: SimulatedCluster, run: Run, name: string, status: TaskStatus) {
  while ((await run.describe()).steps.find((step) => step.name === name)!.status !== status)
    await cluster.clock.sleep(100)
}

describe("Flux's example workflows, with and without host and leader crashes", () => {
  it('SimpleWorkflow: the input and two results reach the last task', () =>
    withAndWithoutCrashes(graphs.simple, async ({ app }) => {
      const run = await start(app)
      expect(await valuesOf(run)).toEqual({ text: 'text(x)', number: 2, both: 'both(text(x),2)' })
      return [run]
    }))

  it('CancelPathWorkflow: a join runs unless all its inputs are skipped', () =>
    withAndWithoutCrashes(graphs.cancelPath, async ({ app }) => {
      const run = await start(app)
      expect(await tasksBy('status', run)).toEqual({
        completed: 'task1 task3 task4 task10',
        skipped: 'task2 task5 task6 task7 task8 task9',
      })
      expect((await valuesOf(run)).task10).toBe('task10(task4(-,task3(task1())),-)')
      return [run]
    }))

  it('TestReplayEventTriggerWorkflow: a restart raises the execution number of all downstream tasks', () =>
    withAndWithoutCrashes(graphs.replayTrigger, async ({ app }) => {
      const run = await start(app)
      const first = { t1: 1, t2: 2, t3: 3, t4: 4, t5: 5, t6: 6, t8: 8, t9: 9 }
      expect(await valuesOf(run)).toEqual(first)
      await run.restart('RE1', { value: 42 })
      expect(await tasksBy('execution', run)).toEqual({ 0: 't1 t2 t8', 1: 't5 t3 t4 t6 t7 t9 t10' })
      await run.restart('RE2', { value: 50 })
      expect(await tasksBy('execution', run)).toEqual({ 0: 't1 t2 t8', 1: 't5 t3 t4 t6 t7', 2: 't9 t10' })
      // With the input these are the 11 events of Flux.
      expect(await valuesOf(run)).toEqual({ ...first, RE1: 42, t5: 42, RE2: 50, t9: 50 })
      return [run]
    }))

  it('ReplayEventWorkflow: two restarts meet in the last task', () =>
    withAndWithoutCrashes(graphs.replay, async ({ app }) => {
      const run = await start(app)
      await run.result()
      await run.restart('RE1', { value: 'a' })
      expect(await tasksBy('execution', run)).toEqual({ 0: 'task1 task6', 1: 'task2 task3 task4 task5 task7' })
      await run.restart('RE2', { value: 'b' })
      expect(await tasksBy('execution', run)).toEqual({ 0: 'task1', 1: 'task2 task3 task4 task5', 2: 'task6 task7' })
      expect((await valuesOf(run)).task7).toBe(
        'task7(task4(task2(a,task1(x)),task3(task2(a,task1(x)))),task6(b,task1(x)))',
      )
      return [run]
    }))

  it('ReplayEventWorkflow2: the result of a task that a restart overtook is discarded', () =>
    withAndWithoutCrashes(graphs.slowReplay, async ({ app, cluster, isFaultFree }) => {
      const run = await start(app)
      await until(cluster, run, 't3', 'running')
      await run.restart('RE1', { value: 42 })
      await until(cluster, run, 't10', 'stuck')
      await run.restart('RE2', { value: 50 })
      expect(await valuesOf(run)).toMatchObject({ t3: 44, t6: 42, t9: 50 })
      const log = (await run.history()).filter(({ step }) => step === 't3')
      expect(log.filter(({ type }) => type === 'completed')).toMatchObject([{ execution: 1, value: 44 }])
      // With crashes, the late result may be lost with its host.
      if (isFaultFree)
        expect(log.filter(({ type }) => type === 'discarded')).toMatchObject([{ execution: 0, value: 12 }])
      return [run]
    }))

  it.each([
    ['the restart input RE1 belongs to task2 and task3', graphs.sharedReplay],
    ['task2 has the restart inputs RE1 and RE2', graphs.doubleReplay],
  ])('rejects a graph in which %s', async (problem, define) => {
    const cluster = simulate({ seed: 1, nodes: 3 })
    await cluster.run(async () => {
      const modules = define(() => undefined)
      const host = await cluster.host({ name: 'flux', modules })
      const app = await cluster.app({ name: 'flux' })
      expect(await errorOf(app.start(modules[0] as Workflow<string>, 'x', { id: 'x' }))).toContain(
        `INVALID_ARGUMENT: ${problem}`,
      )
      // When a run is started by workflow name, the host builds the graph.
      const faultFree = await errorOf(start(app))
      cluster.crash('leader')
      const [killed] = await Promise.all([errorOf(start(app)), host.restart()])
      for (const error of [faultFree, killed]) expect(error).toMatch(new RegExp(`^COMMAND_FAILED: .*${problem}`))
      expect(await errorOf(app.getRun('flow', 'x').describe())).toMatch(/^NOT_FOUND/)
    })
    await cluster.verify()
  })

  it('EventUpdateWorkflow: override repairs two tasks that timed out, but is rejected while one is running', () =>
    withAndWithoutCrashes(graphs.eventUpdate, async ({ app, cluster }) => {
      const run = await start(app)
      await until(cluster, run, 'task1', 'completed')
      // Override twice. If a crash delays the first call until both tasks have timed out, it restarts them, and the
      // second call is rejected.
      const errors = await Promise.all(upTo(2).map(() => errorOf(run.override('task1', 'bad'))))
      expect(errors.join()).toMatch(/INVALID_STATE: .*task[24] is running/)
      for (const name of ['task2', 'task4']) await until(cluster, run, name, 'stuck')
      expect(await errorOf(run.result())).toMatch(/^STUCK/)
      await run.override('task1', 'good')
      expect((await valuesOf(run)).task6).toBe('task6(task3(task2(good)),task5(task4(good)))')
      return [run]
    }))

  it('ManualSellerVerificationFlow: waits for a verdict', () =>
    withAndWithoutCrashes(graphs.seller, async ({ app, cluster }) => {
      const runs = [await start(app, 'ann'), await start(app, 'bob')]
      for (const run of runs) {
        await until(cluster, run, 'askSupport', 'completed')
        expect((await run.describe()).steps.slice(2).map(({ status }) => status)).toEqual([
          'pending',
          'pending',
          'pending',
        ])
        await run.signal('verdict', run.id === 'ann')
      }
      expect(await Promise.all(runs.map(valuesOf))).toMatchObject([{ confirm: 'welcome' }, { confirm: 'no mail' }])
      return runs
    }))

  it('UserVerificationWorkflow: decides in a task', () =>
    withAndWithoutCrashes(graphs.user, async ({ app }) => {
      const runs = [await start(app, 'ann'), await start(app, 'bob')]
      expect(await Promise.all(runs.map(valuesOf))).toMatchObject([{ decide: 'welcome' }, { decide: 'to support' }])
      return runs
    }))

  it('EmailMarketingWorkflow: runs one task per address concurrently', () =>
    withAndWithoutCrashes(graphs.marketing, async ({ app }) => {
      const addresses = upTo(10).map((n) => `${n}@example.com`)
      const run = await app.start('flow', addresses, { id: 'x' })
      expect(Object.values(await valuesOf(run))).toEqual(addresses.map((address) => `sent to ${address}`))
      expect(Object.values((await run.history())[0]!.changes)).toEqual(addresses.map(() => 'running'))
      return [run]
    }))

  it.each([
    ['WorkFlowA', 20],
    ['WorkFlowAExtended', 22],
    ['WorkflowLatentSimulation', 20],
    ['PaymentGatewayWF', 25],
  ] as const)('%s: %i tasks, each counted once', (name, tasks) =>
    withAndWithoutCrashes(
      (work) => defineBenchmark(name, work, { slowOneIn: 13, shards: 2 }),
      async ({ app }) => {
        const runs = await Promise.all(upTo(8).map((n) => app.start(name, n, { id: `${n}` })))
        for (const run of runs) expect(Object.values(await valuesOf(run))).toEqual(expectedValues(name, Number(run.id)))
        const log = (await Promise.all(runs.map((run) => run.history()))).flat()
        expect(log.filter(({ type }) => type === 'completed')).toHaveLength(tasks * runs.length)
        expect(log.some(({ type }) => type === 'failed')).toBe(name === 'WorkflowLatentSimulation')
        return runs
      },
    ),
  )
})
