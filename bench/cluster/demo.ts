// npm run demo [-- --runs N]
// A real data set is written to a fresh cluster of three processes with eight data ranges. Meanwhile the process that
// leads the most ranges is killed twice, and one node is stopped for three seconds. A counter and a list grow by
// conditional puts, so that a lost or repeated write would show. At the end everything is read and compared.
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { eventually, type NodeProcess, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { ConditionFailedError, type Holdfast } from '../../src/client/index.js'
import { type AnnotationRecord, loadAnnotations } from '../lib/annotations.js'

const RANGES = 8
const CALLERS = 256
const STOPPED_MS = 3_000

await runCommand(
  {
    name: 'demo',
    about: 'Imports real data while nodes are killed and stopped, then compares all of it.',
    settings: { runs: { value: 1, min: 1, max: 100, about: 'consecutive runs, each with its own cluster' } },
    secondsMax: ({ runs }) => 600 * runs,
  },
  async ({ runs }) => {
    const differences: string[] = []
    for (let run = 1; run <= runs; run++) differences.push(...(await demonstrate(run)))
    return differences
  },
)

async function demonstrate(run: number): Promise<string[]> {
  const { annotations, records } = await loadAnnotations()
  const cluster = await ProcessCluster.start({ splitAt: boundaries(records) })
  const db = await cluster.connect()
  try {
    const progress = { records, rows: 0, longestPauseMs: 0, lastMs: performance.now(), done: false }
    const begin = performance.now()
    const counting = count(db, progress)
    const appending = append(db, progress)
    const breaking = breakThings(cluster, db, progress)
    await importAll(db, progress)
    const seconds = (performance.now() - begin) / 1_000
    progress.done = true
    const faults = await breaking
    const counted = await counting
    const appended = await appending
    const differences = [...(await compare(db, records)), ...(await compareCounters(db, counted, appended))]
    const rate = Math.round(progress.rows / seconds)
    console.log(
      `run ${run}: ${annotations} annotations as ${progress.rows} rows in ${seconds.toFixed(1)} s (${rate}/s), ` +
        `${counted} counted, ${appended} appended, longest pause between acknowledged writes ${Math.round(progress.longestPauseMs)} ms; ${faults}`,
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
  lastMs: number
  done: boolean
}

/** Seven keys that split the sorted input into eight equal parts, in the form that the command line takes. */
function boundaries(records: readonly AnnotationRecord[]): string[] {
  const sorted = records.map(({ key }) => key).sort((a, b) => (a[0] < b[0] ? -1 : a[0] > b[0] ? 1 : 0))
  return Array.from({ length: RANGES - 1 }, (_, at) => {
    const [locale, emoji] = sorted[Math.floor(((at + 1) * sorted.length) / RANGES)]!
    return JSON.stringify([locale, emoji])
  })
}

async function importAll(db: Holdfast, progress: Progress): Promise<void> {
  const { records } = progress
  let next = 0
  const caller = async (): Promise<void> => {
    while (next < records.length) {
      const { key, value } = records[next++]!
      await db.put(key, value, { codec: 'json' })
      const now = performance.now()
      progress.longestPauseMs = Math.max(progress.longestPauseMs, now - progress.lastMs)
      progress.lastMs = now
      progress.rows++
    }
  }
  await Promise.all(Array.from({ length: CALLERS }, caller))
}

/** Increments by reading and then writing on condition that nobody else wrote. Returns the number of acknowledged increments. */
async function count(db: Holdfast, progress: Progress): Promise<number> {
  await db.put('counter', 0)
  let counted = 0
  while (!progress.done) {
    const entry = (await db.getEntry('counter'))!
    await db.put('counter', (entry.value as number) + 1, { ifVersion: entry.version })
    counted++
  }
  return counted
}

/**
 * Two writers append to one list. If a retry were executed twice, the second execution would fail the condition, the
 * writer would append again, and the list would contain a duplicate.
 */
async function append(db: Holdfast, progress: Progress): Promise<number> {
  await db.put('list', [])
  let appended = 0
  const writer = async (name: string): Promise<void> => {
    for (let n = 0; !progress.done; ) {
      const entry = (await db.getEntry('list'))!
      try {
        await db.put('list', [...(entry.value as string[]), `${name}${n}`], { ifVersion: entry.version })
      } catch (error) {
        if (error instanceof ConditionFailedError) continue
        throw error
      }
      n++
      appended++
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
  }
  await Promise.all([writer('a'), writer('b')])
  return appended
}

async function breakThings(cluster: ProcessCluster, db: Holdfast, progress: Progress): Promise<string> {
  const reached = (part: number): Promise<boolean> =>
    eventually(`${part} of the rows`, 300_000, async () =>
      progress.rows >= progress.records.length * part ? true : null,
    )
  const killed: NodeProcess[] = []
  for (const part of [0.15, 0.45]) {
    await reached(part)
    const node = await cluster.busiestLeader(db)
    await node.kill('SIGKILL')
    killed.push(node)
    await reached(part + 0.1)
    node.start()
  }
  await reached(0.75)
  const stopped = cluster.nodes.find((node) => node !== killed.at(-1))!
  stopped.signal('SIGSTOP')
  await new Promise((resolve) => setTimeout(resolve, STOPPED_MS))
  stopped.signal('SIGCONT')
  return `${killed.length} kills, 1 stop of ${STOPPED_MS / 1_000} s`
}

async function compare(db: Holdfast, records: readonly AnnotationRecord[]): Promise<string[]> {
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

async function compareCounters(db: Holdfast, counted: number, appended: number): Promise<string[]> {
  const differences: string[] = []
  const counter = await db.get('counter')
  if (counter !== counted) differences.push(`counter: ${counted} increments were acknowledged, its value is ${counter}`)
  const list = (await db.get('list')) as string[]
  if (list.length !== appended) differences.push(`list: ${appended} appends were acknowledged, it has ${list.length}`)
  for (const name of ['a', 'b']) {
    const own = list.filter((item) => item.startsWith(name))
    if (own.some((item, at) => item !== `${name}${at}`))
      differences.push(`list: the appends of ${name} are not 0, 1, 2, …`)
  }
  return differences
}
