import Table from 'cli-table3'
import { type Holdfast, HoldfastError } from '../../src/client/index.js'
import type { Build } from '../cluster/builds.js'
import type { Scope } from '../runner/command.js'
import { Callers, valueFor } from '../clients/ledger.js'
import { eventually, type NodeProcess, ProcessCluster } from '../cluster/processes.js'
import { STUCK_AFTER_MS, wholeAgain } from '../cluster/whole.js'

const KEYS = 10_000
const VALUE_BYTES = 256
const FAILURES_SHOWN_MAX = 10

/** What callers experienced during some time. */
class Watch {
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

/** The orderly restart of one node, as experienced by callers. */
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
  readonly deadlineMs: number
  /** That makes the cluster. Default: this one. */
  readonly build?: Build
  /** Further cuts, for other loads. */
  readonly splitAt?: readonly string[]
}

/**
 * Three nodes with eight data ranges. Callers read and write all the time while each node in turn is stopped with
 * SIGTERM and restarted.
 */
export class RollingRestart {
  readonly cluster: ProcessCluster
  readonly db: Holdfast
  readonly #failures: string[] = []
  readonly #restarts: Restart[] = []
  #failed = 0
  readonly #callers = new Callers()
  readonly #thinkMs: number
  readonly #whole = new Watch()
  #part = new Watch()

  private constructor(cluster: ProcessCluster, db: Holdfast, thinkMs: number) {
    this.cluster = cluster
    this.db = db
    this.#thinkMs = thinkMs
  }

  static async begin(options: RollingOptions): Promise<RollingRestart> {
    const { scope, build, deadlineMs: timeout, splitAt: others = [] } = options
    const own = Array.from({ length: 7 }, (_, at) => keyAt(((at + 1) * KEYS) / 8))
    const onMade = (made: ProcessCluster): void => scope.defer('processes', () => made.stop())
    const cluster = await ProcessCluster.start({ splitAt: [...own, ...others].sort(), build, onMade })
    const run = new RollingRestart(cluster, await cluster.connect({ timeout }), options.thinkMs)
    await wholeAgain(cluster, run.db, STUCK_AFTER_MS)
    run.#callers.start(options.callers, (caller, n) => run.#call(caller, n))
    // Warm-up, so that no unoptimised code is measured.
    await pause(3_000)
    run.#whole.slowestMs = 0
    return run
  }

  /** Restarts every node once. */
  async round(): Promise<void> {
    for (const node of this.cluster.nodes) {
      await this.restart(node)
      await pause(1_000)
    }
  }

  /** Ends the load, prints what it has seen, and returns the violations. `barMs`: the longest time a call may take. */
  async finish(barMs: number): Promise<string[]> {
    await this.#callers.stop()
    await this.db.close()
    const table = new Table({
      style: { head: [], border: [] },
      head: ['node', 'starts as', 'led', 'stop ms', 'to ready ms', 'calls', 'slowest call ms', 'longest pause ms'],
    })
    for (const { node, build, leaders, stopMs, startMs, calls, slowestMs, longestPauseMs } of this.#restarts)
      table.push([node, build, leaders, stopMs, startMs, calls, slowestMs, longestPauseMs])
    console.log(table.toString())
    const longest = Math.max(...this.#restarts.map(({ longestPauseMs }) => longestPauseMs))
    const slowestMs = Math.round(this.#whole.slowestMs)
    console.log(
      `${this.#restarts.length} restarts: ${this.#whole.calls} calls, ${this.#failed} failed, ` +
        `slowest ${slowestMs} ms (bar ${barMs}), longest pause ${longest} ms`,
    )
    return [...this.#failures, ...(slowestMs > barMs ? [`a call took ${slowestMs} ms, the limit is ${barMs}`] : [])]
  }

  /** Stops the node, and starts `build` on its data. Returns the node's id. */
  async restart(node: NodeProcess, build = node.build): Promise<number> {
    const { nodes } = await this.db.cluster.status()
    const report = nodes.find(({ address }) => address === node.clientAddress)!
    this.#part = new Watch()
    const part = this.#part
    const begin = performance.now()
    await node.end('SIGTERM')
    const stopped = performance.now()
    if (node.ended?.code !== 0) this.#failures.push(`node ${report.id} ended with ${JSON.stringify(node.ended)}`)
    node.build = build
    node.start()
    // Waits for the node's own answer, like an operator during an update.
    await eventually('/readyz', STUCK_AFTER_MS, async () => !node.isUp || (await node.isReady()) || null)
    if (!node.isUp) throw new Error(`node ${report.id} ${node.ownEnds.at(-1)?.what}`)
    this.#restarts.push({
      node: report.id,
      build: build.name,
      leaders: report.leaders,
      stopMs: Math.round(stopped - begin),
      startMs: Math.round(performance.now() - stopped),
      calls: part.calls,
      slowestMs: Math.round(part.slowestMs),
      longestPauseMs: Math.round(part.longestPauseMs),
    })
    return report.id
  }

  async #call(caller: number, n: number): Promise<void> {
    const key = keyAt((caller * 7_919 + n * 104_729) % KEYS)
    const begin = performance.now()
    try {
      if (n % 2 === 0) await this.db.put(key, valueFor(key, VALUE_BYTES))
      else await this.db.get(key)
      const end = performance.now()
      this.#whole.add(begin, end)
      this.#part.add(begin, end)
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
