// npm run bench -- snapshots [--pairs N] [--mib N] [--rate N] [--snapshot-mib N]
import { setTimeout as sleep } from 'node:timers/promises'
import { runCommand } from '../jepsen-like-tests/command.js'
import { eventually, type ProcessCluster, runCli } from '../jepsen-like-tests/processes.js'
import { wholeAgain } from '../jepsen-like-tests/whole.js'
import type { Holdfast } from '../src/client/index.js'
import { Page } from './lib/node-metrics.js'
import { Rows, SteadyLoad, startFilled } from './lib/steady.js'

const RANGES = 8
const BAR = 1.5
const WARM_UP_MS = 5_000
const PATIENCE_MS = 120_000

await runCommand(
  {
    name: 'bench -- snapshots',
    about: "The latency of steady puts and gets while one node's replicas are made anew, and for as long without that.",
    settings: {
      pairs: { value: 5, min: 1, max: 25, about: 'pairs of runs' },
      mib: { value: 16, min: 8, max: 4_096, about: `data in all ${RANGES} ranges, in MiB` },
      rate: { value: 400, min: 100, max: 20_000, about: 'calls per second' },
      'snapshot-mib': { value: '', about: 'this flag of the nodes; at 1000 nothing is paced' },
    },
    secondsMax: ({ pairs, mib }) => 120 + pairs * (60 + 4 * mib),
  },
  async ({ pairs, mib, rate, 'snapshot-mib': pace }, scope) => {
    const rows = new Rows(mib)
    const { cluster, db } = await startFilled(scope, { rows, ranges: RANGES, pace })
    const load = new SteadyLoad(rate, () => rows.call(db))
    scope.defer('load', () => load.stop())
    await sleep(WARM_UP_MS)
    const ratios: number[] = []
    while (ratios.length < pairs) ratios.push(await measurePair(cluster, db, load))
    const median = ratios.sort((a, b) => a - b)[pairs >> 1]!
    const verdict = `snapshots make p99 ${median.toFixed(2)} times as high, as the median of ${pairs} pairs (bar ${BAR})`
    console.log(verdict)
    return [...(await load.stop()), ...(median > BAR ? [verdict] : [])]
  },
)

/** Returns the ratio of p99. */
async function measurePair(cluster: ProcessCluster, db: Holdfast, load: SteadyLoad): Promise<number> {
  const node = cluster.nodes.at(-1)!
  const received = async () => (await Page.of(node.httpAddress)).snapshotsIn
  const watch = (goesOn: (snapshots: number) => boolean) =>
    load.during(async () => {
      while (goesOn((await received()).done)) await sleep(500)
    })

  await node.end('SIGTERM')
  await runCli(['node', 'rejoin', '--data', node.directory])
  node.start()
  await eventually('the first chunk', PATIENCE_MS, async () => (await received()).bytes || null)
  const beganMs = performance.now()
  const wiped = await watch((snapshots) => snapshots < RANGES + 1)
  const tookMs = performance.now() - beganMs
  await wholeAgain(cluster, db, PATIENCE_MS)
  await sleep(1_000)
  const untilMs = performance.now() + tookMs
  const calm = await watch(() => performance.now() < untilMs)
  console.log(`${(tookMs / 1_000).toFixed(1)} s of snapshots: ${wiped}; without: ${calm}`)
  return wiped.at(99) / calm.at(99)
}
