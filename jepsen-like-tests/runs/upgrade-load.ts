import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { App } from '../../src/app/index.js'
import type { Holdfast } from '../../src/client/index.js'
import { HistoryRecorder } from '../clients/history.js'
import { CallLoops } from '../clients/ledger.js'
import type { Build } from '../cluster/builds.js'
import { STUCK_AFTER_MS } from '../cluster/health.js'
import { waitUntil } from '../cluster/processes.js'
import { checkKeys } from '../runner/checker.js'
import { messageOf, type Scope } from '../runner/command.js'
import { seeded } from '../runner/random.js'
import { batch } from '../workloads/batch.js'
import { register } from '../workloads/register.js'
import { scan } from '../workloads/scan.js'
import type { RunningWorkload } from '../workloads/types.js'

export const WORKLOADS = [register, batch, scan]
const COUNTERS_PER_APP = 16
const THINK_MS = 10

interface Options {
  readonly scope: Scope
  readonly builds: readonly Build[]
  readonly endpoints: readonly string[]
  readonly timeoutMs: number
}

interface Counter {
  add(): Promise<number>
}

/**
 * The load of the upgrade test. A client of each build runs key-value workloads and increments counter entities, which
 * are served by a host of the same build. Each build has its own app, because `rolling-upgrade` tests mixed hosts. No call may
 * fail, and every increment must count exactly once.
 */
export class MixedLoad {
  readonly #options: Options
  readonly #history = new HistoryRecorder()
  readonly #clients: Holdfast[] = []
  readonly #apps: App[] = []
  readonly #hosts: ChildProcess[] = []
  readonly #callers = new CallLoops()
  #running: readonly RunningWorkload[] = []
  /** The values that each counter's increments have returned. */
  readonly #counts: number[][]
  /** The callers that have completed a call since `waitForProgress` began. */
  readonly #served = new Set<number>()
  readonly #failures = new Set<string>()

  constructor(options: Options) {
    this.#options = options
    this.#counts = Array.from({ length: options.builds.length * COUNTERS_PER_APP }, () => [])
  }

  async start(): Promise<void> {
    const { scope, builds, endpoints, timeoutMs: timeout } = this.#options
    scope.defer('hosts', () => {
      for (const host of this.#hosts) host.kill('SIGKILL')
    })
    for (const [index, build] of builds.entries()) {
      const name = `upgrade-${index}`
      await this.#startHost(build, name)
      const db = await (await build.sdk()).connect({ endpoints, timeout })
      this.#clients.push(db)
      this.#apps.push(await (await build.app()).createApp(db, { name, timeout }))
    }
    const connection = (caller: number) => this.#clients[caller % builds.length]!
    const context = { history: this.#history, random: seeded(1), connection, abortRatio: 0, timeoutMs: timeout }
    this.#running = await Promise.all(WORKLOADS.map((workload) => workload.start(context)))
    this.#callers.start(builds.length, (caller, n) =>
      this.#increment(caller * COUNTERS_PER_APP + (n % COUNTERS_PER_APP)),
    )
  }

  /** Waits until `calls` more key-value operations have succeeded, and each host has served its client. */
  async waitForProgress(calls: number): Promise<void> {
    const target = this.#history.total().ok + calls
    this.#served.clear()
    await waitUntil('calls from every client', STUCK_AFTER_MS + 10 * calls, async () => {
      return (this.#history.total().ok >= target && this.#served.size === this.#options.builds.length) || null
    })
  }

  /** Stops the load, checks the history, and returns the violations. */
  async finish(): Promise<string[]> {
    await Promise.all([this.#callers, ...this.#running].map((each) => each.stop()))
    for (const id of this.#counts.keys()) await this.#increment(id)
    const found = (await Promise.all(this.#running.map((each) => each.check(this.#clients[0]!)))).flat()
    for (const each of [...this.#apps, ...this.#clients]) await each.close()
    const { operations, errors } = this.#history
    const { violations, undecided } = checkKeys(operations)
    console.log(`checked: ${operations.length} operations on keys, ${this.#counts.flat().length} calls of entities`)
    return [
      ...this.#failures,
      ...[...errors].map(([code, count]) => `${count} calls failed with ${code}`),
      ...[...found, ...violations].map(({ description }) => description),
      ...undecided.map((key) => `the history of ${key} is too long to be checked`),
      ...this.#counts.flatMap((counts, id) => {
        const wrong = counts.sort((a, b) => a - b).findIndex((count, index) => count !== index + 1)
        return wrong < 0 ? [] : [`increment ${wrong + 1} of counter ${id} returned ${counts[wrong]}`]
      }),
    ]
  }

  async #startHost(build: Build, app: string): Promise<void> {
    const { name, root } = build
    const host = fork(new URL('./upgrade-host.js', import.meta.url), [name, root, this.#options.endpoints.join(), app])
    this.#hosts.push(host)
    const [message] = await Promise.race([once(host, 'message'), once(host, 'exit')])
    if (message !== 'ready') throw new Error(`the host of ${name} exited with code ${message}`)
  }

  async #increment(id: number): Promise<void> {
    const caller = Math.floor(id / COUNTERS_PER_APP)
    try {
      const count = await (this.#apps[caller]!.entity('counter', `${id}`) as unknown as Counter).add()
      this.#counts[id]!.push(count)
      this.#served.add(caller)
    } catch (error) {
      this.#failures.add(`a call of an entity by ${this.#options.builds[caller]!.name} failed: ${messageOf(error)}`)
    }
    await sleep(THINK_MS)
  }
}
