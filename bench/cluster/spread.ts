// Measures what puts and gets cost the nodes as the same keys are divided into more ranges, whose leaders are spread.
// Each size gets a new cluster, because splits make V8 discard most of a node's optimized code.
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, type Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'
import { buildOptions } from '../lib/find-build.js'
import { splitAndSpread } from '../lib/leader.js'
import { callOf, fill, type KeyValueClient, measureWarmLoad, WARM_UP_CALLS, warmUp } from '../lib/load.js'
import { cpuSeconds } from '../lib/process-stats.js'
import { printTable } from '../lib/report.js'

const CONCURRENCY = 64
const RANGES_MAX = 10_000

interface Setup {
  readonly options: Awaited<ReturnType<typeof buildOptions>>
  readonly ranges: number
  readonly seconds: number
}

await runCommand(
  {
    name: 'bench -- spread',
    about: `Measures puts and gets of ${CONCURRENCY} callers over ranges with spread leaders, and the nodes' CPU time for each.`,
    settings: {
      ranges: { value: '3,100,1000', about: 'numbers of ranges' },
      seconds: { value: 3, min: 1, max: 60, about: 'duration of each measurement' },
      baseline: { value: '', about: 'a commit or a built checkout to measure as well' },
    },
    secondsMax: ({ ranges, seconds }) => 600 + ranges.split(',').length * (1_200 + 4 * seconds),
  },
  async ({ ranges: counts, seconds, baseline }, scope) => {
    const sizes = counts.split(',').map(Number)
    if (!sizes.every((size) => Number.isInteger(size) && size >= 1 && size <= RANGES_MAX))
      throw new UsageError(`--ranges: expected numbers from 1 to ${RANGES_MAX}, such as 3,100, got ${counts}`)
    const builds = [await buildOptions('', scope)]
    if (baseline !== '') builds.push(await buildOptions(baseline, scope))
    const rows: (string | number)[][] = []
    for (const ranges of sizes)
      for (const options of builds) rows.push(...(await measure({ options, ranges, seconds }, scope)))
    printTable(['ranges', 'build', 'operation', 'per second', 'p50 ms', 'p99 ms', "nodes' CPU µs", 'leaders'], rows)
    return null
  },
)

async function measure({ options, ranges, seconds }: Setup, scope: Scope): Promise<(string | number)[][]> {
  const onCreated = (created: ProcessCluster) => scope.defer('processes', () => created.stop())
  const cluster = await ProcessCluster.start({ ...options, onCreated })
  const db = await cluster.connect()
  try {
    await splitAndSpread(db, ranges)
    const client: KeyValueClient = {
      put: (key, value) => db.put(key, value, { codec: 'bytes' }),
      get: (key) => db.get(key),
    }
    await fill(client)
    const cpu = (): number => cluster.nodes.reduce((sum, { pid }) => sum + cpuSeconds(pid), 0)
    const rows: (string | number)[][] = []
    for (const op of ['put', 'get'] as const) {
      const load = { concurrency: CONCURRENCY, call: callOf(client, op) }
      await warmUp(load, WARM_UP_CALLS.store)
      const cpuBefore = cpu()
      const { perSecond, p50Ms, p99Ms } = await measureWarmLoad(load, seconds)
      const cpuUs = Math.round((1e6 * (cpu() - cpuBefore)) / (perSecond * seconds))
      const leaders = (await db.cluster.status()).nodes.map((node) => node.leaders).join(' ')
      rows.push([ranges, options.build.name, op, perSecond, p50Ms, p99Ms, cpuUs, leaders])
    }
    return rows
  } finally {
    await db.close()
    await cluster.stop()
  }
}
