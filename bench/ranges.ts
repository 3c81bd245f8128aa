// Three node processes whose data is cut into ever more ranges; callers in this process.
import { setTimeout as sleep } from 'node:timers/promises'
import { runCommand } from '../jepsen-like-tests/command.js'
import { ProcessCluster } from '../jepsen-like-tests/processes.js'
import type { Holdfast } from '../src/client/index.js'
import { KEY_COUNT, keyAt, measureLoad, VALUE } from './lib/load.js'
import { anonymousBytes, processorSeconds } from './lib/memory.js'
import { Page } from './lib/node-metrics.js'

const AT_ONCE = 8
const IDLE_SECONDS = 4
const PROBES = 20

await runCommand(
  {
    name: 'bench -- ranges',
    about: 'What ranges cost: splits, idle time, memory, puts, metrics and transfers, at 1, 100 and more ranges.',
    settings: { ranges: { value: 1_000, min: 101, max: 10_000, about: 'ranges in the last column' } },
    secondsMax: ({ ranges }) => 300 + ranges / 2,
  },
  async ({ ranges }, scope) => {
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const rows: Record<string, Record<string, unknown>> = {}
    const counts = [1, 100, ranges]
    for (const [at, count] of counts.entries()) {
      const figures = {
        ...(at > 0 && (await split(db, { from: counts[at - 1]!, to: count }))),
        ...(await measure(cluster, db)),
      }
      for (const [name, figure] of Object.entries(figures)) rows[name] = { ...rows[name], [count]: figure }
    }
    console.table(rows)
    return null
  },
)

async function timed(times: number[], call: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now()
  await call()
  times.push(performance.now() - startMs)
}

function median(times: number[]): number {
  return Math.round(10 * times.sort((a, b) => a - b)[times.length >> 1]!) / 10
}

async function split(db: Holdfast, { from, to }: { from: number; to: number }) {
  const [splits, firstPuts]: [number[], number[]] = [[], []]
  const startMs = performance.now()
  let next = from
  const splitSome = async () => {
    while (next < to) {
      // Near the golden ratio, so that the cuts lie evenly at any count.
      const key = keyAt((next++ * 12_361) % KEY_COUNT)
      await timed(splits, () => db.cluster.split(key))
      await timed(firstPuts, () => db.put(key, VALUE))
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, splitSome))
  return {
    [`splits with a put per second, ${AT_ONCE} at once`]: Math.round(
      (1_000 * splits.length) / (performance.now() - startMs),
    ),
    'a split, p50 ms': median(splits),
    'the first put into its child, p50 ms': median(firstPuts),
  }
}

async function measure({ nodes }: ProcessCluster, db: Holdfast) {
  const call = (n: number) => db.put(keyAt(n), VALUE)
  const [many, alone] = [await measureLoad({ callers: 64, call }, 2), await measureLoad({ callers: 1, call }, 2)]
  const before = nodes.map(({ pid }) => processorSeconds(pid))
  await sleep(1_000 * IDLE_SECONDS)
  const idleSeconds = Math.max(...nodes.map(({ pid }, at) => processorSeconds(pid) - before[at]!))
  const [scrapes, transfers]: [number[], number[]] = [[], []]
  const { id, leader, replicas } = (await db.cluster.ranges()).at(-1)!
  const [home = replicas[0]!, away] = [leader ?? undefined, replicas.findLast((node) => node !== leader)!]
  for (let probe = 0; probe < PROBES; probe++) {
    await timed(scrapes, () => Page.of(nodes[0]!.httpAddress))
    await timed(transfers, () => db.cluster.transfer({ range: id, to: probe % 2 === 0 ? away : home }))
  }
  return {
    'busiest node when idle, % of a core': Math.round((100 * idleSeconds) / IDLE_SECONDS),
    'largest node, MB': Math.round(Math.max(...nodes.map(({ pid }) => anonymousBytes(pid))) / 1e6),
    'put, one caller, p50 ms': alone.p50Ms,
    'put, one caller, p99 ms': alone.p99Ms,
    'puts per second, 64 callers': many.perSecond,
    '/metrics, p50 ms': median(scrapes),
    'a transfer, p50 ms': median(transfers),
  }
}
