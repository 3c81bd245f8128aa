// Three node processes, two host processes, and the callers in this one.
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { eventually, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import type { App } from '../../src/app/index.js'
import { benchmarks, expectedValues } from '../lib/flux.js'
import { startHost } from '../lib/host-process.js'
import { forEachNumber } from '../lib/load.js'

const FIRST_KILL_MS = 200
const VIOLATIONS_SHOWN = 20

await runCommand(
  {
    name: 'bench -- flux',
    about: "Flux's four benchmark graphs at once: calm, then while hosts and leaders are killed. Checks every task.",
    settings: {
      runs: { value: 1_000, min: 1, max: 2_000, about: 'runs of each graph' },
      pause: { value: 3, min: 1, max: 60, about: 'seconds from the return of the killed to the next kills' },
    },
    secondsMax: ({ runs }) => 120 + runs / 2,
  },
  async ({ runs, pause }, scope) => {
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const addHost = () => startHost(db, scope, { name: 'flux', runs: 'flux' })
    const hosts = [await addHost(), await addHost()]
    const { app } = hosts[0]!
    const calm = await measure(app, 'calm', runs)

    let isOver = false
    let kills = 0
    const keepKilling = async () => {
      for (await sleep(FIRST_KILL_MS); !isOver; await sleep(pause * 1_000)) {
        const leader = await cluster.busiestLeader(db)
        if (isOver) return
        kills++
        process.kill(hosts.shift()!.pid, 'SIGKILL')
        await leader.kill('SIGKILL')
        leader.start()
        await eventually('the return of a node', 60_000, async () => (await leader.isReady()) || null)
        hosts.push(await addHost())
      }
    }
    const stop = () => {
      isOver = true
    }
    const [killed] = await Promise.all([measure(app, 'killed', runs, stop).finally(stop), keepKilling()])
    console.log(`kills of a host and the leading node while runs were open: ${kills}`)
    return [...calm, ...killed, ...(kills === 0 ? ['all runs ended before the first kill; raise --runs'] : [])]
  },
)

/** Returns the violations. Reading the graphs is not timed. */
async function measure(app: App, phase: string, count: number, onEnded?: () => void): Promise<string[]> {
  const all = Array.from({ length: count }, (_, input) =>
    benchmarks.map((name) => ({ input, run: app.getRun(name, `${phase}-${input}`), values: expectedValues(name, input) })),
  ).flat()
  const forEach = (call: (each: (typeof all)[number]) => Promise<unknown>) =>
    forEachNumber(all.length, (at) => call(all[at]!))
  const startMs = performance.now()
  await Promise.all(all.map(({ run, input }) => app.start(run.workflow, input, { id: run.id })))
  await forEach(({ run }) => run.result({ timeout: 600_000 }))
  const seconds = (performance.now() - startMs) / 1_000
  onEnded?.()
  const wrong: string[] = []
  await forEach(async ({ run, values }) => {
    const found = (await run.graph()).nodes.map(({ value }) => value)
    if (!isDeepStrictEqual(found, values)) wrong.push(`${run.workflow}/${run.id} has ${found}, not ${values}`)
  })
  const tasks = all.reduce((sum, { values }) => sum + values.length, 0)
  const rates = `${Math.round(all.length / seconds)} runs/s, ${Math.round(tasks / seconds)} tasks/s`
  console.log(
    `${phase}: ${all.length} runs, ${tasks} tasks in ${seconds.toFixed(1)} s: ${rates}; ${wrong.length} wrong`,
  )
  return wrong.slice(0, VIOLATIONS_SHOWN)
}
