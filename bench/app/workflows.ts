// Three node processes, and callers in this process. A run counts from `start` until its caller has the result.
import Printed from 'cli-table3'
import { runCommand, type Scope } from '../../jepsen-like-tests/runner/command.js'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { type App, createApp, type Run } from '../../src/app/index.js'
import type { Holdfast } from '../../src/client/index.js'
import * as flows from '../lib/flows.js'
import { startHost } from '../lib/host-process.js'
import { forEachNumber, type Load, type Measured, measureLoad } from '../lib/load.js'
import { MemoryWatch } from '../lib/memory.js'

const BARS = { runsPerSecond: 2_000, goOnMsP99: 100, memoryGrowth: 1.25, smallTenantMs: 2_000 }
const PROBES = 1_000
const STAGES = 5

await runCommand(
  {
    name: 'bench -- workflows',
    about: 'Runs per second and the latency of a step; a million open runs; a small tenant beside a large one.',
    settings: {
      rounds: { value: 3, min: 0, max: 20, about: 'rounds of the rates' },
      seconds: { value: 3, min: 1, max: 60, about: 'seconds per row and round' },
      open: { value: 1_000_000, min: 0, max: 5_000_000, about: 'runs that wait for an event; a tenth is completed' },
      queued: { value: 100_000, min: 0, max: 400_000, about: 'queued tasks of the large tenant' },
    },
    secondsMax: ({ rounds, seconds, open: count }) => 600 + rounds * 10 * (seconds + 2) + count / 400,
  },
  async ({ rounds, seconds, open: count, queued }, scope) => {
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const { app, pid } = await startHost(db, scope, { name: 'remote', runs: 'flows' })
    const watches = [() => cluster.nodes.map((node) => node.pid), () => [pid]].map((pids) => new MemoryWatch(pids))
    for (const watch of watches) scope.defer('a watch of memory', () => watch.stop())
    return [
      ...(rounds === 0 ? [] : await measureRates(db, app, scope, { rounds, seconds })),
      ...(count < 10
        ? []
        : await measureOpenRuns(app, count, () => watches.map((watch) => Math.round(watch.take() / 1e6)))),
      ...(queued === 0 ? [] : await measureFairness(app, queued)),
    ]
  },
)

/** Prints the line, and returns it if it is a violation. */
function verdict(holds: boolean, line: string): string[] {
  console.log(line)
  return holds ? [] : [line]
}

async function expectResult(run: Run<number> | Promise<Run<number>>, expected: number): Promise<void> {
  const result = await (await run).result()
  if (result !== expected) throw new Error(`a run has the result ${result}, not ${expected}`)
}

async function measureRates(
  db: Holdfast,
  remote: App,
  scope: Scope,
  { rounds, seconds }: { rounds: number; seconds: number },
) {
  const local = await createApp(db, { name: 'local', modules: [flows] })
  scope.defer('the host', () => local.close())
  const chains = (app: App, steps: number) => () => expectResult(app.start(flows.chain, steps), steps)
  let ids = 0
  const loads: Record<string, Load> = {
    'three steps, host in another process': { callers: 512, call: chains(remote, 3) },
    'three steps, ids of the caller': {
      callers: 512,
      call: () => expectResult(local.start(flows.chain, 3, { id: `r-${ids++}` }), 3),
    },
    'ten tasks': { callers: 512, call: () => expectResult(local.start(flows.diamond), 13) },
    'three steps': { callers: 512, call: chains(local, 3) },
    'ten steps, alone': { callers: 1, call: chains(local, 10) },
  }
  const measured = new Map<string, Measured[]>(
    Object.keys(loads)
      .sort()
      .map((name) => [name, []]),
  )
  for (let round = 1; round <= rounds; round++) {
    for (const [name, load] of Object.entries(loads)) measured.get(name)!.push(await measureLoad(load, seconds))
    process.stderr.write(`round ${round} of ${rounds} done\n`)
  }
  const median = (name: string) => measured.get(name)!.sort((a, b) => a.perSecond - b.perSecond)[rounds >> 1]!
  const table = new Printed({
    head: ['512 callers, unless alone', 'runs per second', 'p50 ms', 'p99 ms'],
    style: { compact: true },
  })
  for (const name of measured.keys()) table.push([name, ...Object.values(median(name))])
  console.log(`${table}\na step takes ${(median('ten steps, alone').p50Ms / 10).toFixed(1)} ms`)
  const { perSecond } = median('three steps')
  return verdict(
    perSecond >= BARS.runsPerSecond,
    `${perSecond} runs of three steps per second (bar: ${BARS.runsPerSecond})`,
  )
}

/** `megabytes`: the most that a node and the host have taken since the last call. */
async function measureOpenRuns(app: App, count: number, megabytes: () => number[]): Promise<string[]> {
  const runs: { id: string; input: number }[] = []
  const peaks: number[][] = []
  const timed = async (what: string, calls: number, call: Load['call']) => {
    const startMs = performance.now()
    megabytes()
    await forEachNumber(calls, call)
    const [node, host] = peaks[peaks.push(megabytes()) - 1]!
    console.log(
      `${what}: ${Math.round((1_000 * calls) / (performance.now() - startMs))}/s; largest node ${node} MB, host ${host} MB`,
    )
  }
  for (let stage = 1; stage <= STAGES; stage++) {
    const total = Math.round((count * stage) / STAGES)
    await timed(`${total} open runs`, total - runs.length, async (input) => {
      const { id } = await app.start(flows.waiting, input)
      runs.push({ id, input })
    })
  }
  const growth = Math.max(...peaks.at(-1)!.map((last, at) => last / Math.max(peaks[0]![at]!, peaks[1]![at]!)))
  const completeOne = async () => {
    const at = Math.floor(Math.random() * runs.length)
    const { id, input } = runs[at]!
    runs[at] = runs.at(-1)!
    runs.pop()
    const run = app.getRun(flows.waiting, id)
    await Promise.all([run.signal('go', 1), expectResult(run, input + 1)])
  }
  const completed = Math.floor(count / 10)
  const times: number[] = []
  while (times.length < Math.min(PROBES, completed)) {
    const startMs = performance.now()
    await completeOne()
    times.push(performance.now() - startMs)
  }
  const [p50, p99] = [0.5, 0.99].map((share) =>
    Math.ceil(times.sort((a, b) => a - b)[Math.floor(share * times.length)]!),
  )
  await timed(`${completed} completed`, completed - times.length, completeOne)
  const counts = await app.listRuns({ workflow: flows.waiting }).counts()
  const calls = await app.entity(flows.Calls, 'host').count()
  const lost = new Set(runs.map(({ id }) => id))
  for await (const { id } of app.listRuns({ workflow: flows.waiting, status: 'running' })) lost.delete(id)
  return [
    verdict(
      growth <= BARS.memoryGrowth,
      `from two fifths of the runs to all, memory grew by a factor of ${growth.toFixed(2)} (bar: ${BARS.memoryGrowth})`,
    ),
    verdict(
      p99! <= BARS.goOnMsP99,
      `from an event to the result of a random run: p50 ${p50} ms, p99 ${p99} ms (bar: ${BARS.goOnMsP99})`,
    ),
    verdict(
      counts.running === runs.length && lost.size === 0,
      `${counts.running} are counted as open; a search misses ${lost.size}`,
    ),
    verdict(
      counts.completed === completed && calls === completed,
      `${counts.completed} are counted as completed; their task ran ${calls} times`,
    ),
  ].flat()
}

async function measureFairness(app: App, queued: number): Promise<string[]> {
  const runTen = async () => {
    const startMs = performance.now()
    await forEachNumber(10, async () => (await app.start(flows.queued, undefined, { fairnessKey: 'small' })).result())
    return Math.round(performance.now() - startMs)
  }
  const aloneMs = await runTen()
  // Some are done before the last is started.
  await forEachNumber(Math.ceil(1.02 * queued), () => app.start(flows.queued, undefined, { fairnessKey: 'large' }))
  const { running } = await app.listRuns({ workflow: flows.queued }).counts()
  const besideMs = await runTen()
  const line = `ten tasks of a tenant took ${aloneMs} ms alone, and ${besideMs} ms behind ${running} of another`
  return verdict(besideMs <= BARS.smallTenantMs, `${line} (bar: ${BARS.smallTenantMs})`)
}
