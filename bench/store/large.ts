// Measures one node whose data is ten times its caches. The operating system's page cache is not limited, so on a
// machine with enough memory this measures the CPU cost of a cache miss, and not the disk.
import { join } from 'node:path'
import { eventually, type NodeProcess, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, SkipError } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { storageSizes } from '../../src/store/storage/sizing.js'
import { BareLevel } from '../lib/bare-level.js'
import { MiB } from '../lib/dataset.js'
import { type Measurement, measureLoad } from '../lib/load.js'
import { NodeMetrics } from '../lib/node-metrics.js'
import { cpuSeconds, MemorySampler, writtenBytes } from '../lib/process-stats.js'
import { printTable } from '../lib/report.js'
import { SCAN_ROWS_MAX, Ycsb } from '../lib/ycsb.js'

const DATA_PER_CACHE = 10
const TIMEOUT_MS = 30 * 60_000
const GET_MANY_KEYS = 32
const SAMPLED_KEYS_MAX = 100_000

interface Settings {
  readonly mib: number
  readonly seconds: number
  readonly concurrency: number
  readonly cacheBytes: number
}

interface Result extends Measurement {
  readonly name: string
  /** CPU time per operation of the process that has the database open. */
  readonly cpuUs: number
}

class LargeBenchmark {
  readonly results: Result[] = []
  readonly #node: NodeProcess
  readonly #db: Holdfast
  readonly #settings: Settings
  readonly #data: Ycsb

  constructor(node: NodeProcess, db: Holdfast, settings: Settings) {
    this.#node = node
    this.#db = db
    this.#settings = settings
    this.#data = new Ycsb(settings.mib)
  }

  /** Write amplification counts all that the node writes, WAL included, until compaction has caught up. */
  async load(): Promise<void> {
    const { pid } = this.#node
    const [startMs, writtenBefore] = [performance.now(), writtenBytes(pid)]
    await this.#data.load(this.#db)
    console.log(`loaded ${this.#data.count} rows in ${secondsSince(startMs)} s`)
    const metrics = await this.#waitForCompaction()
    const stalled = metrics.value('holdfast_write_stall_seconds_total').toFixed(1)
    console.log(`compacted after ${secondsSince(startMs)} s, with ${cpuSeconds(pid)} s of CPU, ${stalled} s of stalls`)
    const mib = metrics.value('holdfast_state_size_bytes') / MiB
    console.log(`state: ${mib} MiB in ${metrics.value('holdfast_state_tables')} tables`)
    const factor = (kind: 'written' | 'dirtied'): string =>
      ((writtenBytes(pid)[kind] - writtenBefore[kind]) / this.#data.bytes).toFixed(1)
    console.log(`write amplification: ${factor('written')} by bytes written, ${factor('dirtied')} by pages dirtied`)
  }

  /** Compares uniformly random reads with bare LevelDB on the same files. */
  async compareColdReads(): Promise<void> {
    const [data, db] = [this.#data, this.#db]
    const gets = await this.#measure('cold gets', () => data.get(db, data.uniformRow()))
    const scan = () => data.scan(db, data.uniformRow(), SCAN_ROWS_MAX)
    const scans = await this.#measure(`cold scans of ${SCAN_ROWS_MAX} rows`, scan)
    await this.restart('SIGTERM')
    await this.#waitForCompaction()
    await this.#node.kill('SIGTERM')
    const bare = await this.#measureBare()
    await this.#start()
    printRatio('cold gets to bare seeks', gets, bare.seeks)
    printRatio('cold gets to bare getMany', gets, bare.lookups)
    printRatio('cold scans to bare scans', scans, bare.scans)
  }

  async runWorkloads(): Promise<void> {
    for (const [name, call] of Object.entries(this.#data.workloads(this.#db))) await this.#measure(name, call)
  }

  async restart(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await this.#node.kill(signal)
    const startMs = performance.now()
    await this.#start()
    console.log(`restart after ${signal}: ${secondsSince(startMs)} s, with ${cpuSeconds(this.#node.pid)} s of CPU`)
  }

  async #start(): Promise<void> {
    this.#node.start()
    await eventually('the node is ready', TIMEOUT_MS, async () => (await this.#node.isReady()) || null)
    await this.#data.get(this.#db, this.#data.uniformRow())
  }

  async #measureBare(): Promise<Record<'seeks' | 'scans' | 'lookups', Result>> {
    const data = this.#data
    const bare = await BareLevel.open(join(this.#node.directory, 'state'), storageSizes(this.#settings))
    const keys: Uint8Array[] = []
    const seek = async (): Promise<void> => {
      const key = await bare.read(data.uniformRow(), 1)
      if (keys.length < SAMPLED_KEYS_MAX) keys.push(key)
    }
    const scan = () => bare.read(data.uniformRow(), SCAN_ROWS_MAX)
    const getMany = () =>
      bare.level.getMany(Array.from({ length: GET_MANY_KEYS }, () => keys[data.uniformRow() % keys.length]!))
    const { pid } = process
    try {
      return {
        seeks: await this.#measure('bare seeks', seek, { pid }),
        scans: await this.#measure(`bare scans of ${SCAN_ROWS_MAX} rows`, scan, { pid }),
        // This comes last, because point lookups make LevelDB compact the tables that they miss.
        lookups: await this.#measure('bare getMany of known versions, per key', getMany, { pid, per: GET_MANY_KEYS }),
      }
    } finally {
      await bare.level.close()
    }
  }

  /** Measures a closed loop in which each call of `run` counts as `per` operations. */
  async #measure(name: string, run: () => Promise<unknown>, { pid = this.#node.pid, per = 1 } = {}): Promise<Result> {
    const { concurrency, seconds } = this.#settings
    const workers = Math.ceil(concurrency / per)
    // V8 takes tens of thousands of operations to optimize a path, and the caches are empty after a restart.
    await measureLoad({ concurrency: workers, call: run }, seconds)
    const cpuBefore = cpuSeconds(pid)
    let operations = 0
    const call = (): Promise<unknown> => {
      operations += per
      return run()
    }
    const measured = await measureLoad({ concurrency: workers, call }, seconds)
    const cpuUs = Math.round((1e6 * (cpuSeconds(pid) - cpuBefore)) / operations)
    const result = { ...measured, perSecond: measured.perSecond * per, name, cpuUs }
    this.results.push(result)
    return result
  }

  #waitForCompaction(): Promise<NodeMetrics> {
    return eventually('compaction has caught up', TIMEOUT_MS, async () => {
      const metrics = await NodeMetrics.scrape(this.#node.httpAddress)
      const pending = metrics.value('holdfast_compaction_backlog_bytes') + metrics.value('holdfast_write_buffer_bytes')
      return pending === 0 ? metrics : null
    })
  }
}

await runCommand(
  {
    name: 'bench -- large',
    about: 'Runs YCSB A, B, C and E on a node whose data is ten times its caches, and compares it with bare LevelDB.',
    settings: {
      mib: { value: 1_280, min: 160, max: 40_960, about: 'size of the data in MiB' },
      cache: { value: 0, min: 0, max: 4_096, about: 'cache size in MiB, or 0 for a tenth of the data' },
      seconds: { value: 5, min: 1, max: 120, about: 'duration of each measurement, and of its warm-up' },
      concurrency: { value: 128, min: 1, max: 1_024, about: 'number of concurrent requests' },
    },
    secondsMax: ({ mib, seconds }) => 600 + mib + 20 * seconds,
  },
  async (settings, scope) => {
    if (process.platform !== 'linux') throw new SkipError('this benchmark reads /proc, which this system does not have')
    const cacheMib = settings.cache || Math.floor(settings.mib / DATA_PER_CACHE)
    const cluster = await ProcessCluster.start({
      nodes: 1,
      flags: ['--cache-size', `${cacheMib}MiB`],
      onCreated: (created) => scope.defer('processes', () => created.stop()),
    })
    const node = cluster.nodes[0]!
    const db = await cluster.connect({ timeout: 240_000 })
    scope.defer('client', () => db.close())
    const memory = new MemorySampler(() => [node.pid])
    scope.defer('the memory sampler', () => memory.stop())
    const printMemory = (phase: string): void =>
      console.log(`peak anonymous memory ${phase}: ${Math.round(memory.takePeak() / MiB)} MiB (caches: ${cacheMib})`)

    const benchmark = new LargeBenchmark(node, db, { ...settings, cacheBytes: cacheMib * MiB })
    await benchmark.load()
    printMemory('while loading')
    await benchmark.compareColdReads()
    await benchmark.runWorkloads()
    printMemory('while serving')
    printTable(
      ['workload', 'per second', 'p50 ms', 'p99 ms', 'CPU µs each'],
      benchmark.results.map(({ name, perSecond, p50Ms, p99Ms, cpuUs }) => [name, perSecond, p50Ms, p99Ms, cpuUs]),
    )
    await benchmark.restart('SIGKILL')
    return null
  },
)

/** The client competes with the node for cores, which lowers the ratio of throughputs but not that of CPU times. */
function printRatio(name: string, ours: Result, bare: Result): void {
  const [byRate, byCpu] = [ours.perSecond / bare.perSecond, bare.cpuUs / ours.cpuUs]
  console.log(`${name}: ${byRate.toFixed(2)} by throughput, ${byCpu.toFixed(2)} by CPU time`)
}

function secondsSince(startMs: number): string {
  return ((performance.now() - startMs) / 1_000).toFixed(1)
}
