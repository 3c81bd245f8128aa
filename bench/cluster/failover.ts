// Measures how long writes pause when the leader is killed (SIGKILL) or paused (SIGSTOP), and when two or all three
// nodes are killed and immediately restarted. The pause is the longest time between two acknowledged writes of any one
// writer.

import { type NodeProcess, ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, UsageError } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { BUILD_SETTING, buildOptions } from '../lib/find-build.js'
import { findDataLeader, spreadLeaders } from '../lib/leader.js'
import { median, sendResults } from '../lib/report.js'

const WRITERS_MIN = 16
const KEYS = 2_000

interface FaultContext {
  readonly leader: NodeProcess
  readonly others: readonly NodeProcess[]
  readonly load: WriteLoad
}

/** Each function injects a fault and then heals it. */
const faults = {
  kill: async ({ leader, load }: FaultContext) => {
    await leader.kill('SIGKILL')
    await load.waitForProgress()
    leader.start()
  },
  pause: async ({ leader, load }: FaultContext) => {
    leader.signal('SIGSTOP')
    await load.waitForProgress()
    leader.signal('SIGCONT')
  },
  'kill-two': ({ leader, others }: FaultContext) => restart([leader, others[0]!]),
  'kill-all': ({ leader, others }: FaultContext) => restart([leader, ...others]),
}
type Fault = keyof typeof faults

export type FailoverResults = { fault: Fault; rounds: number; medianMs: number; maxMs: number }[]

/** Runs continuous writers, at least one per range, and tracks the longest pause between acknowledgements. */
class WriteLoad {
  longestPauseMs = 0
  readonly #writers: { acknowledged: number; lastAckMs: number }[]
  readonly #running: Promise<unknown>
  readonly #readsBack: boolean
  #isStopped = false

  constructor(db: Holdfast, prefixes: readonly string[], { readsBack }: { readsBack: boolean }) {
    this.#readsBack = readsBack
    const count = Math.max(WRITERS_MIN, prefixes.length)
    this.#writers = Array.from({ length: count }, () => ({ acknowledged: 0, lastAckMs: performance.now() }))
    this.#running = Promise.all(
      this.#writers.map((_, index) => this.#runWriter(db, index, prefixes[index % prefixes.length]!)),
    )
    // Avoid an unhandled rejection: stop() reports the error.
    this.#running.catch(() => {})
  }

  async #runWriter(db: Holdfast, index: number, prefix: string): Promise<void> {
    const writer = this.#writers[index]!
    for (let n = 0; !this.#isStopped; n++) {
      const key = `${prefix}-failover-${index}`
      await db.put(key, n)
      if (this.#readsBack && (await db.get(key)) !== n) throw new Error(`a get of ${key} missed the put before it`)
      const now = performance.now()
      this.longestPauseMs = Math.max(this.longestPauseMs, now - writer.lastAckMs)
      writer.lastAckMs = now
      writer.acknowledged++
    }
  }

  reset(): void {
    this.longestPauseMs = 0
    for (const writer of this.#writers) writer.lastAckMs = performance.now()
  }

  /** Resolves when every writer has had fifty more writes acknowledged. */
  async waitForProgress(): Promise<void> {
    const targets = this.#writers.map(({ acknowledged }) => acknowledged + 50)
    const hasProgressed = () => this.#writers.every(({ acknowledged }, index) => acknowledged >= targets[index]!)
    await waitUntil('steady writes', 60_000, async () => (hasProgressed() ? true : null))
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }
}

await runCommand(
  {
    name: 'bench -- failover',
    about: 'Measures how long writes pause when the leader is killed or paused, and when two or all nodes restart.',
    settings: {
      rounds: { value: 10, min: 1, max: 100, about: 'how often to inject each fault' },
      faults: { value: Object.keys(faults).join(','), about: 'faults to inject' },
      ranges: { value: 1, min: 1, max: 1_000, about: 'number of data ranges' },
      spread: 'spread the leaders over the nodes before each fault',
      gets: 'follow each put with a get, which counts towards the pause',
      build: BUILD_SETTING,
      json: 'print JSON',
    },
    secondsMax: ({ rounds, ranges }) => 120 + 4 * rounds * (60 + ranges / 10),
  },
  async ({ rounds, faults: faultNames, ranges, spread, gets, build, json }, scope) => {
    const chosen = faultNames.split(',').map((name): Fault => {
      if (Object.hasOwn(faults, name)) return name as Fault
      throw new UsageError(`--faults: expected some of ${Object.keys(faults).join(', ')}, got ${name}`)
    })
    /** One key prefix per range. */
    const prefixes = Array.from({ length: ranges }, (_, index) => String(index).padStart(4, '0'))
    const cluster = await ProcessCluster.start({ splitAt: prefixes.slice(1), ...(await buildOptions(build, scope)) })
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect({ timeout: 60_000 })
    scope.defer('the client', () => db.close())
    for (let from = 0; from < KEYS; from += 100) {
      const keys = Array.from({ length: 100 }, (_, index) => `${prefixes[(from + index) % ranges]}-key-${from + index}`)
      await Promise.all(keys.map((key) => db.put(key, key)))
    }
    const load = new WriteLoad(db, prefixes, { readsBack: gets })
    scope.defer('the writers', () => load.stop())
    const rows: FailoverResults = []
    for (const fault of chosen) {
      const pausesMs: number[] = []
      for (let round = 0; round < rounds; round++) {
        if (spread) await waitUntil('the leaders are spread', 60_000, () => spreadLeaders(db))
        pausesMs.push(await measurePause(fault, { cluster, db, load }))
      }
      rows.push({ fault, rounds, medianMs: Math.round(median(pausesMs)), maxMs: Math.round(Math.max(...pausesMs)) })
    }
    if (json) console.log(JSON.stringify(rows))
    else
      for (const row of rows)
        console.log(`${row.fault}: median ${row.medianMs} ms, max ${row.maxMs} ms over ${rounds} rounds`)
    await sendResults(rows)
    return null
  },
)

interface Harness {
  readonly cluster: ProcessCluster
  readonly db: Holdfast
  readonly load: WriteLoad
}

/**
 * Injects one fault that hits the leader of the first data range. Returns the longest write pause until the cluster has
 * recovered.
 */
async function measurePause(fault: Fault, { cluster, db, load }: Harness): Promise<number> {
  const leader = await findDataLeader(cluster, db)
  await load.waitForProgress()
  load.reset()
  await faults[fault]({ leader, others: cluster.nodes.filter((node) => node !== leader), load })
  await waitUntil('all nodes up', 60_000, async () => {
    const { nodes } = await db.cluster.status()
    return nodes.every((node) => node.up) ? true : null
  })
  await load.waitForProgress()
  return load.longestPauseMs
}

/** Kills all the given nodes before restarting any, so that the cluster really loses its quorum. */
async function restart(nodes: readonly NodeProcess[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.kill('SIGKILL')))
  for (const node of nodes) node.start()
}
