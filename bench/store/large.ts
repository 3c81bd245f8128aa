// Measures a cluster whose data is larger than its caches. The operating system's page cache is not limited, so on a
// machine with enough memory this measures the CPU cost of a cache miss, and not the disk.
import { join } from 'node:path'
import { type NodeProcess, ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, SkipError } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { storageSizes } from '../../src/store/storage/sizing.js'
import { BareLevel } from '../lib/bare-level.js'
import { MiB } from '../lib/dataset.js'
import { BUILD_SETTING, buildOptions } from '../lib/find-build.js'
import { type Measurement, measureWarmLoad, warmUp } from '../lib/load.js'
import { NodeMetrics } from '../lib/node-metrics.js'
import { cpuSeconds, MemorySampler, writtenBytes } from '../lib/process-stats.js'
import { printTable, sendResults } from '../lib/report.js'
import { SCAN_ROWS_MAX, Ycsb } from '../lib/ycsb.js'

const TIMEOUT_MS = 30 * 60_000
const GET_MANY_KEYS = 32
/** Fewer than for gets that hit the cache, because a scan that misses it is fifty times as slow. */
const WARM_UP_CALLS = 10_000
const SAMPLED_KEYS_MAX = 100_000

interface Settings {
  readonly rows: number
  readonly seconds: number
  readonly concurrency: number
  readonly cacheBytes: number
  readonly 'gets-only': boolean
}

interface Result extends Measurement {
  readonly name: string
  /** CPU time per operation of all nodes, or of bare LevelDB. */
  readonly cpuUs: number
  /** The rate at the beginning of the warm-up, if there is one. */
  readonly firstPerSecond?: number
}

export type LargeResults = readonly Result[]

interface MeasureOptions {
  /** Returns the CPU time in seconds so far. Default: that of all nodes. */
  readonly cpu?: () => number
  readonly per?: number
  readonly seconds?: number
  readonly skipsWarmUp?: boolean
}

class LargeBenchmark {
  readonly results: Result[] = []
  readonly #nodes: readonly NodeProcess[]
  readonly #db: Holdfast
  readonly #settings: Settings
  readonly #data: Ycsb

  constructor(nodes: readonly NodeProcess[], db: Holdfast, settings: Settings) {
    this.#nodes = nodes
    this.#db = db
    this.#settings = settings
    this.#data = new Ycsb(settings.rows)
  }

  /** Loads the data, and measures gets while the nodes are still compacting it, as in a cluster that is in use. */
  async loadAndGet(): Promise<Result> {
    const { concurrency, seconds } = this.#settings
    const startMs = performance.now()
    await this.#data.load(this.#db, concurrency)
    console.log(`loaded ${this.#data.count} rows in ${secondsSince(startMs)} s, with ${this.#cpuSeconds()} s of CPU`)
    const gets = await this.#measure('cold gets right after the load', this.#get, {
      seconds: 2 * seconds,
      skipsWarmUp: true,
    })
    for (const node of this.#nodes) this.#printWrites(node, await waitForCompaction(node))
    return gets
  }

  /** Write amplification counts all that the node has written, until compaction has caught up. */
  #printWrites({ pid }: NodeProcess, metrics: NodeMetrics): void {
    const factor = (bytes: number): string => (bytes / this.#data.bytes).toFixed(1)
    const { written, dirtied } = writtenBytes(pid)
    const wal = factor(metrics.value('holdfast_wal_batch_bytes_sum'))
    const stalled = metrics.value('holdfast_write_stall_seconds_total').toFixed(1)
    const mib = Math.round(metrics.value('holdfast_state_size_bytes') / MiB)
    console.log(
      `write amplification: ${factor(written)} by bytes written to files and sockets (${wal} in WAL batches), ` +
        `${factor(dirtied)} by pages dirtied; ${mib} MiB of state, ${stalled} s of stalls`,
    )
  }

  /** Compares uniformly random reads with bare LevelDB on the files of the first node. */
  async compareColdReads(earlyGets: Result): Promise<void> {
    const data = this.#data
    const gets = await this.#measure('cold gets after compaction', this.#get)
    const scan = () => data.scan(this.#db, data.uniformRow(), SCAN_ROWS_MAX)
    const scans = await this.#maybeMeasureScans('cold', scan)
    await this.restart('SIGTERM')
    await waitForCompaction(this.#nodes[0]!)
    await Promise.all(this.#nodes.map((node) => node.kill('SIGTERM')))
    const bare = await this.#measureBare()
    await this.#start(this.#nodes)
    printRatio('cold gets right after the load to bare seeks', earlyGets, bare.seeks)
    printRatio('cold gets after compaction to bare seeks', gets, bare.seeks)
    printRatio('cold gets after compaction to bare getMany', gets, bare.lookups)
    if (scans !== null && bare.scans !== null) printRatio('cold scans to bare scans', scans, bare.scans)
  }

  async runWorkloads(): Promise<void> {
    for (const [name, call] of Object.entries(this.#data.workloads(this.#db))) await this.#measure(name, call)
  }

  /** Restarts the first node. */
  async restart(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const node = this.#nodes[0]!
    await node.kill(signal)
    const startMs = performance.now()
    await this.#start([node])
    console.log(`restart after ${signal}: ${secondsSince(startMs)} s, with ${cpuSeconds(node.pid)} s of CPU`)
  }

  readonly #get = (): Promise<void> => this.#data.get(this.#db, this.#data.uniformRow())
  readonly #cpuSeconds = (): number => Math.round(100 * sum(this.#nodes.map(({ pid }) => cpuSeconds(pid)))) / 100

  async #start(nodes: readonly NodeProcess[]): Promise<void> {
    for (const node of nodes) node.start()
    for (const node of nodes)
      await waitUntil('the node is ready', TIMEOUT_MS, async () => (await node.isReady()) || null)
    await this.#get()
  }

  async #measureBare(): Promise<{ seeks: Result; scans: Result | null; lookups: Result }> {
    const data = this.#data
    const bare = await BareLevel.open(join(this.#nodes[0]!.directory, 'state'), storageSizes(this.#settings))
    const keys: Uint8Array[] = []
    const seek = async (): Promise<void> => {
      const key = await bare.read(data.uniformRow(), 1)
      if (keys.length < SAMPLED_KEYS_MAX) keys.push(key)
    }
    const scan = () => bare.read(data.uniformRow(), SCAN_ROWS_MAX)
    const getMany = () =>
      bare.level.getMany(Array.from({ length: GET_MANY_KEYS }, () => keys[data.uniformRow() % keys.length]!))
    const cpu = (): number => cpuSeconds(process.pid)
    try {
      return {
        seeks: await this.#measure('bare seeks', seek, { cpu }),
        scans: await this.#maybeMeasureScans('bare', scan, { cpu }),
        // This comes last, because point lookups make LevelDB compact the tables that they miss.
        lookups: await this.#measure('bare getMany of known versions, per key', getMany, { cpu, per: GET_MANY_KEYS }),
      }
    } finally {
      await bare.level.close()
    }
  }

  async #maybeMeasureScans(
    kind: string,
    scan: () => Promise<unknown>,
    options?: MeasureOptions,
  ): Promise<Result | null> {
    if (this.#settings['gets-only']) return null
    return this.#measure(`${kind} scans of ${SCAN_ROWS_MAX} rows`, scan, options)
  }

  /** Measures a closed loop in which each call of `run` counts as `per` operations. */
  async #measure(name: string, run: () => Promise<unknown>, options: MeasureOptions = {}): Promise<Result> {
    const { cpu = this.#cpuSeconds, per = 1, seconds = this.#settings.seconds, skipsWarmUp = false } = options
    const workers = Math.ceil(this.#settings.concurrency / per)
    // V8 takes thousands of operations to optimize a path, and the caches are empty after a restart.
    const first = skipsWarmUp ? null : await warmUp({ concurrency: workers, call: run }, WARM_UP_CALLS)
    const cpuBefore = cpu()
    let operations = 0
    const call = (): Promise<unknown> => {
      operations += per
      return run()
    }
    const measured = await measureWarmLoad({ concurrency: workers, call }, seconds)
    const cpuUs = Math.round((1e6 * (cpu() - cpuBefore)) / operations)
    const result = {
      ...measured,
      perSecond: measured.perSecond * per,
      name,
      cpuUs,
      ...(first && { firstPerSecond: first.perSecond * per }),
    }
    this.results.push(result)
    return result
  }
}

await runCommand(
  {
    name: 'bench -- large',
    about: 'Loads a cluster with more data than its caches hold, compares reads with bare LevelDB, and runs YCSB.',
    settings: {
      rows: { value: 630_000, min: 10_000, max: 40_000_000, about: 'number of rows of 1 KiB' },
      nodes: { value: 3, min: 1, max: 5, about: 'number of nodes, each with a replica of every range' },
      cache: { value: 128, min: 16, max: 4_096, about: 'cache size of each node in MiB' },
      seconds: { value: 5, min: 1, max: 120, about: 'duration of each measurement' },
      concurrency: { value: 128, min: 1, max: 1_024, about: 'number of concurrent requests' },
      'gets-only': 'measure only cold gets, without scans, YCSB and the last restart',
      build: BUILD_SETTING,
    },
    secondsMax: ({ rows, seconds }) => 900 + rows / 200 + 30 * seconds,
  },
  async (settings, scope) => {
    if (process.platform !== 'linux') throw new SkipError('this benchmark reads /proc, which this system does not have')
    const cluster = await ProcessCluster.start({
      nodes: settings.nodes,
      build: (await buildOptions(settings.build, scope)).build,
      flags: ['--cache-size', `${settings.cache}MiB`],
      onCreated: (created) => scope.defer('processes', () => created.stop()),
    })
    const db = await cluster.connect({ timeout: 240_000 })
    scope.defer('client', () => db.close())
    const memory = new MemorySampler(() => cluster.nodes.map(({ pid }) => pid))
    scope.defer('the memory sampler', () => memory.stop())
    const printMemory = (phase: string): void =>
      console.log(`peak anonymous memory of a node ${phase}: ${Math.round(memory.takePeak() / MiB)} MiB`)

    const benchmark = new LargeBenchmark(cluster.nodes, db, { ...settings, cacheBytes: settings.cache * MiB })
    const earlyGets = await benchmark.loadAndGet()
    printMemory('while loading')
    await benchmark.compareColdReads(earlyGets)
    if (!settings['gets-only']) await benchmark.runWorkloads()
    printMemory('while serving')
    printTable(
      ['workload', 'per second', 'before the warm-up', 'p50 ms', 'p99 ms', 'CPU µs each'],
      benchmark.results.map((row) => [
        row.name,
        row.perSecond,
        row.firstPerSecond ?? '',
        row.p50Ms,
        row.p99Ms,
        row.cpuUs,
      ]),
    )
    if (!settings['gets-only']) await benchmark.restart('SIGKILL')
    await sendResults<LargeResults>(benchmark.results)
    return null
  },
)

function waitForCompaction(node: NodeProcess): Promise<NodeMetrics> {
  return waitUntil('compaction has caught up', TIMEOUT_MS, async () => {
    const metrics = await NodeMetrics.scrape(node.httpAddress)
    const pending = metrics.value('holdfast_compaction_backlog_bytes') + metrics.value('holdfast_write_buffer_bytes')
    return pending === 0 ? metrics : null
  })
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

/** The client competes with the nodes for cores, which lowers the ratio of throughputs but not that of CPU times. */
function printRatio(name: string, ours: Result, bare: Result): void {
  const [byRate, byCpu] = [ours.perSecond / bare.perSecond, bare.cpuUs / ours.cpuUs]
  console.log(`${name}: ${byRate.toFixed(2)} by throughput, ${byCpu.toFixed(2)} by CPU time`)
}

function secondsSince(startMs: number): string {
  return ((performance.now() - startMs) / 1_000).toFixed(1)
}
