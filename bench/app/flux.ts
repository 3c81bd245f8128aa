// Runs the benchmark workflows of Flipkart's Flux on three node processes and two host processes, and checks the result
// of every task.
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import type { App } from '../../src/app/index.js'
import { benchmarks, expectedValues } from '../lib/apps/flux.js'
import { startHost } from '../lib/host-process.js'
import { findBusiestLeader } from '../lib/leader.js'
import { forEachConcurrently } from '../lib/load.js'

const FIRST_KILL_MS = 200
const VIOLATIONS_SHOWN = 20

await runCommand(
  {
    name: 'bench -- flux',
    about: "Runs Flux's four benchmark workflows, first without faults and then while hosts and leaders are killed.",
    settings: {
      runs: { value: 1_000, min: 1, max: 2_000, about: 'runs of each workflow' },
      'kill-interval': { value: 3, min: 1, max: 60, about: 'seconds between a recovery and the next kill' },
    },
    secondsMax: ({ runs }) => 120 + runs / 2,
  },
  async ({ runs, 'kill-interval': killInterval }, scope) => {
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const addHost = () => startHost(db, scope, { name: 'flux', module: 'flux' })
    const hosts = [await addHost(), await addHost()]
    const { app } = hosts[0]!
    const healthyViolations = await measure(app, 'healthy', runs)

    let isFinished = false
    let kills = 0
    const keepKilling = async () => {
      await sleep(FIRST_KILL_MS)
      while (!isFinished) {
        const leader = await findBusiestLeader(cluster, db)
        if (isFinished) return
        kills++
        process.kill(hosts.shift()!.pid, 'SIGKILL')
        await leader.kill('SIGKILL')
        leader.start()
        await waitUntil('the killed node is ready again', 60_000, async () => (await leader.isReady()) || null)
        hosts.push(await addHost())
        await sleep(killInterval * 1_000)
      }
    }
    const stop = () => {
      isFinished = true
    }
    const [faultyViolations] = await Promise.all([measure(app, 'faulty', runs, stop).finally(stop), keepKilling()])
    console.log(`killed a host and a leader ${kills} times while runs were in progress`)
    if (kills === 0) console.log('all runs finished before the first kill; raise --runs to measure with faults')
    return [...healthyViolations, ...faultyViolations]
  },
)

/**
 * Times `count` runs of each workflow and calls `onFinished`. Then checks their task results and returns the
 * violations.
 */
async function measure(app: App, phase: string, count: number, onFinished?: () => void): Promise<string[]> {
  const cases = Array.from({ length: count }, (_, input) =>
    benchmarks.map((name) => ({
      input,
      run: app.getRun(name, `${phase}-${input}`),
      values: expectedValues(name, input),
    })),
  ).flat()
  const forEach = (call: (each: (typeof cases)[number]) => Promise<unknown>) =>
    forEachConcurrently(cases.length, (index) => call(cases[index]!))
  const startMs = performance.now()
  await Promise.all(cases.map(({ run, input }) => app.start(run.workflow, input, { id: run.id })))
  await forEach(({ run }) => run.result({ timeout: 600_000 }))
  const seconds = (performance.now() - startMs) / 1_000
  onFinished?.()
  const violations: string[] = []
  await forEach(async ({ run, values }) => {
    const actual = (await run.describe()).steps.map(({ value }) => value)
    if (!isDeepStrictEqual(actual, values))
      violations.push(`${run.workflow}/${run.id}: expected task results ${values}, got ${actual}`)
  })
  const tasks = cases.reduce((sum, { values }) => sum + values.length, 0)
  const rates = `${Math.round(cases.length / seconds)} runs/s, ${Math.round(tasks / seconds)} tasks/s`
  console.log(
    `${phase}: ${cases.length} runs, ${tasks} tasks in ${seconds.toFixed(1)} s: ${rates}; ${violations.length} wrong`,
  )
  return violations.slice(0, VIOLATIONS_SHOWN)
}
