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
const APP = 'upgrade'
const COUNTERS = 32
const THINK_MS = 10

interface Options {
  readonly scope: Scope
  readonly builds: readonly Build[]
  readonly endpoints: readonly string[]
  readonly timeoutMs: number
}

interface Counter {
  add(): Promise<{ count: number; host: string }>
}

/**
 * The load of the upgrade test. A client of each build runs key-value workloads and increments counter entities, which
 * are served by a host of each build. No call may fail, and every increment must count exactly once.
 */
export class MixedLoad {
  readonly #options: Options
  readonly #history = new HistoryRecorder()
  readonly #clients: Holdfast[] = []
  readonly #apps: App[] = []
  readonly #hosts = new Map<Build, ChildProcess>()
  readonly #callers = new CallLoops()
  #running: readonly RunningWorkload[] = []
  /** The values that each counter's increments have returned. */
  readonly #counts = Array.from({ length: COUNTERS }, (): number[] => [])
  /** The combinations of client build and host build that have completed a call since `waitForProgress` began. */
  readonly #pairs = new Set<string>()
  readonly #failures = new Set<string>()

  constructor(options: Options) {
    this.#options = options
  }

  async start(): Promise<void> {
    const { scope, builds, endpoints, timeoutMs: timeout } = this.#options
    scope.defer('hosts', () => {
      for (const host of this.#hosts.values()) host.kill('SIGKILL')
    })
    for (const build of builds) {
      await this.#startHost(build)
      const db = await (await build.sdk()).connect({ endpoints, timeout })
      this.#clients.push(db)
      this.#apps.push(await (await build.app()).createApp(db, { name: APP, timeout }))
    }
    const connection = (caller: number) => this.#clients[caller % builds.length]!
    const context = { history: this.#history, random: seeded(1), connection, abortRatio: 0, timeoutMs: timeout }
    this.#running = await Promise.all(WORKLOADS.map((workload) => workload.start(context)))
    this.#callers.start(builds.length, (caller, n) => this.#increment(caller, n % COUNTERS))
  }

  /** Restarts a build's host, so that its entities move to the other build's host and back. */
  async restartHost(build: Build): Promise<void> {
    const host = this.#hosts.get(build)!
    const exited = once(host, 'exit')
    host.kill('SIGTERM')
    await exited
    await this.#startHost(build)
  }

  /** Waits until `calls` more key-value operations have succeeded, and each host has served each client. */
  async waitForProgress(calls: number): Promise<void> {
    const target = this.#history.total().ok + calls
    this.#pairs.clear()
    await waitUntil('calls from every client to every host', STUCK_AFTER_MS + 10 * calls, async () => {
      return (this.#history.total().ok >= target && this.#pairs.size === this.#options.builds.length ** 2) || null
    })
  }

  /** Stops the load, checks the history, and returns the violations. */
  async finish(): Promise<string[]> {
    await Promise.all([this.#callers, ...this.#running].map((each) => each.stop()))
    for (let id = 0; id < COUNTERS; id++) await this.#increment(0, id)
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

  async #startHost(build: Build): Promise<void> {
    const { name, root } = build
    const host = fork(new URL('./upgrade-host.js', import.meta.url), [name, root, this.#options.endpoints.join(), APP])
    this.#hosts.set(build, host)
    const [message] = await Promise.race([once(host, 'message'), once(host, 'exit')])
    if (message !== 'ready') throw new Error(`the host of ${name} exited with code ${message}`)
  }

  async #increment(caller: number, id: number): Promise<void> {
    try {
      const { count, host } = await (this.#apps[caller]!.entity('counter', `${id}`) as unknown as Counter).add()
      this.#counts[id]!.push(count)
      this.#pairs.add(`${caller} ${host}`)
    } catch (error) {
      this.#failures.add(`a call of an entity by ${this.#options.builds[caller]!.name} failed: ${messageOf(error)}`)
    }
    await sleep(THINK_MS)
  }
}
