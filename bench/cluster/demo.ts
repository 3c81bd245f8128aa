// `npm run demo -- import` imports a real data set into a new three-node cluster with eight data ranges.
// Meanwhile it twice kills the node that leads the most ranges, and pauses one node for three seconds. It also updates
// a counter and a list with conditional puts, which would reveal a lost or duplicated write. Finally it reads
// everything back and checks it.

import { type NodeProcess, ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { ConditionFailedError, type Holdfast } from '../../src/client/index.js'
import { type AnnotationRecord, loadAnnotations } from '../lib/annotations.js'
import { findBusiestLeader } from '../lib/leader.js'

const RANGES = 8
const CONCURRENCY = 256
const PAUSE_MS = 3_000

await runCommand(
  {
    name: 'demo -- import',
    about: 'Imports a real data set while nodes are killed and paused, then verifies every row.',
    settings: { runs: { value: 1, min: 1, max: 100, about: 'consecutive runs, each with its own cluster' } },
    secondsMax: ({ runs }) => 600 * runs,
  },
  async ({ runs }) => {
    const differences: string[] = []
    for (let run = 1; run <= runs; run++) differences.push(...(await runDemo(run)))
    return differences
  },
)

async function runDemo(run: number): Promise<string[]> {
  const { annotations, records } = await loadAnnotations()
  const cluster = await ProcessCluster.start({ splitAt: splitKeys(records) })
  const db = await cluster.connect({ timeout: 60_000 })
  try {
    const progress = { records, rows: 0, longestPauseMs: 0, lastAckMs: performance.now(), done: false }
    const startMs = performance.now()
    const importing = importAll(db, progress).then(() => {
      progress.done = true
      return (performance.now() - startMs) / 1_000
    })
    const [seconds, increments, appends, faults] = await Promise.all([
      importing,
      incrementCounter(db, progress),
      appendToList(db, progress),
      injectFaults(cluster, db, progress),
    ])
    const differences = [...(await verifyRows(db, records)), ...(await verifyCounterAndList(db, increments, appends))]
    const rate = Math.round(progress.rows / seconds)
    console.log(
      `run ${run}: ${annotations} annotations as ${progress.rows} rows in ${seconds.toFixed(1)} s (${rate}/s), ` +
        `${increments} increments, ${appends} appends, longest write pause ${Math.round(progress.longestPauseMs)} ms; ${faults}`,
    )
    return differences
  } finally {
    await db.close()
    await cluster.stop()
  }
}

interface Progress {
  readonly records: readonly AnnotationRecord[]
  rows: number
  longestPauseMs: number
  lastAckMs: number
  done: boolean
}

/** Returns keys, in command line syntax, that split the records into ranges of about equal size. */
function splitKeys(records: readonly AnnotationRecord[]): string[] {
  const sorted = records.map(({ key }) => key).sort((a, b) => (a[0] < b[0] ? -1 : a[0] > b[0] ? 1 : 0))
  return Array.from({ length: RANGES - 1 }, (_, index) => {
    const [locale, emoji] = sorted[Math.floor(((index + 1) * sorted.length) / RANGES)]!
    return JSON.stringify([locale, emoji])
  })
}

async function importAll(db: Holdfast, progress: Progress): Promise<void> {
  const { records } = progress
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < records.length) {
      const { key, value } = records[next++]!
      await db.put(key, value, { codec: 'json' })
      const now = performance.now()
      progress.longestPauseMs = Math.max(progress.longestPauseMs, now - progress.lastAckMs)
      progress.lastAckMs = now
      progress.rows++
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, worker))
}

/** Increments a counter by compare-and-set until the import ends. Returns the number of acknowledged increments. */
async function incrementCounter(db: Holdfast, progress: Progress): Promise<number> {
  await db.put('counter', 0)
  let increments = 0
  while (!progress.done) {
    const entry = (await db.getEntry('counter'))!
    await db.put('counter', (entry.value as number) + 1, { ifVersion: entry.version })
    increments++
  }
  return increments
}

/**
 * Two writers append to one list. If a retry were executed twice, the second execution would fail the condition, the
 * writer would append again, and the list would contain a duplicate.
 */
async function appendToList(db: Holdfast, progress: Progress): Promise<number> {
  await db.put('list', [])
  let appends = 0
  const writer = async (name: string): Promise<void> => {
    for (let n = 0; !progress.done;) {
      const entry = (await db.getEntry('list'))!
      try {
        await db.put('list', [...(entry.value as string[]), `${name}${n}`], { ifVersion: entry.version })
      } catch (error) {
        if (error instanceof ConditionFailedError) continue
        throw error
      }
      n++
      appends++
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
  }
  await Promise.all([writer('a'), writer('b')])
  return appends
}

async function injectFaults(cluster: ProcessCluster, db: Holdfast, progress: Progress): Promise<string> {
  const waitForProgress = (fraction: number): Promise<boolean> =>
    waitUntil(`${Math.round(100 * fraction)} % of the rows are imported`, 300_000, async () =>
      progress.rows >= progress.records.length * fraction ? true : null,
    )
  const killed: NodeProcess[] = []
  for (const fraction of [0.15, 0.45]) {
    await waitForProgress(fraction)
    const node = await findBusiestLeader(cluster, db)
    await node.kill('SIGKILL')
    killed.push(node)
    await waitForProgress(fraction + 0.1)
    node.start()
  }
  await waitForProgress(0.75)
  const stopped = cluster.nodes.find((node) => node !== killed.at(-1))!
  stopped.signal('SIGSTOP')
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
  stopped.signal('SIGCONT')
  return `${killed.length} kills, 1 pause of ${PAUSE_MS / 1_000} s`
}

async function verifyRows(db: Holdfast, records: readonly AnnotationRecord[]): Promise<string[]> {
  const expected = new Map(records.map((record) => [JSON.stringify(record.key), JSON.stringify(record.value)]))
  const differences: string[] = []
  for await (const { key, value } of db.scan({ keyType: 'tuple' })) {
    const name = JSON.stringify(key)
    if (expected.get(name) !== JSON.stringify(value)) differences.push(`unexpected: ${name} = ${JSON.stringify(value)}`)
    expected.delete(name)
  }
  for (const name of expected.keys()) differences.push(`missing: ${name}`)
  return differences.length > 20 ? [...differences.slice(0, 20), `… ${differences.length} differences`] : differences
}

async function verifyCounterAndList(db: Holdfast, increments: number, appends: number): Promise<string[]> {
  const differences: string[] = []
  const counter = await db.get('counter')
  if (counter !== increments)
    differences.push(`counter: ${increments} increments were acknowledged, its value is ${counter}`)
  const list = (await db.get('list')) as string[]
  if (list.length !== appends) differences.push(`list: ${appends} appends were acknowledged, it has ${list.length}`)
  for (const name of ['a', 'b']) {
    const items = list.filter((item) => item.startsWith(name))
    if (items.some((item, index) => item !== `${name}${index}`))
      differences.push(`list: the appends of ${name} are not 0, 1, 2, …`)
  }
  return differences
}
