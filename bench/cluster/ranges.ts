// Three node processes whose data is cut into ever more ranges; callers in this process.
import { setTimeout as sleep } from 'node:timers/promises'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { eventually, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { limits } from '../../src/common/base/limits.js'
import type { Holdfast, HoldfastError } from '../../src/client/index.js'
import { scanIntervalFactor } from '../../src/store/replicas/maintenance/jobs.js'
import { KEY_COUNT, keyAt, measureLoad, VALUE } from '../lib/load.js'
import { anonymousBytes, processorSeconds } from '../lib/memory.js'
import { Page } from '../lib/node-metrics.js'

const AT_ONCE = 8
const SETTLE_SECONDS = 25
/** Ten minutes after its last write a range raises its floors, compares digests and is collected. Then it is idle for good. */
const UPKEEP_SECONDS = limits.historyRetentionMs / 1_000 + 180
const IDLE_SECONDS = 15
/** Times `scanIntervalFactor`, the longest period of a node's walks over its replicas: a shorter look sees them by chance. */
const WALKS_SECONDS = 10
const LOOK_EVERY_MS = 100
const PROBES = 10
const BARS = {
  'busiest node when idle, % of a core': 5,
  'largest node, MB': 700,
  'kill -9: nine of ten leads elsewhere, ms': 1_000,
  'kill -9: all leads elsewhere, ms': 3_000,
  'kill -9: terms grow by at most': 1,
  'its start: terms grow by at most': 0,
}

await runCommand(
  {
    name: 'bench -- ranges',
    about:
      'What ranges cost: splits, idle time, memory, puts, transfers and the death of a node, at 1, 100, 1,000 and more ranges.',
    settings: { ranges: { value: 10_000, min: 2, max: 10_000, about: 'ranges in the last column' } },
    secondsMax: ({ ranges }) => 400 + UPKEEP_SECONDS + ranges / 2,
  },
  async ({ ranges }, scope) => {
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const rows: Record<string, Record<string, unknown>> = {}
    const counts = [...[1, 100, 1_000].filter((count) => count < ranges), ranges]
    for (const [at, count] of counts.entries()) {
      const figures = {
        ...(at > 0 && (await split(db, { from: counts[at - 1]!, to: count }))),
        ...(await spreadLeads(db)),
        ...(await measure(cluster, db, { size: count, isLast: count === ranges })),
        ...(await killOne(cluster, db)),
      }
      console.log(`${count} ranges are measured`)
      for (const [name, figure] of Object.entries(figures)) rows[name] = { ...rows[name], [count]: figure }
    }
    console.table(rows)
    const missed = Object.entries(BARS).filter(([name, most]) => !(Number(rows[name]![ranges]) <= most))
    return missed.map(([name, most]) => `${name}: ${rows[name]![ranges]}, expected at most ${most}`)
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

async function busiestPercent(nodes: ProcessCluster['nodes'], seconds: number): Promise<number> {
  const before = nodes.map(({ pid }) => processorSeconds(pid))
  await sleep(1_000 * seconds)
  return (
    Math.round((1_000 * Math.max(...nodes.map(({ pid }, at) => processorSeconds(pid) - before[at]!))) / seconds) / 10
  )
}

async function measure({ nodes }: ProcessCluster, db: Holdfast, { size, isLast }: { size: number; isLast: boolean }) {
  const call = (n: number) => db.put(keyAt(n), VALUE)
  const [many, alone] = [await measureLoad({ callers: 64, call }, 2), await measureLoad({ callers: 1, call }, 2)]
  // Writes leave work behind: sizes, digests, checkpoints, and code that V8 compiles.
  const afterwards = await busiestPercent(nodes, SETTLE_SECONDS)
  const upkeep = isLast && { 'the same until their history is collected': await busiestPercent(nodes, UPKEEP_SECONDS) }
  const idle = await busiestPercent(nodes, Math.max(IDLE_SECONDS, WALKS_SECONDS * scanIntervalFactor({ size })))
  const scrapes: number[] = []
  for (let probe = 0; probe < PROBES; probe++) await timed(scrapes, () => Page.of(nodes[0]!.httpAddress))
  return {
    'busiest node when idle, % of a core': idle,
    [`the same in the first ${SETTLE_SECONDS} s after puts`]: afterwards,
    ...upkeep,
    'largest node, MB': Math.round(Math.max(...nodes.map(({ pid }) => anonymousBytes(pid))) / 1e6),
    'put, one caller, p50 ms': alone.p50Ms,
    'put, one caller, p99 ms': alone.p99Ms,
    'puts per second, 64 callers': many.perSecond,
    '/metrics, p50 ms': median(scrapes),
  }
}

/** Nodes of one machine do not do that by themselves. */
async function spreadLeads(db: Holdfast) {
  const left = [...(await db.cluster.ranges())]
  const transfers: number[] = []
  let repeated = 0
  // A leader gives a transfer up if a node stands still for an election timeout.
  const again = (move: { range: number; to: number }) => (error: HoldfastError) => {
    if (error.code !== 'OUTCOME_UNKNOWN') throw error
    repeated++
    return db.cluster.transferLeader(move)
  }
  const transferSome = async () => {
    for (let range = left.pop(); range !== undefined; range = left.pop()) {
      const move = { range: range.id, to: range.replicas[left.length % range.replicas.length]! }
      if (move.to !== range.leader) await timed(transfers, () => db.cluster.transferLeader(move).catch(again(move)))
    }
  }
  await Promise.all(Array.from({ length: 8 * AT_ONCE }, transferSome))
  if (transfers.length === 0) return {}
  return { [`a transfer, ${8 * AT_ONCE} at once, p50 ms`]: median(transfers), 'transfers asked for twice': repeated }
}

function growth(before: number[], after: number[]): number {
  return Math.max(...after.map((term, at) => term - before[at]!))
}

async function killOne(cluster: ProcessCluster, db: Holdfast) {
  const termsOf = async () =>
    (await db.cluster.status()).ranges.map(({ states }) => Math.max(...states.map(({ term }) => term)))
  const [terms, victim] = [await termsOf(), await cluster.busiestLeader(db)]
  const missing = async () => {
    const pages = cluster.nodes.filter((node) => node !== victim).map(({ httpAddress }) => Page.of(httpAddress))
    return (await Promise.all(pages)).reduce((left, page) => left - page.value('holdfast_leaders'), terms.length)
  }
  const leads = await missing()
  const killedMs = performance.now()
  await victim.kill('SIGKILL')
  let left = leads
  const msUntil = async (most: number) => {
    while (left > most) left = await sleep(LOOK_EVERY_MS).then(missing)
    return Math.round(performance.now() - killedMs)
  }
  const [mostMs, allMs] = [await msUntil(leads / 10), await msUntil(0)]
  const elected = await termsOf()
  const startedMs = performance.now()
  victim.start()
  await eventually('the start', 120_000, () => sleep(LOOK_EVERY_MS).then(async () => (await victim.isReady()) || null))
  const readyMs = Math.round(performance.now() - startedMs)
  return {
    'kill -9: leads of the node': leads,
    'kill -9: nine of ten leads elsewhere, ms': mostMs,
    'kill -9: all leads elsewhere, ms': allMs,
    'kill -9: terms grow by at most': growth(terms, elected),
    'its start until it is ready, ms': readyMs,
    'its start: terms grow by at most': growth(elected, await termsOf()),
  }
}
