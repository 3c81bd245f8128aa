// npm run bench -- budget [--callers N] [--seconds N] [--json]
// Time of the main threads of client, leader and followers per put, by step, from sampled profiles. Sampling itself adds
// about a tenth.
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import type { Profiler } from 'node:inspector'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import Table from 'cli-table3'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { eventually, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { fill, keyAt, VALUE } from '../lib/load.js'
import { ProfileSession } from '../lib/profiled-node.js'

/** By what a turn calls (src/store/replicas/store.ts). */
const STEPS_OF_TURN = new Map(
  Object.entries({
    read: 'turn: read clocks',
    drainFinished: 'turn: take inputs',
    '#takeInputs': 'turn: take inputs',
    '#propose': 'turn: propose, collect effects',
    flushMessages: 'turn: send to peers',
    flush: 'turn: write the log',
    '#apply': 'turn: apply',
    flushReplies: 'turn: answer clients',
    onWalDurable: 'turn: write to LevelDB',
  }),
)
const IDLE = '(idle)'
const NATIVE = new Map([
  [IDLE, IDLE],
  ['(program)', 'system calls and other native code'],
  ['(garbage collector)', 'garbage collection'],
])

type Steps = ReadonlyMap<string, number>

await runCommand(
  {
    name: 'bench -- budget',
    about: 'Time of client, leader and followers per put, by step, in microseconds.',
    settings: {
      callers: { value: 1, min: 1, max: 512, about: 'calls at once' },
      seconds: { value: 5, min: 1, max: 60, about: 'length of the profiles' },
      json: 'print JSON',
    },
    secondsMax: ({ seconds }) => 120 + 2 * seconds,
  },
  async ({ callers, seconds, json }) => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-budget-'))
    process.env.BENCH_PROFILES = directory
    process.env.NODE_OPTIONS = `--import=${new URL('../lib/profiled-node.js', import.meta.url).href}`
    const cluster = await ProcessCluster.start()
    try {
      const db = await cluster.connect()
      const put = (key: string): Promise<unknown> => db.put(key, VALUE, { codec: 'bytes' })
      await fill({ put, get: (key) => db.get(key) })
      const signal = (): void => {
        for (const node of cluster.nodes) node.signal('SIGUSR2')
      }
      await load(put, { callers, seconds })
      const session = new ProfileSession()
      signal()
      session.start()
      const calls = await load(put, { callers, seconds })
      const client = await new Promise<Profiler.Profile>((resolve) => session.stop(resolve))
      signal()
      const leader = await cluster.busiestLeader(db)
      const read = async (pid: number): Promise<Steps> => {
        const file = join(directory, `${pid}.json`)
        const text = await eventually('a profile', 20_000, () =>
          readFile(file, 'utf8').then((found) => JSON.parse(found)),
        )
        return stepsOf(text as Profiler.Profile)
      }
      const followers = cluster.nodes.filter((node) => node !== leader)
      const columns = [
        stepsOf(client),
        await read(leader.pid),
        ...(await Promise.all(followers.map(({ pid }) => read(pid)))),
      ]
      await db.close()
      print(columns, calls, json)
      return null
    } finally {
      await cluster.stop()
      await rm(directory, { recursive: true })
    }
  },
)

async function load(put: (key: string) => Promise<unknown>, of: { callers: number; seconds: number }): Promise<number> {
  const until = performance.now() + of.seconds * 1_000
  let calls = 0
  const caller = async (): Promise<void> => {
    while (performance.now() < until) await put(keyAt(calls++ * 7_919))
  }
  await Promise.all(Array.from({ length: of.callers }, caller))
  return calls
}

/** Microseconds by step. */
function stepsOf({ nodes, samples = [], timeDeltas = [] }: Profiler.Profile): Steps {
  const steps = new Map<number, string>()
  const byId = new Map(nodes.map((node) => [node.id, node]))
  // A node stands before its children.
  for (const node of nodes) {
    const { functionName: name, url } = node.callFrame
    const outer = steps.get(node.id)
    const own = outer ?? NATIVE.get(name) ?? (url.includes('grpc') ? 'gRPC, decoding' : undefined)
    if (own !== undefined) steps.set(node.id, own)
    for (const child of node.children ?? []) {
      const inner = name === '#turn' ? STEPS_OF_TURN.get(byId.get(child)!.callFrame.functionName) : own
      if (inner !== undefined) steps.set(child, inner)
    }
  }
  const sums = new Map<string, number>()
  for (const [at, id] of samples.entries()) {
    const step = steps.get(id) ?? 'streams, timers, promises'
    if (step !== IDLE) sums.set(step, (sums.get(step) ?? 0) + (timeDeltas[at] ?? 0))
  }
  return sums
}

function print(columns: readonly Steps[], calls: number, json: boolean): void {
  const [client, leader, ...followers] = columns as [Steps, Steps, ...Steps[]]
  const follower = (step: string): number =>
    followers.reduce((sum, steps) => sum + (steps.get(step) ?? 0), 0) / followers.length
  const names = [...new Set(columns.flatMap((steps) => [...steps.keys()]))]
  const rows = names.map((step) => ({
    step,
    clientUs: Math.round((client.get(step) ?? 0) / calls),
    leaderUs: Math.round((leader.get(step) ?? 0) / calls),
    followerUs: Math.round(follower(step) / calls),
  }))
  rows.sort((a, b) => b.leaderUs - a.leaderUs)
  if (json) return console.log(JSON.stringify({ calls, rows }, null, 2))
  const table = new Table({ head: ['step', 'client us', 'leader us', 'follower us'] })
  for (const { step, clientUs, leaderUs, followerUs } of rows) table.push([step, clientUs, leaderUs, followerUs])
  console.log(table.toString())
  console.log(`per put, of ${calls}`)
}
