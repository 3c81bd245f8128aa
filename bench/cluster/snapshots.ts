// npm run bench -- snapshots [--moves N] [--wipes N] [--mib N] [--rate N] [--snapshot-mib N] [--nice N] [--disk DIR]
// All replicas of one node are made anew, in two ways. A move adds only snapshots to the load. After a wipe a copy is
// missing, so the repair goes four times as fast, and has no bar. A new process also compiles its code on
// the cores that all share: a plain restart shows what that costs.
import { mkdtemp, rm } from 'node:fs/promises'
import { setPriority } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { eventually, type ProcessCluster, runCli } from '../../jepsen-like-tests/cluster/processes.js'
import { waitUntilHealthy } from '../../jepsen-like-tests/cluster/health.js'
import type { Holdfast } from '../../src/client/index.js'
import { ElasticCluster } from '../lib/elastic-cluster.js'
import { Page } from '../lib/node-metrics.js'
import { type Latencies, Rows, SteadyLoad, startFilled } from '../lib/steady.js'

const RANGES = 8
const WIPED = 3
const BAR = 1.5
const WARM_UP_MS = 5_000
const WITHOUT_MS = 10_000
const LOOK_EVERY_MS = 500
const PATIENCE_MS = 120_000

interface Pair {
  readonly snapshots: Latencies
  /** For the same time: compactions and collection come minutes apart, and decide p99 of a run that has them. */
  readonly calm: Latencies
  readonly ms: number
}

await runCommand(
  {
    name: 'bench -- snapshots',
    about: "The latency of steady puts and gets while one node's replicas are made anew, and undisturbed.",
    settings: {
      moves: { value: 5, min: 0, max: 25, about: 'pairs of runs in which they move to another node' },
      wipes: {
        value: 0,
        min: 0,
        max: 25,
        about: 'pairs of runs before them, in which the node starts without its data',
      },
      mib: { value: 60, min: 8, max: 4_096, about: `data in all ${RANGES} ranges, in MiB` },
      rate: { value: 400, min: 100, max: 20_000, about: 'calls per second' },
      nice: { value: 0, min: 0, max: 19, about: 'niceness of the wiped node; at 19 it takes little from the others' },
      disk: { value: '', about: 'a folder on another disk, for the data of the wiped node' },
      'snapshot-mib': { value: '', about: 'this flag of the nodes; at 1000 nothing is paced' },
    },
    secondsMax: ({ moves, wipes, mib }) => 120 + (2 + moves + wipes) * (800 + 6 * mib),
  },
  async ({ moves, wipes, mib, rate, nice, disk, 'snapshot-mib': pace }, scope) => {
    const rows = new Rows(mib)
    const apart = disk === '' ? null : await mkdtemp(join(disk, 'holdfast-'))
    if (apart !== null) scope.defer('folder', () => rm(apart, { recursive: true, force: true }))
    const dataFolder = async (node: number, usual: string) => join((node === WIPED && apart) || usual, `node-${node}`)
    const { db, ...first } = await startFilled(scope, { rows, ranges: RANGES, pace, dataFolder })
    const load = new SteadyLoad(rate, () => rows.call(db))
    scope.defer('load', () => load.stop())
    await sleep(WARM_UP_MS)
    if (wipes > 0) await compare('wipes', wipes, () => wipe(first.cluster, db, { load, nice }))
    const missed: string[] = []
    if (moves > 0) {
      const move = await prepareMoves(new ElasticCluster({ ...first, db, scope }), db, load)
      if ((await compare('moves', moves, move)) > BAR) missed.push(`moves make p99 more than ${BAR} times as high`)
    }
    return [...(await load.stop()), ...missed]
  },
)

/** Returns the median ratio of p99 with snapshots to p99 without. */
async function compare(name: string, count: number, measure: () => Promise<Pair>): Promise<number> {
  const ratios: number[] = []
  while (ratios.length < count) {
    const { snapshots, calm, ms } = await measure()
    console.log(`${(ms / 1_000).toFixed(1)} s of snapshots: ${snapshots}; undisturbed: ${calm}`)
    ratios.push(snapshots.at(99) / calm.at(99))
  }
  const median = ratios.sort((a, b) => a - b)[count >> 1]!
  console.log(`${name} make p99 ${median.toFixed(2)} times as high, as the median of ${count} pairs`)
  return median
}

/** From the first chunk until all ranges have arrived. */
async function whileReceiving(load: SteadyLoad, received: () => Promise<Page['snapshotsIn']>, ranges: number) {
  const before = await eventually('the node', PATIENCE_MS, received)
  await eventually('the first chunk', PATIENCE_MS, async () => (await received()).bytes > before.bytes || null)
  const beganMs = performance.now()
  const snapshots = await load.during(async () => {
    while ((await received()).done < ranges) await sleep(LOOK_EVERY_MS)
  })
  return { snapshots, beganMs, ms: performance.now() - beganMs }
}

/** Asks for the metrics as often as a run with snapshots does. */
function watchFor(load: SteadyLoad, received: () => Promise<unknown>, ms: number): Promise<Latencies> {
  const untilMs = performance.now() + ms
  return load.during(async () => {
    while (performance.now() < untilMs) await received().then(() => sleep(LOOK_EVERY_MS))
  })
}

async function wipe(
  cluster: ProcessCluster,
  db: Holdfast,
  { load, nice }: { load: SteadyLoad; nice: number },
): Promise<Pair> {
  const node = cluster.nodes[WIPED - 1]!
  const received = async () => (await Page.of(node.httpAddress)).snapshotsIn
  await node.kill('SIGTERM')
  await runCli(['node', 'rejoin', '--data-dir', node.directory])
  console.log(`without the node: ${await load.during(() => sleep(WITHOUT_MS))}`)
  node.start()
  // Before it has other threads, which inherit this.
  if (nice > 0) setPriority(node.pid, nice)
  const startedMs = performance.now()
  const { snapshots, beganMs, ms } = await whileReceiving(load, received, RANGES + 1)
  await waitUntilHealthy(cluster, db, PATIENCE_MS)

  await node.kill('SIGTERM')
  node.start()
  await sleep(beganMs - startedMs)
  await eventually('the restart', PATIENCE_MS, received)
  console.log(`a plain restart: ${await watchFor(load, received, ms)}`)
  return { snapshots, ms, calm: await watchFor(load, received, ms) }
}

/** A fourth node joins. Each call of the result moves all replicas of one of the last two nodes to the other. */
async function prepareMoves(cluster: ElasticCluster, db: Holdfast, load: SteadyLoad): Promise<() => Promise<Pair>> {
  await db.cluster.configure({ paused: true })
  let to = await cluster.join()
  let from = to - 1
  const move = async (): Promise<Pair> => {
    await db.cluster.configure({ paused: true })
    await db.cluster.recommission(to)
    await cluster.heard(to)
    const received = await cluster.snapshotsOf(to)
    const { done } = await received()
    await db.cluster.decommission(from)
    await db.cluster.configure({ paused: false })
    const { snapshots, ms } = await whileReceiving(load, received, done + RANGES)
    await cluster.hasLeft(from)
    ;[from, to] = [to, from]
    // The node that has left deletes its data.
    await sleep(WARM_UP_MS)
    return { snapshots, ms, calm: await watchFor(load, received, ms) }
  }
  // The new process compiles its code.
  await move()
  return move
}
