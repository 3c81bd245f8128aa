// npm run bench -- snapshots [--pairs N] [--mib N] [--rate N] [--snapshot-mib N]
// Replicas are made anew in a new process, which compiles its code on the cores that all share. To show what that alone
// costs, each pair of runs has a third one: a restart of the node with its data.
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
const CALM_MS = 10_000
const PATIENCE_MS = 120_000

await runCommand(
  {
    name: 'bench -- snapshots',
    about:
      "The latency of steady puts and gets while one node's replicas are made anew, after a plain restart, and undisturbed.",
    settings: {
      pairs: { value: 5, min: 1, max: 25, about: 'pairs of runs' },
      mib: { value: 60, min: 8, max: 4_096, about: `data in all ${RANGES} ranges, in MiB` },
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
    const all: Ratios[] = []
    while (all.length < pairs) all.push(await measurePair(cluster, db, load))
    const median = (to: keyof Ratios) => all.map((ratios) => ratios[to]).sort((a, b) => a - b)[pairs >> 1]!
    const verdict = `snapshots make p99 ${median('calm').toFixed(2)} times as high, as the median of ${pairs} pairs (bar ${BAR})`
    console.log(`${verdict}; ${median('restarted').toFixed(2)} times that after a plain restart`)
    return [...(await load.stop()), ...(median('calm') > BAR ? [verdict] : [])]
  },
)

/** Of p99 during snapshots to that of the other runs. */
type Ratios = Record<'restarted' | 'calm', number>

async function measurePair(cluster: ProcessCluster, db: Holdfast, load: SteadyLoad): Promise<Ratios> {
  const node = cluster.nodes.at(-1)!
  const received = async () => (await Page.of(node.httpAddress)).snapshotsIn
  const watch = (goesOn: (snapshots: number) => boolean) =>
    load.during(async () => {
      while (goesOn((await received()).done)) await sleep(500)
    })

  await node.end('SIGTERM')
  await runCli(['node', 'rejoin', '--data', node.directory])
  node.start()
  const startedMs = performance.now()
  await eventually('the first chunk', PATIENCE_MS, async () => (await received()).bytes || null)
  const beganMs = performance.now()
  const wiped = await watch((snapshots) => snapshots < RANGES + 1)
  const tookMs = performance.now() - beganMs
  await wholeAgain(cluster, db, PATIENCE_MS)
  const watchUntil = (untilMs: number) => watch(() => performance.now() < untilMs)

  await node.end('SIGTERM')
  node.start()
  await sleep(beganMs - startedMs)
  await eventually('the restart', PATIENCE_MS, received)
  const restarted = await watchUntil(performance.now() + tookMs)
  const calm = await watchUntil(performance.now() + CALM_MS)
  console.log(`${(tookMs / 1_000).toFixed(1)} s of snapshots: ${wiped}; restarted: ${restarted}; undisturbed: ${calm}`)
  return { restarted: wiped.at(99) / restarted.at(99), calm: wiped.at(99) / calm.at(99) }
}
