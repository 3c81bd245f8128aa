import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { App } from '../../src/app/index.js'
import type { Holdfast } from '../../src/client/index.js'
import type { Build } from '../cluster/builds.js'
import { messageOf, type Scope } from '../runner/command.js'
import { HistoryLog } from '../clients/history.js'
import { Callers } from '../clients/ledger.js'
import { eventually } from '../cluster/processes.js'
import { seeded } from '../runner/random.js'
import { judge } from '../runner/verdict.js'
import { STUCK_AFTER_MS } from '../cluster/whole.js'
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
  readonly deadlineMs: number
}

interface Counter {
  add(): Promise<{ count: number; host: string }>
}

/** Checked calls of keys and of entities, by a client of each build, with a host of each build. */
export class MixedLoad {
  readonly #options: Options
  readonly #history = new HistoryLog()
  readonly #clients: Holdfast[] = []
  readonly #apps: App[] = []
  readonly #hosts = new Map<Build, ChildProcess>()
  readonly #callers = new Callers()
  #running: readonly RunningWorkload[] = []
  /** For each counter, what its increments have returned. */
  readonly #counts = Array.from({ length: COUNTERS }, (): number[] => [])
  /** Pairs of a caller's build and a host's that have worked together since `served` began. */
  readonly #pairs = new Set<string>()
  readonly #failures = new Set<string>()

  constructor(options: Options) {
    this.#options = options
  }

  async start(): Promise<void> {
    const { scope, builds, endpoints, deadlineMs: timeout } = this.#options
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
    const context = { history: this.#history, random: seeded(1), connection, hangUps: 0, deadlineMs: timeout }
    this.#running = await Promise.all(WORKLOADS.map((workload) => workload.start(context)))
    this.#callers.start(builds.length, (caller, n) => this.#increment(caller, n % COUNTERS))
  }

  /** Its entities go to the other build's host, and come back. */
  async restartHost(build: Build): Promise<void> {
    const host = this.#hosts.get(build)!
    const gone = once(host, 'exit')
    host.kill('SIGTERM')
    await gone
    await this.#startHost(build)
  }

  /** Resolves after so many more operations on keys, and when each client has been served by each host. */
  async served(calls: number): Promise<void> {
    const goal = this.#history.total().ok + calls
    this.#pairs.clear()
    await eventually('calls of all clients at all hosts', STUCK_AFTER_MS + 10 * calls, async () => {
      return (this.#history.total().ok >= goal && this.#pairs.size === this.#options.builds.length ** 2) || null
    })
  }

  /** Ends the load, and returns the violations. */
  async finish(): Promise<string[]> {
    await Promise.all([this.#callers, ...this.#running].map((each) => each.stop()))
    for (let id = 0; id < COUNTERS; id++) await this.#increment(0, id)
    const found = (await Promise.all(this.#running.map((each) => each.check(this.#clients[0]!)))).flat()
    for (const each of [...this.#apps, ...this.#clients]) await each.close()
    const { operations, errors } = this.#history
    const { findings, undecided } = judge(operations)
    console.log(`checked: ${operations.length} operations on keys, ${this.#counts.flat().length} calls of entities`)
    return [
      ...this.#failures,
      ...[...errors].map(([code, count]) => `${count} calls failed with ${code}`),
      ...[...found, ...findings].map(({ what }) => what),
      ...undecided.map((key) => `the history of ${key} is too long to be checked`),
      ...this.#counts.flatMap((counts, id) => {
        const wrong = counts.sort((a, b) => a - b).findIndex((count, at) => count !== at + 1)
        return wrong < 0 ? [] : [`increment ${wrong + 1} of counter ${id} returned ${counts[wrong]}`]
      }),
    ]
  }

  async #startHost(build: Build): Promise<void> {
    const { name, root } = build
    const host = fork(new URL('./upgrade-host.js', import.meta.url), [name, root, this.#options.endpoints.join(), APP])
    this.#hosts.set(build, host)
    const [said] = await Promise.race([once(host, 'message'), once(host, 'exit')])
    if (said !== 'ready') throw new Error(`the host of ${name} ended with ${said}`)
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
