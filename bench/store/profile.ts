// Profiles the main threads of the client, the leader and the followers, and attributes their time per put to steps.
// Sampling adds about 10 % overhead.
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import type { Profiler } from 'node:inspector'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { findBusiestLeader } from '../lib/leader.js'
import { fill, KEY_STRIDE, keyAt, VALUE } from '../lib/load.js'
import { ProfileSession } from '../lib/profiled-node.js'
import { printTable } from '../lib/report.js'

/** The method that runs one iteration of the main loop, in src/store/replicas/loop/store.ts. */
const MAIN_LOOP = '#runIteration'
/** Maps each function that the store's main loop calls directly to the step that it is counted under. */
const MAIN_LOOP_STEPS = new Map(
  Object.entries({
    read: 'loop: read clocks',
    drainFinished: 'loop: handle inputs',
    '#handleInputs': 'loop: handle inputs',
    '#propose': 'loop: propose, handle Raft output',
    flushMessages: 'loop: send to peers',
    flush: 'loop: write the WAL',
    '#apply': 'loop: apply',
    flushReplies: 'loop: respond to clients',
    onWalDurable: 'loop: write to LevelDB',
  }),
)
const IDLE = '(idle)'
const NATIVE_STEPS = new Map([
  [IDLE, IDLE],
  ['(program)', 'system calls and other native code'],
  ['(garbage collector)', 'V8 garbage collection'],
])

type TimeByStep = ReadonlyMap<string, number>

await runCommand(
  {
    name: 'bench -- profile',
    about: 'Profiles client, leader and followers, and prints the microseconds that each step of a put takes.',
    settings: {
      concurrency: { value: 1, min: 1, max: 512, about: 'concurrent puts' },
      seconds: { value: 5, min: 1, max: 60, about: 'duration of the profile' },
      json: 'print JSON',
    },
    secondsMax: ({ seconds }) => 120 + 2 * seconds,
  },
  async ({ concurrency, seconds, json }) => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-profile-'))
    process.env.BENCH_PROFILES = directory
    process.env.NODE_OPTIONS = `--import=${new URL('../lib/profiled-node.js', import.meta.url).href}`
    const cluster = await ProcessCluster.start()
    try {
      const db = await cluster.connect()
      const put = (key: string): Promise<unknown> => db.put(key, VALUE, { codec: 'bytes' })
      await fill({ put, get: (key) => db.get(key) })
      const toggleNodeProfilers = (): void => {
        for (const node of cluster.nodes) node.signal('SIGUSR2')
      }
      await runPuts(put, { concurrency, seconds })
      const session = new ProfileSession()
      toggleNodeProfilers()
      session.start()
      const puts = await runPuts(put, { concurrency, seconds })
      const client = await new Promise<Profiler.Profile>((resolve) => session.stop(resolve))
      toggleNodeProfilers()
      const leader = await findBusiestLeader(cluster, db)
      const readProfile = async (pid: number): Promise<TimeByStep> => {
        const file = join(directory, `${pid}.json`)
        const profile: Profiler.Profile = await waitUntil('a profile', 20_000, () =>
          readFile(file, 'utf8').then((text) => JSON.parse(text)),
        )
        if (!profile.nodes.some(({ callFrame }) => callFrame.functionName === MAIN_LOOP)) {
          throw new Error(`the profile of a node has no function ${MAIN_LOOP}; update MAIN_LOOP if it was renamed`)
        }
        return timeByStep(profile)
      }
      const followers = cluster.nodes.filter((node) => node !== leader)
      const columns = [
        timeByStep(client),
        await readProfile(leader.pid),
        ...(await Promise.all(followers.map(({ pid }) => readProfile(pid)))),
      ]
      await db.close()
      print(columns, puts, json)
      return null
    } finally {
      await cluster.stop()
      await rm(directory, { recursive: true })
    }
  },
)

async function runPuts(
  put: (key: string) => Promise<unknown>,
  options: { concurrency: number; seconds: number },
): Promise<number> {
  const until = performance.now() + options.seconds * 1_000
  let puts = 0
  const worker = async (): Promise<void> => {
    while (performance.now() < until) await put(keyAt(puts++ * KEY_STRIDE))
  }
  await Promise.all(Array.from({ length: options.concurrency }, worker))
  return puts
}

/** Sums the samples of a profile by step, in microseconds. */
function timeByStep({ nodes, samples = [], timeDeltas = [] }: Profiler.Profile): TimeByStep {
  const steps = new Map<number, string>()
  const byId = new Map(nodes.map((node) => [node.id, node]))
  // The call tree lists parents before their children, so one pass can hand each step down to the callees.
  for (const node of nodes) {
    const { functionName: name, url } = node.callFrame
    const inheritedStep = steps.get(node.id)
    const nodeStep = inheritedStep ?? NATIVE_STEPS.get(name) ?? (url.includes('grpc') ? 'gRPC, decoding' : undefined)
    if (nodeStep !== undefined) steps.set(node.id, nodeStep)
    for (const child of node.children ?? []) {
      const childStep = name === MAIN_LOOP ? MAIN_LOOP_STEPS.get(byId.get(child)!.callFrame.functionName) : nodeStep
      if (childStep !== undefined) steps.set(child, childStep)
    }
  }
  const sums = new Map<string, number>()
  for (const [index, id] of samples.entries()) {
    const step = steps.get(id) ?? 'streams, timers, promises'
    if (step !== IDLE) sums.set(step, (sums.get(step) ?? 0) + (timeDeltas[index] ?? 0))
  }
  return sums
}

function print(columns: readonly TimeByStep[], puts: number, json: boolean): void {
  const [client, leader, ...followers] = columns as [TimeByStep, TimeByStep, ...TimeByStep[]]
  const followerMean = (step: string): number =>
    followers.reduce((sum, steps) => sum + (steps.get(step) ?? 0), 0) / followers.length
  const names = [...new Set(columns.flatMap((steps) => [...steps.keys()]))]
  const rows = names.map((step) => ({
    step,
    clientUs: Math.round((client.get(step) ?? 0) / puts),
    leaderUs: Math.round((leader.get(step) ?? 0) / puts),
    followerUs: Math.round(followerMean(step) / puts),
  }))
  rows.sort((a, b) => b.leaderUs - a.leaderUs)
  if (json) return console.log(JSON.stringify({ puts, rows }, null, 2))
  printTable(
    ['step', 'client µs', 'leader µs', 'follower µs'],
    rows.map(({ step, clientUs, leaderUs, followerUs }) => [step, clientUs, leaderUs, followerUs]),
  )
  console.log(`time per put, averaged over ${puts} puts`)
}
