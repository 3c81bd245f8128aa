import { randomBytes } from 'node:crypto'
import Table from 'cli-table3'
import { type Holdfast, HoldfastError } from '../../src/client/index.js'
import { CallLoops, valueFor } from '../clients/ledger.js'
import type { Build } from '../cluster/builds.js'
import { STUCK_AFTER_MS, waitUntilHealthy } from '../cluster/health.js'
import { type NodeProcess, ProcessCluster, waitUntil } from '../cluster/processes.js'
import type { Scope } from '../runner/command.js'

const KEYS = 10_000
const VALUE_BYTES = 256
const FAILURES_SHOWN_MAX = 10
const BACKLOG_VALUE_BYTES = 100_000
const BACKLOG_TIMEOUT_MS = 60_000

/** Client latency during one period. */
class LatencyStats {
  calls = 0
  slowestMs = 0
  /** The longest time between two successful calls of any callers. */
  longestPauseMs = 0
  #lastMs = performance.now()

  add(beginMs: number, endMs: number): void {
    this.calls++
    this.slowestMs = Math.max(this.slowestMs, endMs - beginMs)
    this.longestPauseMs = Math.max(this.longestPauseMs, endMs - this.#lastMs)
    this.#lastMs = endMs
  }
}

/** Measurements of one graceful restart. */
interface Restart {
  readonly node: number
  readonly build: string
  readonly leaders: number
  readonly stopMs: number
  readonly startMs: number
  readonly calls: number
  readonly slowestMs: number
  readonly longestPauseMs: number
}

export interface RollingOptions {
  readonly scope: Scope
  readonly callers: number
  readonly thinkMs: number
  readonly timeoutMs: number
  /** The build that creates the cluster. Default: this checkout. */
  readonly build?: Build
  /** Additional split keys, for other workloads on the same cluster. */
  readonly splitAt?: readonly string[]
}

/**
 * Checks that graceful restarts cause no failed or slow calls. Clients continuously read and write eight ranges while
 * each of three nodes in turn is stopped with SIGTERM and restarted.
 */
export class RollingRestart {
  readonly cluster: ProcessCluster
  readonly db: Holdfast
  readonly #failures: string[] = []
  readonly #restarts: Restart[] = []
  #failed = 0
  readonly #callers = new CallLoops()
  readonly #thinkMs: number
  readonly #overall = new LatencyStats()
  #currentRestart = new LatencyStats()

  private constructor(cluster: ProcessCluster, db: Holdfast, thinkMs: number) {
    this.cluster = cluster
    this.db = db
    this.#thinkMs = thinkMs
  }

  static async create(options: RollingOptions): Promise<RollingRestart> {
    const { scope, build, timeoutMs: timeout, splitAt: others = [] } = options
    const own = Array.from({ length: 7 }, (_, index) => keyAt(((index + 1) * KEYS) / 8))
    const onCreated = (created: ProcessCluster): void => scope.defer('processes', () => created.stop())
    const cluster = await ProcessCluster.start({ splitAt: [...own, ...others].sort(), build, onCreated })
    const run = new RollingRestart(cluster, await cluster.connect({ timeout }), options.thinkMs)
    await waitUntilHealthy(cluster, run.db, STUCK_AFTER_MS)
    run.#callers.start(options.callers, (caller, n) => run.#call(caller, n))
    // Warm-up, so that no unoptimised code is measured.
    await pause(3_000)
    run.#overall.slowestMs = 0
    return run
  }

  /** Restarts every node once, with `build` if it is given. */
  async round(build?: Build): Promise<void> {
    for (const node of this.cluster.nodes) {
      await this.restart(node, build)
      await pause(1_000)
    }
  }

  /**
   * Restarts every node once, and writes `missedBytes` while the first is down. Each further node stops as soon as the
   * one before it is ready, and stays down for `downMs`. So calls stall if that readiness was premature.
   */
  async roundWithBacklog(options: { build: Build; missedBytes: number; downMs: number }): Promise<void> {
    const { build, missedBytes, downMs } = options
    const [first, ...others] = this.cluster.nodes
    await this.restart(first!, build, () => this.#writeBacklog(missedBytes))
    for (const node of others) await this.restart(node, build, () => pause(downMs))
  }

  /** Spreads incompressible values over all ranges. */
  async #writeBacklog(bytes: number): Promise<void> {
    for (let n = 0; n * BACKLOG_VALUE_BYTES < bytes; n++) {
      const key = `${keyAt((n * 104_729) % KEYS)}/backlog/${n}`
      await this.db.put(key, randomBytes(BACKLOG_VALUE_BYTES), { timeout: BACKLOG_TIMEOUT_MS })
    }
  }

  /** Stops the load, prints the measurements, and returns the violations. */
  async finish(latencyMsMax: number): Promise<string[]> {
    await this.#callers.stop()
    await this.db.close()
    const table = new Table({
      style: { head: [], border: [] },
      head: ['node', 'build', 'leaderships', 'stop ms', 'startup ms', 'calls', 'slowest call ms', 'longest pause ms'],
    })
    for (const { node, build, leaders, stopMs, startMs, calls, slowestMs, longestPauseMs } of this.#restarts)
      table.push([node, build, leaders, stopMs, startMs, calls, slowestMs, longestPauseMs])
    console.log(table.toString())
    const longest = Math.max(...this.#restarts.map(({ longestPauseMs }) => longestPauseMs))
    const slowestMs = Math.round(this.#overall.slowestMs)
    console.log(
      `${this.#restarts.length} restarts: ${this.#overall.calls} calls, ${this.#failed} failed, ` +
        `slowest ${slowestMs} ms (limit ${latencyMsMax}), longest pause ${longest} ms`,
    )
    return [
      ...this.#failures,
      ...(slowestMs > latencyMsMax ? [`a call took ${slowestMs} ms, the limit is ${latencyMsMax}`] : []),
    ]
  }

  /** Stops the node, runs `whileDown`, and starts `build` on its data. Returns the node's id. */
  async restart(node: NodeProcess, build = node.build, whileDown = async () => {}): Promise<number> {
    const { nodes } = await this.db.cluster.status()
    const report = nodes.find(({ address }) => address === node.clientAddress)!
    this.#currentRestart = new LatencyStats()
    const stats = this.#currentRestart
    const beginMs = performance.now()
    await node.kill('SIGTERM')
    const stopped = performance.now()
    if (node.exitStatus?.code !== 0)
      this.#failures.push(`node ${report.id} exited with ${JSON.stringify(node.exitStatus)}`)
    await whileDown()
    const started = performance.now()
    node.build = build
    node.start()
    // Wait only for /readyz, as an operator would during a rolling upgrade.
    await waitUntil('/readyz', STUCK_AFTER_MS, async () => !node.isUp || (await node.isReady()) || null)
    if (!node.isUp) throw new Error(`node ${report.id} ${node.unexpectedExits.at(-1)?.description}`)
    this.#restarts.push({
      node: report.id,
      build: build.name,
      leaders: report.leaders,
      stopMs: Math.round(stopped - beginMs),
      startMs: Math.round(performance.now() - started),
      calls: stats.calls,
      slowestMs: Math.round(stats.slowestMs),
      longestPauseMs: Math.round(stats.longestPauseMs),
    })
    return report.id
  }

  async #call(caller: number, n: number): Promise<void> {
    const key = keyAt((caller * 7_919 + n * 104_729) % KEYS)
    const beginMs = performance.now()
    try {
      if (n % 2 === 0) await this.db.put(key, valueFor(key, VALUE_BYTES))
      else await this.db.get(key)
      const end = performance.now()
      this.#overall.add(beginMs, end)
      this.#currentRestart.add(beginMs, end)
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error
      this.#failed++
      if (this.#failures.length < FAILURES_SHOWN_MAX)
        this.#failures.push(`${n % 2 === 0 ? 'put' : 'get'} ${key} failed: ${error.code}: ${error.message}`)
    }
    await pause(this.#thinkMs)
  }
}

function keyAt(n: number): string {
  return `key${String(Math.floor(n)).padStart(5, '0')}`
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
