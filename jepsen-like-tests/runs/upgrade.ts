import { type Build, THIS_BUILD } from '../cluster/builds.js'
import { messageOf, type Scope } from '../runner/command.js'
import { eventually, type NodeProcess, runCli } from '../cluster/processes.js'
import { seeded } from '../runner/random.js'
import { differingDigests, STUCK_AFTER_MS, waitUntilHealthy } from '../cluster/health.js'
import { RollingRestart } from './rolling-restart.js'
import { MixedLoad, WORKLOADS } from './upgrade-load.js'

const META_RANGE = 1
const SLOWLY = { timeout: 60_000 }

interface Options {
  readonly scope: Scope
  readonly old: Build
  /** Checked calls after each restart. */
  readonly calls: number
  readonly timeoutMs: number
  /** Only one node goes back, and none gets snapshots. */
  readonly isShort: boolean
}

/** A rolling upgrade, the way back, and the step that closes it, all under load. Returns the violations. */
export async function upgrade(options: Options): Promise<string[]> {
  const { scope, old, timeoutMs } = options
  const splitAt = WORKLOADS.flatMap((workload) => workload.splitAt)
  const rolling = await RollingRestart.create({ scope, build: old, splitAt, timeoutMs, callers: 8, thinkMs: 10 })
  const load = new MixedLoad({ scope, timeoutMs, builds: [old, THIS_BUILD], endpoints: rolling.cluster.endpoints })
  await load.start()
  const violations = await new Upgrade(options, rolling, load).run()
  return [...violations, ...(await load.finish()), ...(await rolling.finish(timeoutMs))]
}

class Upgrade {
  readonly #options: Options
  readonly #rolling: RollingRestart
  readonly #load: MixedLoad
  readonly #random = seeded(1)
  readonly #violations: string[] = []

  constructor(options: Options, rolling: RollingRestart, load: MixedLoad) {
    this.#options = options
    this.#rolling = rolling
    this.#load = load
  }

  async run(): Promise<string[]> {
    const { old, calls, isShort } = this.#options
    const { cluster, db } = this.#rolling
    const [first, second, last] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess]
    await this.#load.waitForProgress(calls)

    await this.#replace(first, THIS_BUILD)
    if (!isShort) await this.#refill(first)
    await this.#replace(second, THIS_BUILD)
    await this.#isRefused(['--finalize-upgrade'], /runs an older release/)
    await this.#replace(last, THIS_BUILD)
    await this.#isRefused([], /can't go back to release .* Nothing was changed/)
    await this.#load.restartHost(old)

    // That this works shows that the refused steps have left the way back open.
    const others = isShort ? [] : [second, last]
    await this.#replace(first, old)
    if (!isShort) await this.#refill(first)
    for (const node of others) await this.#replace(node, old)
    await this.#load.restartHost(THIS_BUILD)
    for (const node of [first, ...others]) await this.#replace(node, THIS_BUILD)

    const replicas = await this.#replicas()
    await this.#hasUsers('')
    await this.#putUser(['--finalize-upgrade'])
    await this.#whole()
    // After a kill the step may be only in the log, after an orderly stop it is in a checkpoint.
    await this.#refusesOld(first, 'SIGKILL')
    await this.#refusesOld(second, 'SIGTERM')
    await this.#load.waitForProgress(calls)
    await this.#hasUsers('ann')

    const now = await this.#replicas()
    for (const replica of replicas) if (!now.includes(replica)) this.#violations.push(`${replica} was replaced`)
    const ends = cluster.nodes.flatMap(({ unexpectedExits }, index) => unexpectedExits.map(({ description }) => `node ${index + 1} ${description}`))
    return [...this.#violations, ...ends, ...(await differingDigests(db))]
  }

  /** The node then leads the meta range and a split, so that each build writes what the other one has to read. */
  async #replace(node: NodeProcess, build: Build): Promise<void> {
    const { cluster } = this.#rolling.db
    const to = await this.#rolling.restart(node, build)
    const lead = (range: number) =>
      eventually(`a lead on node ${to}`, STUCK_AFTER_MS, () => cluster.transferLeader({ range, to }, SLOWLY).then(() => true))
    await lead(META_RANGE)
    const { range } = await cluster.split(`${WORKLOADS[0]!.splitKey(this.#random)}${this.#random()}`, SLOWLY)
    await lead(range)
    await cluster.configure({ deadAfter: 600_000 + to }, SLOWLY)
    await this.#load.waitForProgress(this.#options.calls)
    console.log(`node ${to} runs ${build.name}`)
  }

  /** The node drops its replicas, and gets snapshots from the others. */
  async #refill(node: NodeProcess): Promise<void> {
    const { cluster, db } = this.#rolling
    const before = await this.#replicas()
    await node.kill('SIGTERM')
    await runCli(['node', 'rejoin', '--data-dir', node.directory], node.build)
    node.start()
    await eventually('a new voter of each range', STUCK_AFTER_MS, async () => {
      const added = (await this.#replicas()).filter((replica) => !before.includes(replica))
      return added.length === before.length / cluster.nodes.length || null
    })
    await this.#whole()
    this.#violations.push(...(await differingDigests(db)))
    console.log(`${node.build.name} has taken snapshots of the other build`)
  }

  #putUser(flags: readonly string[]): Promise<string> {
    const endpoint = ['--endpoint', this.#rolling.cluster.nodes[0]!.clientAddress]
    return runCli(['user', 'put', 'ann', ...flags, ...endpoint, '--timeout', `${SLOWLY.timeout}`])
  }

  async #isRefused(flags: readonly string[], why: RegExp): Promise<void> {
    this.#expect(await this.#putUser(flags).catch(messageOf), why)
  }

  async #hasUsers(expected: string): Promise<void> {
    const names = (await this.#rolling.db.auth.list()).users.map(({ name }) => name).join()
    if (names !== expected) this.#violations.push(`the users are "${names}", expected "${expected}"`)
  }

  async #refusesOld(node: NodeProcess, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    await node.kill(signal)
    node.build = this.#options.old
    node.start()
    await eventually('the refusal of the older build', STUCK_AFTER_MS, async () => !node.isUp || null)
    this.#expect(`after ${signal} the older build ${node.unexpectedExits.pop()?.description}`, /start a newer version on this node/)
    node.build = THIS_BUILD
    node.start()
    await this.#whole()
  }

  #expect(message: string, expected: RegExp): void {
    console.log(message)
    if (!expected.test(message)) this.#violations.push(`got "${message}", expected ${expected}`)
  }

  #whole(): Promise<void> {
    return waitUntilHealthy(this.#rolling.cluster, this.#rolling.db, STUCK_AFTER_MS)
  }

  async #replicas(): Promise<string[]> {
    const { ranges } = await this.#rolling.db.cluster.status(SLOWLY)
    return ranges.flatMap(({ id, members }) =>
      members.filter(({ role }) => role === 'voter').map(({ replica }) => `replica ${replica} of range ${id}`),
    )
  }
}
