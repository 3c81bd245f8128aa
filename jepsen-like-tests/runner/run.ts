import { mkdir } from 'node:fs/promises'
import { type Holdfast, HoldfastError } from '../../src/client/index.js'
import { validateHistory } from '../../test/histories/check-history.js'
import { HistoryRecorder } from '../clients/history.js'
import { buildPatched, SHORT_RETENTION, THIS_BUILD } from '../cluster/builds.js'
import { differingDigests, STUCK_AFTER_MS, waitUntilHealthy } from '../cluster/health.js'
import { type ProcessCluster, waitUntil } from '../cluster/processes.js'
import type { Nemesis, NemesisContext } from '../nemeses/types.js'
import type { Network } from '../network/types.js'
import { register } from '../workloads/register.js'
import type { RunningWorkload, Violation, Workload } from '../workloads/types.js'
import { checkKeys } from './checker.js'
import { startTestCluster } from './cluster.js'
import { messageOf, Scope } from './command.js'
import { unmetThresholds } from './coverage.js'
import { pick, seeded } from './random.js'
import { writeHistory, writeReport } from './report.js'
import { NemesisScheduler } from './scheduler.js'
import type { RunOptions, RunResult } from './types.js'
import { selectUsableNemeses } from './usable.js'

const CONNECTIONS = 4
/** The default timeout of calls while faults are injected. */
const TIMEOUT_MS = 3_000
const FINAL_READ_TIMEOUT_MS = 20_000
/** Number of calls that must succeed after the last fault has ended. A transaction takes several requests. */
const CALLS_AFTER_HEALING = { plain: 100, transactions: 20 }
/** Number of commits across ranges that each workload of transactions needs before the faults end. */
const CROSS_RANGE_COMMITS_MIN = 20
/** The fraction of writes that clients abort after sending them, so that every history has indeterminate operations. */
const ABORT_RATIO = 0.08
const POLL_INTERVAL_MS = 100

/**
 * Runs one Jepsen test: starts a cluster, runs the workloads while the nemeses inject faults, waits for recovery, does
 * the final reads, and checks the history. Everything is cleaned up afterwards, except the results in `options.out`.
 */
export async function runJepsen(options: RunOptions, outer: Scope): Promise<RunResult> {
  const scope = new Scope()
  outer.defer(options.name, () => scope.close())
  const run = new JepsenRun(options, scope)
  try {
    return await run.execute()
  } catch (error) {
    throw run.withViolations(error)
  } finally {
    await scope.close()
  }
}

class JepsenRun {
  readonly #options: RunOptions
  readonly #scope: Scope
  readonly #random: () => number
  readonly #history = new HistoryRecorder()
  readonly #violations: Violation[] = []
  readonly #undecided: string[] = []

  constructor(options: RunOptions, scope: Scope) {
    this.#options = options
    this.#scope = scope
    this.#random = seeded(options.seed)
  }

  async execute(): Promise<RunResult> {
    const { name, out, workloads } = this.#options
    const beginMs = performance.now()
    await mkdir(out, { recursive: true })
    const { createNetwork, nodes } = this.#options
    const networkOptions = { scope: this.#scope, nodes, random: seeded(this.#options.seed + 2) }
    const network = await createNetwork(networkOptions, this.#options.nemeses)
    const { skipped, usable: nemeses } = await selectUsableNemeses(this.#options.nemeses, { nodes, network })
    this.#log(`starting ${nodes} nodes: ${network.description}`)
    const { cluster, context } = await this.#startCluster(network, nemeses)
    const running = await this.#startClients(cluster)
    const scheduler = new NemesisScheduler({
      nemeses,
      context,
      history: this.#history,
      successfulCalls: () => this.#history.total().ok,
      onInjected: ({ nemesis, start_ns, description }) =>
        this.#log(`${(start_ns / 1e9).toFixed(1)} s  ${nemesis}: ${description}`),
    })
    let isReported = false
    // Save the history even if the run fails or is interrupted, because it is needed to analyse the failure.
    this.#scope.defer(`the history in ${out}`, async () => {
      if (!isReported) await writeHistory(out, { history: this.#history, scheduler })
    })
    await this.#injectFaults(scheduler, cluster)
    this.#log('all faults are healed; waiting for every replica to catch up')
    const supervise = (): void => this.#supervise(cluster, scheduler)
    const hasRecovered = await this.#waitForRecovery({ cluster, db: context.db, supervise }, running)
    await Promise.all(running.map((workload) => workload.stop()))
    if (hasRecovered) await this.#finalReads({ cluster, supervise }, running)
    supervise()
    this.#log(`checking ${this.#history.operations.length + this.#history.transactions.length} operations`)
    const { violations, undecided } = checkKeys(this.#history.operations)
    this.#violations.push(...violations)
    this.#undecided.push(...undecided.map((key) => `${key}: the linearizability check reached its step limit`))
    this.#checkCoverage()
    const internalErrors = this.#history.errors.get('INTERNAL') ?? 0
    if (internalErrors > 0) this.#reportViolation(`${internalErrors} calls failed with INTERNAL`)
    for (const workload of workloads) {
      const { ok } = this.#history.counts(workload.name)
      if (ok === 0) this.#undecided.push(`${workload.name}: no operation succeeded`)
    }
    const result: RunResult = {
      name,
      verdict: this.#violations.length > 0 ? 'violated' : this.#undecided.length > 0 ? 'undecided' : 'ok',
      violations: this.#violations,
      undecided: this.#undecided,
      skipped,
      history: this.#history,
      scheduler,
      seconds: (performance.now() - beginMs) / 1_000,
    }
    await writeReport(this.#options, result)
    isReported = true
    return result
  }

  /** Adds the violations found so far to an error, since they may explain it. */
  withViolations(error: unknown): unknown {
    if (this.#violations.length === 0) return error
    const found = this.#violations.map(({ description }) => `  ${description}`).join('\n')
    return new Error(`${messageOf(error)}\nviolations so far:\n${found}`, { cause: error })
  }

  async #startCluster(
    network: Network,
    nemeses: readonly Nemesis[],
  ): Promise<{ cluster: ProcessCluster; context: NemesisContext }> {
    const { nodes, out, workloads } = this.#options
    const splitAt = workloads.flatMap((workload) => workload.splitAt).sort()
    const random = seeded(this.#options.seed + 1)
    const mergesRanges = workloads.some((workload) => workload.mergesRanges)
    const build = mergesRanges ? await buildPatched(this.#scope, SHORT_RETENTION) : THIS_BUILD
    const cluster = await startTestCluster({ scope: this.#scope, out, nodes, network, nemeses, splitAt, random, build })
    const db = await this.#connect(cluster, TIMEOUT_MS)
    const splitKey = (): string => pick(random, workloads).splitKey(random)
    const onCallError = (error: unknown): void => {
      if (!(error instanceof HoldfastError)) throw error
      if (error.code === 'INTERNAL') this.#reportViolation(`a nemesis call failed with INTERNAL: ${error.message}`)
    }
    return { cluster, context: { cluster, db, network, random, splitKey, onCallError } }
  }

  async #startClients(cluster: ProcessCluster): Promise<RunningWorkload[]> {
    const connections: Holdfast[] = []
    for (let index = 0; index < CONNECTIONS; index++) connections.push(await this.#connect(cluster, TIMEOUT_MS))
    const context = {
      history: this.#history,
      random: this.#random,
      connection: (caller: number) => connections[caller % CONNECTIONS]!,
      abortRatio: ABORT_RATIO,
    }
    return Promise.all(this.#options.workloads.map((workload) => workload.start(context)))
  }

  async #connect(cluster: ProcessCluster, timeout: number): Promise<Holdfast> {
    const db = await waitUntil('a connection', STUCK_AFTER_MS, () => cluster.connect({ timeout }))
    this.#scope.defer('a connection', () => db.close())
    return db
  }

  /** Injects faults until the coverage thresholds are reached or time runs out. */
  async #injectFaults(scheduler: NemesisScheduler, cluster: ProcessCluster): Promise<void> {
    const { thresholds } = this.#options
    const untilMs = performance.now() + thresholds.secondsMax * 1_000
    const injecting = scheduler.run(() => this.#supervise(cluster, scheduler))
    // A failure ends the polling loop, and is rethrown by the await below.
    let hasFailed = false
    injecting.catch(() => {
      hasFailed = true
    })
    while (!hasFailed && performance.now() < untilMs && this.#unmetThresholds(scheduler).length > 0)
      await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
    scheduler.stop()
    await injecting
    this.#undecided.push(
      ...this.#unmetThresholds(scheduler).map((description) => `after ${thresholds.secondsMax} s: ${description}`),
    )
  }

  /** Marks the run undecided if the register history is too small or one-sided for linearizability to mean much. */
  #checkCoverage(): void {
    const { ok, keys, okPerKey, readRatio, unknownRatio } = this.#options.thresholds
    const operations = this.#history.operations.filter(({ key }) => key.startsWith(`${register.name}/`))
    if (operations.length === 0) return
    const rejection = validateHistory(operations, {
      minSuccessful: ok,
      minBusyKeys: { keys, ok: okPerKey },
      minReadRatio: readRatio,
      minUnknownRatio: unknownRatio,
    })
    if (rejection !== null) this.#undecided.push(`${rejection.reason}: ${rejection.message}`)
  }

  #unmetThresholds(scheduler: NemesisScheduler): string[] {
    const first = this.#options.workloads[0]!
    const unmet = unmetThresholds(this.#options.thresholds, {
      faultSeconds: scheduler.faultMs / 1_000,
      counts: this.#history.counts(first.name),
      neverInjected: scheduler.neverInjected,
    })
    for (const { name, commitsAcrossRanges } of this.#options.workloads) {
      const { crossRange } = this.#history.counts(name)
      if (commitsAcrossRanges && crossRange < CROSS_RANGE_COMMITS_MIN)
        unmet.push(`${crossRange} of ${CROSS_RANGE_COMMITS_MIN} commits of ${name} across ranges`)
    }
    return unmet
  }

  /** Restarts nodes that have exited, and reports each exit that no fault explains. */
  #supervise(cluster: ProcessCluster, scheduler: NemesisScheduler): void {
    for (const [index, node] of cluster.nodes.entries()) {
      for (const exit of node.unexpectedExits.splice(0))
        if (!scheduler.explainsExit(node, exit))
          this.#reportViolation(`node ${index + 1} ${exit.description}; see its log`)
      if (node.unrequestedExitStatus !== null) node.start()
    }
  }

  /**
   * Waits until the healed cluster is healthy and serves all workloads. Otherwise reports a violation and returns
   * false.
   */
  async #waitForRecovery(
    { cluster, db, supervise }: { cluster: ProcessCluster; db: Holdfast; supervise: () => void },
    running: readonly RunningWorkload[],
  ): Promise<boolean> {
    try {
      // The consequences of a fault may appear only now.
      await waitUntilHealthy(cluster, db, STUCK_AFTER_MS, supervise)
      await Promise.all(this.#options.workloads.map((workload) => this.#waitForProgress(workload)))
      for (const workload of running) await this.#waitForCompletion(workload)
      return true
    } catch (error) {
      this.#reportViolation(`the cluster did not recover: ${messageOf(error)}`)
      return false
    }
  }

  /** Waits for more successful calls of a workload. Only a stall times out, so that slow machines pass. */
  async #waitForProgress({ name: workload, commitsAcrossRanges }: Workload): Promise<void> {
    const calls = CALLS_AFTER_HEALING[commitsAcrossRanges ? 'transactions' : 'plain']
    const target = this.#history.counts(workload).ok + calls
    for (let remaining = calls; remaining > 0; remaining = target - this.#history.counts(workload).ok) {
      const description = `a successful call of ${workload} after healing (${calls - remaining} so far)`
      await waitUntil(description, STUCK_AFTER_MS, async () =>
        target - this.#history.counts(workload).ok < remaining ? true : null,
      )
    }
  }

  async #waitForCompletion(workload: RunningWorkload): Promise<void> {
    const whyIncomplete = (): string | null => workload.whyIncomplete?.() ?? null
    await waitUntil('completion of the workload', STUCK_AFTER_MS, async () =>
      whyIncomplete() === null ? true : null,
    ).catch(() => {})
    const reason = whyIncomplete()
    if (reason !== null) this.#undecided.push(reason)
  }

  /** Does the final reads and compares the replicas, after all writers have stopped. */
  async #finalReads(
    { cluster, supervise }: { cluster: ProcessCluster; supervise: () => void },
    running: readonly RunningWorkload[],
  ): Promise<void> {
    const db = await this.#connect(cluster, FINAL_READ_TIMEOUT_MS)
    for (const workload of running) this.#violations.push(...(await workload.check(db)))
    // The final reads may be the first to hit corrupt data, which can make a node exit.
    await waitUntilHealthy(cluster, db, STUCK_AFTER_MS, supervise)
    for (const difference of await differingDigests(db)) this.#reportViolation(difference)
  }

  #log(line: string): void {
    this.#options.log?.(line)
  }

  /** Records a violation unless it is a duplicate, since a node may exit for the same reason at every start. */
  #reportViolation(description: string): void {
    if (this.#violations.some((violation) => violation.description === description)) return
    this.#violations.push({ description, operations: [] })
  }
}
