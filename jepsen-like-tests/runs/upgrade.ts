/**
 * The old build creates a cluster of three nodes. A client of each build runs the `register`, `batch` and `scan`
 * workloads, and increments counter entities on a host of the same build. Meanwhile:
 *
 * 1. The nodes are upgraded one by one, rolled back, and upgraded again. Each restarted node becomes the leader of the
 *    meta range and of a newly split range, so that each build applies the other's entries. A node of each build
 *    discards its data and receives snapshots from the other build.
 * 2. `holdfast node finalize-upgrade` must fail while a node runs the old build.
 * 3. After finalizing, the old build must fail to start, both on a killed node and on a gracefully stopped one. The new
 *    build must then resume with the same replicas.
 *
 * No call may fail, the history must be linearizable, and each increment must count exactly once.
 */
import { HistoryRecorder } from '../clients/history.js'
import { type Build, THIS_BUILD } from '../cluster/builds.js'
import { differingDigests, STUCK_AFTER_MS, waitUntilHealthy } from '../cluster/health.js'
import { type NodeProcess, runCli, waitUntil } from '../cluster/processes.js'
import { checkKeys } from '../runner/checker.js'
import { messageOf, type Scope } from '../runner/command.js'
import { seeded } from '../runner/random.js'
import { merge } from '../workloads/merge.js'
import { RollingRestart } from './rolling-restart.js'
import { MixedLoad, WORKLOADS } from './upgrade-load.js'

const META_RANGE = 1
const LONG_TIMEOUT = { timeout: 60_000 }

interface UpgradeOptions {
  readonly scope: Scope
  readonly oldBuild: Build
  /** The build that the nodes are upgraded to. It must support a newer range version than `oldBuild`. */
  readonly newBuild: Build
  /** Like `newBuild`, but with a retention that lets ranges merge within seconds. */
  readonly mergingBuild: Build
  /** How many calls must succeed after each restart. */
  readonly calls: number
  readonly timeoutMs: number
  /** Rolls back only one node, and skips the snapshot transfers between builds. */
  readonly isShort: boolean
}

/** Tests a rolling upgrade, a rollback, a second upgrade and its finalization, all under load. Returns the violations. */
export async function runUpgrade(options: UpgradeOptions): Promise<string[]> {
  const { scope, oldBuild, timeoutMs } = options
  const splitAt = WORKLOADS.flatMap((workload) => workload.splitAt)
  const rolling = await RollingRestart.create({ scope, build: oldBuild, splitAt, timeoutMs, callers: 8, thinkMs: 10 })
  const load = new MixedLoad({ scope, timeoutMs, builds: [oldBuild, THIS_BUILD], endpoints: rolling.cluster.endpoints })
  await load.start()
  const violations = await new UpgradeRun(options, rolling, load).run()
  violations.push(...(await load.finish()))
  violations.push(...(await mergeRanges(rolling, options)))
  return [...violations, ...(await rolling.finish(timeoutMs))]
}

/** Runs the merge workload in the upgraded cluster until some ranges have merged. */
async function mergeRanges(rolling: RollingRestart, { mergingBuild, timeoutMs }: UpgradeOptions): Promise<string[]> {
  const { cluster, db } = rolling
  for (const node of cluster.nodes) await rolling.restart(node, mergingBuild)
  const history = new HistoryRecorder()
  const running = await merge.start({ history, random: seeded(2), connection: () => db, abortRatio: 0, timeoutMs })
  await waitUntil('merges', STUCK_AFTER_MS, async () => running.whyIncomplete?.() === null || null)
  await running.stop()
  const found = [...(await running.check(db)), ...checkKeys(history.operations).violations]
  await waitUntilHealthy(cluster, db, STUCK_AFTER_MS)
  console.log('empty ranges were merged')
  return [...found.map(({ description }) => description), ...(await differingDigests(db))]
}

class UpgradeRun {
  readonly #options: UpgradeOptions
  readonly #rolling: RollingRestart
  readonly #load: MixedLoad
  readonly #random = seeded(1)
  readonly #violations: string[] = []

  constructor(options: UpgradeOptions, rolling: RollingRestart, load: MixedLoad) {
    this.#options = options
    this.#rolling = rolling
    this.#load = load
  }

  async run(): Promise<string[]> {
    const { oldBuild, newBuild, calls, isShort } = this.#options
    const { cluster, db } = this.#rolling
    const [first, second, last] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess]
    await this.#runCli(['user', 'put', 'ann'], oldBuild)
    await this.#load.waitForProgress(calls)

    await this.#switchBuild(first, newBuild)
    if (!isShort) await this.#restoreFromSnapshots(first)
    await this.#switchBuild(second, newBuild)
    this.#expect(await this.#finalize().catch(messageOf), /runs an older release/)
    await this.#switchBuild(last, newBuild)

    // All nodes run the new build, but the upgrade is not finalized, so a rollback must still work.
    const others = isShort ? [] : [second, last]
    await this.#switchBuild(first, oldBuild)
    if (!isShort) await this.#restoreFromSnapshots(first)
    for (const node of others) await this.#switchBuild(node, oldBuild)
    for (const node of [first, ...others]) await this.#switchBuild(node, newBuild)

    const replicas = await this.#voters()
    await this.#finalize()
    await this.#waitUntilHealthy()
    // After SIGKILL the new version may be only in the Raft log. After SIGTERM it is in a checkpoint.
    await this.#expectDowngradeFails(first, 'SIGKILL')
    await this.#expectDowngradeFails(second, 'SIGTERM')
    await this.#load.waitForProgress(calls)
    this.#expect(`users: ${(await db.auth.list()).users.map(({ name }) => name).join()}`, /^users: ann$/)

    const finalReplicas = await this.#voters()
    for (const replica of replicas)
      if (!finalReplicas.includes(replica)) this.#violations.push(`${replica} was replaced`)
    const exits = cluster.nodes.flatMap(({ unexpectedExits }, index) =>
      unexpectedExits.map(({ description }) => `node ${index + 1} ${description}`),
    )
    return [...this.#violations, ...exits, ...(await differingDigests(db))]
  }

  /**
   * Restarts a node with `build`, and makes it the leader of the meta range and of a newly split range, so that each
   * build writes entries that the other has to apply.
   */
  async #switchBuild(node: NodeProcess, build: Build): Promise<void> {
    const { cluster } = this.#rolling.db
    const to = await this.#rolling.restart(node, build)
    const makeLeader = (range: number) =>
      waitUntil(`a leadership transfer to node ${to}`, STUCK_AFTER_MS, () =>
        cluster.transferLeader({ range, to }, LONG_TIMEOUT).then(() => true),
      )
    await makeLeader(META_RANGE)
    const { range } = await cluster.split(`${WORKLOADS[0]!.splitKey(this.#random)}${this.#random()}`, LONG_TIMEOUT)
    await makeLeader(range)
    await cluster.configure({ deadAfter: 600_000 + to }, LONG_TIMEOUT)
    await this.#load.waitForProgress(this.#options.calls)
    console.log(`node ${to} runs ${build.name}`)
  }

  /** Discards a node's replicas, so that it receives snapshots from the nodes that run the other build. */
  async #restoreFromSnapshots(node: NodeProcess): Promise<void> {
    const { cluster, db } = this.#rolling
    const before = await this.#voters()
    await node.kill('SIGTERM')
    await runCli(['node', 'rejoin', '--data-dir', node.directory], node.build)
    node.start()
    await waitUntil('a new voter of each range', STUCK_AFTER_MS, async () => {
      const added = (await this.#voters()).filter((replica) => !before.includes(replica))
      return added.length === before.length / cluster.nodes.length || null
    })
    await this.#waitUntilHealthy()
    this.#violations.push(...(await differingDigests(db)))
    console.log(`${node.build.name} has installed snapshots from the other build`)
  }

  #finalize(): Promise<string> {
    return this.#runCli(['node', 'finalize-upgrade'], this.#options.newBuild)
  }

  #runCli(args: readonly string[], build: Build): Promise<string> {
    const endpoint = this.#rolling.cluster.nodes[0]!.clientAddress
    return runCli([...args, '-e', endpoint, '--timeout', `${LONG_TIMEOUT.timeout}`], build)
  }

  /** Checks that the old build exits on this node's data, and that the new build then resumes with it. */
  async #expectDowngradeFails(node: NodeProcess, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    await node.kill(signal)
    node.build = this.#options.oldBuild
    node.start()
    await waitUntil('the old build to exit', STUCK_AFTER_MS, async () => !node.isUp || null)
    this.#expect(
      `after ${signal} the older build ${node.unexpectedExits.pop()?.description}`,
      /start a newer version on this node/,
    )
    node.build = this.#options.newBuild
    node.start()
    await this.#waitUntilHealthy()
  }

  #expect(message: string, expected: RegExp): void {
    console.log(message)
    if (!expected.test(message)) this.#violations.push(`got "${message}", expected ${expected}`)
  }

  #waitUntilHealthy(): Promise<void> {
    return waitUntilHealthy(this.#rolling.cluster, this.#rolling.db, STUCK_AFTER_MS)
  }

  async #voters(): Promise<string[]> {
    const { ranges } = await this.#rolling.db.cluster.status(LONG_TIMEOUT)
    return ranges.flatMap(({ id, members }) =>
      members.filter(({ role }) => role === 'voter').map(({ replica }) => `replica ${replica} of range ${id}`),
    )
  }
}
