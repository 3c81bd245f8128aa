// Measures workflows on three node processes. A run's latency lasts from `start` until the caller has its result.

import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'
import { type App, createApp, type Run } from '../../src/app/index.js'
import type { Holdfast } from '../../src/client/index.js'
import * as workflows from '../lib/apps/workflows.js'
import { findBuild } from '../lib/find-build.js'
import { startHost } from '../lib/host-process.js'
import { forEachConcurrently, type Load, measureLoad, WARM_UP_CALLS, type WarmMeasurement } from '../lib/load.js'
import { MemorySampler } from '../lib/process-stats.js'
import { medianBy, printTable, sendResults } from '../lib/report.js'
import type { RoundOptions } from '../lib/rounds.js'
import { compareBuilds, compareDeletions, compareFunctions } from '../lib/workflows/comparison.js'
import { measureDeployCheck } from '../lib/workflows/deploy-check.js'

const LATENCY_SAMPLES = 1_000
const PHASES = 5
const PARTS = ['functions', 'baseline', 'hosts', 'deletion', 'graphs', 'map', 'waiting', 'deploy', 'fairness']

await runCommand(
  {
    name: 'bench -- workflows',
    about:
      'Compares workflow functions with graphs and DBOS. Then measures the deletion of runs, the throughput of graphs, a large\n' +
      'map, the cost of many waiting runs and of replaying them for a deploy, and fairness between tenants.\n' +
      'DBOS needs PostgreSQL, and is installed into .holdfast/peers.',
    settings: {
      only: { value: '', about: `run just one part: ${PARTS.join(', ')}` },
      rounds: { value: 3, min: 0, max: 20, about: 'number of rounds; 0 skips the throughput measurements' },
      seconds: { value: 3, min: 1, max: 60, about: 'duration of each measurement' },
      'warm-up': { value: WARM_UP_CALLS.runs, min: 100, max: 100_000, about: 'runs of each kind before the rounds' },
      deleted: { value: 5_000, min: 0, max: 100_000, about: 'warm runs whose deletion is measured; 0 skips this' },
      steps: { value: 10_000, min: 0, max: 10_000, about: 'steps of the long function; 0 skips this' },
      connections: { value: 20, min: 0, max: 128, about: "size of DBOS's connection pool; 0 skips DBOS" },
      baseline: { value: '', about: 'an older build to compare with: a commit or a built checkout' },
      items: { value: 10_000, min: 0, max: 10_000, about: 'items of the map; 0 skips this' },
      waiting: { value: 1_000_000, min: 0, max: 5_000_000, about: 'runs that wait for a signal; 0 skips this' },
      open: { value: 100_000, min: 0, max: 1_000_000, about: 'open runs that a deploy replays; 0 skips this' },
      queued: { value: 100_000, min: 0, max: 400_000, about: 'tasks queued by the large tenant; 0 skips this' },
    },
    secondsMax: ({ rounds, seconds, waiting, open }) => 2_400 + rounds * 35 * (seconds + 2) + waiting / 400 + open / 50,
  },
  async (
    {
      only,
      rounds,
      seconds,
      'warm-up': warmUpCalls,
      deleted,
      steps,
      connections,
      baseline,
      items,
      waiting,
      open,
      queued,
    },
    scope,
  ) => {
    if (only && !PARTS.includes(only)) throw new UsageError(`--only: expected one of ${PARTS.join(', ')}, got ${only}`)
    const isSelected = (part: string, size: number) => size > 0 && (only || part) === part
    const needsBaseline = only === 'baseline' || only === 'hosts'
    if (needsBaseline && !baseline) throw new UsageError(`--only ${only}: name the older build with --baseline`)
    const options = { warmUpCalls, rounds, seconds }
    if (isSelected('functions', rounds))
      await withSystems(scope, async (systems) => {
        await sendResults(await compareFunctions({ ...options, steps, connections }, systems))
      })
    const older = baseline === '' ? null : await findBuild(baseline, scope)
    // ProcessCluster would set this only for the current build.
    if (older !== null) process.env.HOLDFAST_CACHE_SIZE ??= '128MiB'
    if (isSelected('baseline', rounds) && older !== null)
      await withSystems(scope, (systems) => compareBuilds(older, { ...options, hosts: 1 }, systems))
    if (isSelected('hosts', rounds) && older !== null)
      await withSystems(scope, (systems) => compareBuilds(older, { ...options, hosts: 2 }, systems))
    if (isSelected('deletion', deleted))
      await withSystems(scope, (systems) => compareDeletions(older, { warmUpCalls, runs: deleted }, systems))
    if (['functions', 'baseline', 'hosts', 'deletion'].includes(only)) return null

    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const { app, pid } = await startHost(db, scope, { name: 'remote', module: 'workflows' })
    const memory = {
      nodes: new MemorySampler(() => cluster.nodes.map((node) => node.pid)),
      host: new MemorySampler(() => [pid]),
    }
    for (const sampler of Object.values(memory)) scope.defer('a memory sampler', () => sampler.stop())
    if (isSelected('graphs', rounds)) await measureThroughput(db, app, scope, options)
    if (isSelected('map', items)) await measureMap(app, items, memory.host)
    const violations = isSelected('waiting', waiting) ? await measureWaitingRuns(app, waiting, memory) : []
    const nodePids = cluster.nodes.map((node) => node.pid)
    if (isSelected('deploy', open)) violations.push(...(await measureDeployCheck(db, scope, { count: open, nodePids })))
    if (isSelected('fairness', queued)) await measureFairness(app, queued)
    return violations
  },
)

/** Stops the processes of a comparison afterwards, so that they do not disturb the next part. */
async function withSystems(scope: Scope, compare: (systems: Scope) => Promise<void>): Promise<void> {
  const systems = new Scope()
  scope.defer('the compared systems', () => systems.close())
  await compare(systems)
  await systems.close()
}

async function expectResult(run: Run<number> | Promise<Run<number>>, expected: number): Promise<void> {
  const result = await (await run).result()
  if (result !== expected) throw new Error(`expected the run to return ${expected}, got ${result}`)
}

async function measureThroughput(
  db: Holdfast,
  remote: App,
  scope: Scope,
  { warmUpCalls, rounds, seconds }: Omit<RoundOptions, 'concurrency'>,
) {
  const local = await createApp(db, { name: 'local', modules: [workflows], timeout: 60_000 })
  scope.defer('the host', () => local.close())
  const chains = (app: App, steps: number) => () => expectResult(app.start(workflows.chain, steps), steps)
  const loads: Record<string, Load> = {
    'three steps, remote host': { concurrency: 512, call: chains(remote, 3) },
    'three steps, caller-chosen ids': {
      concurrency: 512,
      call: () => expectResult(local.start(workflows.chain, 3, { id: crypto.randomUUID() }), 3),
    },
    'ten tasks': { concurrency: 512, call: () => expectResult(local.start(workflows.diamond), 13) },
    'three steps': { concurrency: 512, call: chains(local, 3) },
    'ten steps, sequential': { concurrency: 1, call: chains(local, 10) },
  }
  const measured = new Map<string, WarmMeasurement[]>(
    Object.keys(loads)
      .sort()
      .map((name) => [name, []]),
  )
  for (let round = 1; round <= rounds; round++) {
    // In later rounds the code is warm, and the runs only let the previous load fade.
    const extent = { warmUpCalls: round === 1 ? warmUpCalls : warmUpCalls / 5, seconds }
    for (const [name, load] of Object.entries(loads)) measured.get(name)!.push(await measureLoad(load, extent))
    process.stderr.write(`round ${round} of ${rounds} done\n`)
  }
  const medianRound = (name: string) => medianBy(measured.get(name)!, ({ perSecond }) => perSecond)
  const rows = [...measured.keys()].map((name) => {
    const { perSecond, p50Ms, p99Ms } = medianRound(name)
    return [name, perSecond, measured.get(name)![0]!.coldPerSecond, p50Ms, p99Ms]
  })
  printTable(['workload (concurrency 512 unless sequential)', 'runs per second', 'cold', 'p50 ms', 'p99 ms'], rows)
  const chosenRatio = medianRound('three steps, caller-chosen ids').perSecond / medianRound('three steps').perSecond
  console.log(`runs with caller-chosen ids reach ${chosenRatio.toFixed(2)} of the rate with generated ids`)
  console.log(`one step takes ${(medianRound('ten steps, sequential').p50Ms / 10).toFixed(1)} ms`)
}

/** Compares a map with as many independent runs of the same workflow, at the same concurrency. */
async function measureMap(app: App, items: number, hostMemory: MemorySampler): Promise<void> {
  const independent = (count: number) =>
    forEachConcurrently(count, () => expectResult(app.start(workflows.chain, 3), 3))
  const map = async (count: number) => {
    const results = await app.invoke(workflows.fanOut, count, { timeout: '5m' })
    const correct = results.filter((result) => result === 3).length
    if (correct !== count) throw new Error(`expected ${count} correct results from the map, got ${correct}`)
  }
  const measure = async (run: (count: number) => Promise<unknown>) => {
    const rateOf = async (count: number) => {
      const startMs = performance.now()
      await run(count)
      return Math.round((1_000 * count) / (performance.now() - startMs))
    }
    const cold = await rateOf(Math.ceil(items / 10))
    // Discard the peak so far.
    hostMemory.takePeak()
    const warm = await rateOf(items)
    return [warm, cold, Math.round(hostMemory.takePeak() / 1e6)] as const
  }
  const [alone, mapped] = [await measure(independent), await measure(map)]
  printTable(
    [`${items} three-step runs`, 'runs per second', 'cold', 'peak host MB'],
    [
      ['independent', ...alone],
      ['as one map', ...mapped],
    ],
  )
  console.log(`the map runs at ${(mapped[0] / alone[0]).toFixed(2)} of the rate of independent runs`)
}

/**
 * Starts `count` runs that wait for a signal, reporting memory as their number grows, and then completes a tenth of
 * them. Returns violations if runs were lost or tasks ran twice.
 */
async function measureWaitingRuns(
  app: App,
  count: number,
  memory: Record<'nodes' | 'host', MemorySampler>,
): Promise<string[]> {
  const runs: { id: string; input: number }[] = []
  const takePeaksMb = () => [memory.nodes, memory.host].map((sampler) => Math.round(sampler.takePeak() / 1e6))
  const timed = async (label: string, calls: number, call: Load['call']) => {
    const startMs = performance.now()
    // Discard the peaks of the previous phase.
    takePeaksMb()
    await forEachConcurrently(calls, call)
    const [node, host] = takePeaksMb()
    console.log(
      `${label}: ${Math.round((1_000 * calls) / (performance.now() - startMs))}/s; largest node ${node} MB, host ${host} MB`,
    )
  }
  for (let phase = 1; phase <= PHASES; phase++) {
    const total = Math.round((count * phase) / PHASES)
    await timed(`${total} waiting runs`, total - runs.length, async (input) => {
      const { id } = await app.start(workflows.waiting, input)
      runs.push({ id, input })
    })
  }
  const completeOne = async () => {
    const index = Math.floor(Math.random() * runs.length)
    const { id, input } = runs[index]!
    runs[index] = runs.at(-1)!
    runs.pop()
    const run = app.getRun(workflows.waiting, id)
    await Promise.all([run.signal('go', 1), expectResult(run, input + 1)])
  }
  const completed = Math.ceil(count / 10)
  const latenciesMs: number[] = []
  while (latenciesMs.length < Math.min(LATENCY_SAMPLES, completed)) {
    const startMs = performance.now()
    await completeOne()
    latenciesMs.push(performance.now() - startMs)
  }
  const [p50, p99] = [0.5, 0.99].map((quantile) =>
    Math.ceil(latenciesMs.sort((a, b) => a - b)[Math.floor(quantile * latenciesMs.length)]!),
  )
  console.log(`from signal to result of a random run: p50 ${p50} ms, p99 ${p99} ms`)
  if (completed > latenciesMs.length) await timed(`${completed} completed`, completed - latenciesMs.length, completeOne)
  const counts = await app.listRuns({ workflow: workflows.waiting }).counts()
  const calls = await app.entity(workflows.ExecutionCounter, 'host').count()
  const lost = new Set(runs.map(({ id }) => id))
  for await (const { id } of app.listRuns({ workflow: workflows.waiting, status: 'running' })) lost.delete(id)
  const violations: string[] = []
  if (counts.running !== runs.length) violations.push(`expected ${runs.length} running runs, got ${counts.running}`)
  if (counts.completed !== completed) violations.push(`expected ${completed} completed runs, got ${counts.completed}`)
  if (calls !== completed) violations.push(`expected ${completed} task executions, got ${calls}`)
  if (lost.size > 0) violations.push(`listRuns omits ${lost.size} running runs`)
  return violations
}

/** Times a small tenant's tasks with and without a large tenant's backlog in the same queue. */
async function measureFairness(app: App, queued: number): Promise<void> {
  const runTen = async () => {
    const startMs = performance.now()
    await forEachConcurrently(10, async () =>
      (await app.start(workflows.queued, undefined, { fairnessKey: 'small' })).result(),
    )
    return Math.round(performance.now() - startMs)
  }
  const aloneMs = await runTen()
  // Start 2 % more, because some runs finish while the others are being started.
  await forEachConcurrently(Math.ceil(1.02 * queued), () =>
    app.start(workflows.queued, undefined, { fairnessKey: 'large' }),
  )
  const { running } = await app.listRuns({ workflow: workflows.queued }).counts()
  const contendedMs = await runTen()
  console.log(`a tenant's ten tasks took ${aloneMs} ms alone, and ${contendedMs} ms with ${running} queued by another`)
}
