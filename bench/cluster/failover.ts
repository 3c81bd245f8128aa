// npm run bench -- failover [--times N] [--faults kill,stop,kill-two,kill-all] [--ranges N] [--json]
// Measures how long writes pause when the leading node is killed (-9) or stopped (SIGSTOP), and when two or all three
// nodes are killed and restarted at once, as after a power cut. Callers write without pauses; the result is the longest
// time between two acknowledged writes of one caller. Prints median and maximum.
import { runCommand, UsageError } from '../../jepsen-like-tests/runner/command.js'
import { eventually, type NodeProcess, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import type { Holdfast } from '../../src/client/index.js'

const CALLERS_MIN = 16
const KEYS = 2_000

interface Strike {
  readonly leader: NodeProcess
  readonly others: readonly NodeProcess[]
  readonly load: Load
}

/** Each causes the fault and then ends it. */
const faults = {
  kill: async ({ leader, load }: Strike) => {
    await leader.kill('SIGKILL')
    await load.steady()
    leader.start()
  },
  stop: async ({ leader, load }: Strike) => {
    leader.signal('SIGSTOP')
    await load.steady()
    leader.signal('SIGCONT')
  },
  'kill-two': ({ leader, others }: Strike) => restart([leader, others[0]!]),
  'kill-all': ({ leader, others }: Strike) => restart([leader, ...others]),
}
type Fault = keyof typeof faults

/** Callers that write without pauses, at least one per range. */
class Load {
  longestPauseMs = 0
  readonly #callers: { acknowledged: number; lastMs: number }[]
  readonly #running: Promise<unknown>
  #isStopped = false

  constructor(db: Holdfast, prefixes: readonly string[]) {
    const count = Math.max(CALLERS_MIN, prefixes.length)
    this.#callers = Array.from({ length: count }, () => ({ acknowledged: 0, lastMs: performance.now() }))
    this.#running = Promise.all(this.#callers.map((_, at) => this.#call(db, at, prefixes[at % prefixes.length]!)))
    // The error is reported by whoever waits for the end.
    this.#running.catch(() => {})
  }

  async #call(db: Holdfast, at: number, prefix: string): Promise<void> {
    const caller = this.#callers[at]!
    for (let n = 0; !this.#isStopped; n++) {
      await db.put(`${prefix}-failover-${at}`, n)
      const now = performance.now()
      this.longestPauseMs = Math.max(this.longestPauseMs, now - caller.lastMs)
      caller.lastMs = now
      caller.acknowledged++
    }
  }

  reset(): void {
    this.longestPauseMs = 0
    for (const caller of this.#callers) caller.lastMs = performance.now()
  }

  /** Resolves when every caller has had fifty more writes acknowledged. */
  async steady(): Promise<void> {
    const enough = this.#callers.map(({ acknowledged }) => acknowledged + 50)
    const isSteady = () => this.#callers.every(({ acknowledged }, at) => acknowledged >= enough[at]!)
    await eventually('steady writes', 60_000, async () => (isSteady() ? true : null))
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }
}

await runCommand(
  {
    name: 'bench -- failover',
    about:
      'How long writes pause when the leader is killed or stopped, and when two or all nodes are killed and started again.',
    settings: {
      times: { value: 10, min: 1, max: 100, about: 'faults of each kind' },
      faults: { value: Object.keys(faults).join(','), about: 'kinds of faults' },
      ranges: { value: 1, min: 1, max: 1_000, about: 'data ranges, each with its own caller' },
      json: 'print JSON',
    },
    secondsMax: ({ times, ranges }) => 120 + 4 * times * (60 + ranges / 10),
  },
  async ({ times, faults: named, ranges, json }, scope) => {
    const chosen = named.split(',').map((name): Fault => {
      if (Object.hasOwn(faults, name)) return name as Fault
      throw new UsageError(`--faults: expected some of ${Object.keys(faults).join(', ')}, got ${name}`)
    })
    /** A range begins at each of these, except the first. */
    const prefixes = Array.from({ length: ranges }, (_, at) => String(at).padStart(4, '0'))
    const cluster = await ProcessCluster.start({ splitAt: prefixes.slice(1) })
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect({ timeout: 60_000 })
    scope.defer('the client', () => db.close())
    for (let from = 0; from < KEYS; from += 100) {
      const keys = Array.from({ length: 100 }, (_, at) => `${prefixes[(from + at) % ranges]}-key-${from + at}`)
      await Promise.all(keys.map((key) => db.put(key, key)))
    }
    const load = new Load(db, prefixes)
    scope.defer('the callers', () => load.stop())
    const rows = []
    for (const fault of chosen) {
      const pausesMs: number[] = []
      for (let time = 0; time < times; time++) pausesMs.push(await pauseOf(fault, { cluster, db, load }))
      pausesMs.sort((a, b) => a - b)
      rows.push({ fault, times, medianMs: Math.round(pausesMs[times >> 1]!), worstMs: Math.round(pausesMs.at(-1)!) })
    }
    if (json) console.log(JSON.stringify(rows))
    else
      for (const row of rows)
        console.log(`${row.fault}: ${times} times, median ${row.medianMs} ms, worst ${row.worstMs} ms`)
    return null
  },
)

interface Bench {
  readonly cluster: ProcessCluster
  readonly db: Holdfast
  readonly load: Load
}

/** Causes one fault around the leader of the first data range. Returns the longest pause until the cluster has recovered. */
async function pauseOf(fault: Fault, { cluster, db, load }: Bench): Promise<number> {
  const leader = await eventually('a leader', 20_000, () => leaderOfData(cluster, db))
  await load.steady()
  load.reset()
  await faults[fault]({ leader, others: cluster.nodes.filter((node) => node !== leader), load })
  await eventually('all nodes up', 20_000, async () => {
    const { nodes } = await db.cluster.status()
    return nodes.every((node) => node.up) ? true : null
  })
  await load.steady()
  return load.longestPauseMs
}

/** They are started when all of them have ended, as writes could otherwise continue. */
async function restart(nodes: readonly NodeProcess[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.kill('SIGKILL')))
  for (const node of nodes) node.start()
}

async function leaderOfData(cluster: ProcessCluster, db: Holdfast): Promise<NodeProcess | null> {
  const { nodes, ranges } = await db.cluster.status()
  const leader = ranges.find(({ id }) => id !== 1)?.leader
  const address = nodes.find(({ id, up }) => up && id === leader)?.address
  return cluster.nodes.find((node) => node.clientAddress === address) ?? null
}
