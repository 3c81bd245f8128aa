// Measures operations whose cost could grow with something other than their job: a scan with the old versions of its
// keys, a watch with the writes to other keys, and a lock with its waiters. One node serves them, and each result is
// checked.
import assert from 'node:assert/strict'
import { THIS_BUILD } from '../../jepsen-like-tests/cluster/builds.js'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { findBuild } from '../lib/find-build.js'
import { forEachConcurrently } from '../lib/load.js'
import { NodeMetrics } from '../lib/node-metrics.js'
import { MemorySampler, schedulerTotals } from '../lib/process-stats.js'
import { median, printTable } from '../lib/report.js'

const KEYS = 1_000
const VERSIONS = 100
const SCANS = 9
const WATCHES = 1_000
const OTHER_PUTS = 30_000
const CALLERS = 8
const TURNS = 160

interface Bench {
  readonly cluster: ProcessCluster
  readonly clients: readonly Holdfast[]
  /** Adds a row to the report: the median of `runs` runs, per each of the `units` that a run consists of. */
  measure(name: string, run: () => Promise<unknown>, options?: { runs?: number; units?: number }): Promise<void>
}

const SECTIONS = { scans: measureScans, watches: measureWatches, locks: measureLocks }

await runCommand(
  {
    name: 'bench -- growth',
    about: 'Measures scans of rewritten keys, watches that resume, and a contended lock, on one node. Needs Linux.',
    settings: {
      only: { value: Object.keys(SECTIONS).join(), about: 'the sections to measure' },
      build: { value: '', about: 'measure another build: a commit, or the directory of a built checkout' },
    },
    secondsMax: () => 900,
  },
  async ({ only, build: buildName }, scope) => {
    const sections = Object.entries(SECTIONS).filter(([name]) => only.split(',').includes(name))
    if (sections.length !== only.split(',').length)
      throw new Error(`--only is ${only}; expected some of ${Object.keys(SECTIONS)}`)
    const build = buildName === '' ? THIS_BUILD : await findBuild(buildName, scope)
    const { connect } = await build.sdk()
    const rows: string[][] = []
    for (const [, section] of sections) {
      const onCreated = (created: ProcessCluster): void => scope.defer('a cluster', () => created.stop())
      const cluster = await ProcessCluster.start({ build, nodes: 1, onCreated })
      const open = (): Promise<Holdfast> => connect({ endpoints: cluster.endpoints, timeout: 60_000 })
      const clients = await Promise.all(Array.from({ length: CALLERS }, open))
      const close = async (): Promise<void> => void (await Promise.all(clients.map((db) => db.close())))
      scope.defer('the clients', close)
      const measure: Bench['measure'] = async (name, run, options) => {
        rows.push([name, ...(await costOf(cluster, run, options))])
        process.stderr.write(`measured ${name}\n`)
      }
      await section({ cluster, clients, measure })
      await close()
      await cluster.stop()
    }
    printTable(['operation', 'ms', "node's CPU ms", 'requests', "node's peak MiB"], rows)
    return null
  },
)

async function costOf(cluster: ProcessCluster, run: () => Promise<unknown>, { runs = 1, units = 1 } = {}) {
  const node = cluster.nodes[0]!
  const totals = async () => ({
    requests: (await NodeMetrics.scrape(node.httpAddress)).requestCount('OK'),
    cpuMs: schedulerTotals([node.pid]).cpuUs / 1_000,
  })
  const memory = new MemorySampler(() => [node.pid], 50)
  try {
    const before = await totals()
    const durationsMs: number[] = []
    for (let n = 0; n < runs; n++) {
      const startMs = performance.now()
      await run()
      durationsMs.push(performance.now() - startMs)
    }
    const after = await totals()
    const perRun = [median(durationsMs), (after.cpuMs - before.cpuMs) / runs, (after.requests - before.requests) / runs]
    return [...perRun.map((value) => (value / units).toFixed(1)), (memory.takePeak() / 2 ** 20).toFixed(0)]
  } finally {
    memory.stop()
  }
}

async function measureScans({ clients, measure }: Bench): Promise<void> {
  const db = clients[0]!
  const numbered = (n: number): string => `${n}`.padStart(6, '0')
  const scattered = (n: number): string => (Math.imul(n + 1, 0x9e3779b1) >>> 0).toString(16)
  const cases = [
    { name: 'written once', prefix: 'a/', versions: 1, keyOf: numbered },
    { name: `written ${VERSIONS} times`, prefix: 'b/', versions: VERSIONS, keyOf: numbered },
    { name: `scattered, written ${VERSIONS} times`, prefix: 'c/', versions: VERSIONS, keyOf: scattered },
  ]
  for (const { name, prefix, versions, keyOf } of cases) {
    for (let value = 1; value <= versions; value++)
      await db.batch(Array.from({ length: KEYS }, (_, n) => ({ put: prefix + keyOf(n), value })))
    const scan = async (reverse: boolean): Promise<void> => {
      const entries = await Array.fromAsync(db.scan({ prefix, reverse }))
      assert.equal(entries.filter(({ value }) => value === versions).length, KEYS)
    }
    const operations = {
      scan: () => scan(false),
      count: async () => assert.equal(await db.count({ prefix }), KEYS),
      'reverse scan': () => scan(true),
    }
    for (const [operation, run] of Object.entries(operations)) {
      await forEachConcurrently(SCANS, run, 1)
      await measure(`${operation} of ${KEYS} keys, ${name}`, run, { runs: SCANS })
    }
  }
}

async function measureWatches({ cluster, clients, measure }: Bench): Promise<void> {
  const db = clients[0]!
  const prefixOf = (n: number): string => `watched/${n}/`
  const firstBatch = async (batches: ReturnType<Holdfast['watch']>, { hasChanges }: { hasChanges: boolean }) => {
    for await (const batch of batches) if (!hasChanges || batch.changes.length > 0) return batch
    assert.fail('a watch has ended')
  }
  const cursors: string[] = []
  await forEachConcurrently(WATCHES, async (n) => {
    cursors[n] = (await firstBatch(db.watch({ prefix: prefixOf(n) }), { hasChanges: false })).cursor
  })
  // This watch makes the node keep the changes in memory.
  const live = firstBatch(db.watch({ prefix: prefixOf(0) }), { hasChanges: true })
  await forEachConcurrently(OTHER_PUTS, (n) => db.put(`other/${n}`, n))
  await db.batch(cursors.map((_, n) => ({ put: `${prefixOf(n)}key`, value: n })))
  await live
  const resume = async (from: string, n: number): Promise<void> => {
    const batches = clients[n % clients.length]!.watch({ prefix: prefixOf(n), from })
    const { changes } = await firstBatch(batches, { hasChanges: true })
    assert.deepEqual(
      changes.map((change) => change.deleted || change.value),
      [n],
    )
  }
  const name = `${WATCHES} watches behind ${OTHER_PUTS} puts`
  await measure(`${name}, from memory`, () => Promise.all(cursors.map(resume)))
  await cluster.nodes[0]!.kill('SIGTERM')
  cluster.nodes[0]!.start()
  await Promise.all(clients.map((client) => client.put('restarted', true)))
  await measure(`${name}, after a restart`, () => Promise.all(cursors.map(resume)))
}

async function measureLocks({ clients, measure }: Bench): Promise<void> {
  let lastToken = 0
  const takeTurns = async (db: Holdfast, turns: number): Promise<void> => {
    for (let turn = 0; turn < turns; turn++) {
      const lock = await db.lock('lock')
      assert.ok(lock.token > lastToken)
      lastToken = lock.token
      await lock.release()
    }
  }
  const cases = {
    'one caller': [clients[0]!],
    [`${CALLERS} callers of one client`]: clients.map(() => clients[0]!),
    [`${CALLERS} clients`]: clients,
  }
  for (const [name, callers] of Object.entries(cases)) {
    const run = () => Promise.all(callers.map((db) => takeTurns(db, TURNS / callers.length)))
    await measure(`a turn at a lock, ${name}`, run, { units: TURNS })
  }
}
