// Overloads the leader in three ways. For each, it reports the leader's memory growth, and checks that the node
// survives and serves requests afterwards.
import { setTimeout as sleep } from 'node:timers/promises'
import { type NodeProcess, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, type Scope, SkipError } from '../../jepsen-like-tests/runner/command.js'
import { encodeKey } from '../../src/client/data/keys.js'
import type { Holdfast } from '../../src/client/index.js'
import type { Generation, RangeId, SessionId, Version } from '../../src/common/base/ids.js'
import { encodeRequests } from '../../src/common/protocol/client-frames.js'
import type { Request } from '../../src/common/protocol/requests.js'
import { FIRST_DATA_RANGE, findDataLeader } from '../lib/leader.js'
import { NodeMetrics } from '../lib/node-metrics.js'
import { anonymousBytes, MemorySampler } from '../lib/process-stats.js'
import { grpcFrame, RawStream } from '../lib/raw-stream.js'
import { printTable } from '../lib/report.js'

const MiB = 1024 * 1024
const STALLED_CLIENTS = 32
const GETS_PER_STALLED_CLIENT = 40
const FLOOD_PUTS = 32
const FLOOD_VALUE_BYTES = 32 * 1024
const FOLLOWER_PAUSE_MS = 8_000
const PAUSE_WRITERS = 64
const PAUSE_VALUE_BYTES = 64 * 1024

interface Result {
  readonly name: string
  readonly growthMiB: number
  readonly rejected: number
  readonly recoveryMs: number
}

const requestHeader = {
  range: FIRST_DATA_RANGE as RangeId,
  generation: 1 as Generation,
  timeoutMs: 30_000,
  seen: 0 as Version,
}

function encodeGets(count: number): Buffer {
  const keys = [encodeKey('big')]
  const requests = Array.from(
    { length: count },
    (_, index): Request => ({ kind: 'get', id: index + 1, ...requestHeader, keys }) as Request,
  )
  return Buffer.concat(encodeRequests(requests).map(grpcFrame))
}

function encodePuts(writer: number): Buffer {
  const session = `flood-${writer}`.padEnd(22, '-') as SessionId
  const value = new Uint8Array(FLOOD_VALUE_BYTES)
  const requests = Array.from({ length: FLOOD_PUTS }, (_, index): Request => {
    const write = { kind: 'put', key: encodeKey(`flood-${writer}-${index}`), codec: 'bytes', value } as const
    const origin = { session, sequence: index + 1, firstSent: 0 as Version, lowestPending: 1 }
    return {
      kind: 'write',
      id: index + 1,
      ...requestHeader,
      origin,
      conditions: [],
      writes: [write],
      returnCurrent: false,
    }
  })
  return Buffer.concat(encodeRequests(requests).map(grpcFrame))
}

class OverloadBenchmark {
  readonly results: Result[] = []
  readonly violations: string[] = []
  readonly #cluster: ProcessCluster
  readonly #db: Holdfast
  readonly #scope: Scope
  /** Memory of each node before any load. */
  readonly #idleBytes = new Map<NodeProcess, number>()

  private constructor(cluster: ProcessCluster, db: Holdfast, scope: Scope) {
    this.#cluster = cluster
    this.#db = db
    this.#scope = scope
  }

  static async create(cluster: ProcessCluster, db: Holdfast, scope: Scope): Promise<OverloadBenchmark> {
    const benchmark = new OverloadBenchmark(cluster, db, scope)
    await db.put('big', new Uint8Array(MiB), { codec: 'bytes' })
    for (const node of cluster.nodes) benchmark.#idleBytes.set(node, anonymousBytes(node.pid))
    return benchmark
  }

  /** Runs a scenario while sampling the leader's memory, then times a put and a get. */
  async measure(name: string, scenario: (leader: NodeProcess) => Promise<void>): Promise<void> {
    const node = await findDataLeader(this.#cluster, this.#db)
    const before = await NodeMetrics.scrape(node.httpAddress)
    const memory = new MemorySampler(() => [node.pid])
    await scenario(node)
    const growthMiB = Math.round((memory.takePeak() - this.#idleBytes.get(node)!) / MiB)
    memory.stop()
    const startMs = performance.now()
    await this.#db.put('after', name)
    if ((await this.#db.get('after')) !== name) this.violations.push(`${name}: an acknowledged write was lost`)
    const recoveryMs = Math.round(performance.now() - startMs)
    const rejected =
      (await NodeMetrics.scrape(node.httpAddress)).requestCount('OVERLOADED') - before.requestCount('OVERLOADED')
    this.results.push({ name, growthMiB, rejected, recoveryMs })
    if (!node.isUp) this.violations.push(`${name}: the node exited: ${JSON.stringify(node.exitStatus)}`)
  }

  /** Opens clients that request large values and never read the responses. */
  async stallClients(node: NodeProcess): Promise<void> {
    const requests = encodeGets(GETS_PER_STALLED_CLIENT)
    const streams = this.#openStreams(node, STALLED_CLIENTS)
    for (const stream of streams) await stream.send(requests)
    await sleep(5_000)
    for (const stream of streams) stream.close()
  }

  /** Opens many clients that all write concurrently. */
  async flood(node: NodeProcess, connections: number): Promise<void> {
    const streams = this.#openStreams(node, connections)
    for (const stream of streams) stream.read()
    await Promise.all(streams.map((stream, writer) => stream.send(encodePuts(writer))))
    const isDrained = async () =>
      (await NodeMetrics.scrape(node.httpAddress)).value('holdfast_client_requests_in_flight') === 0
    while (!(await isDrained())) await sleep(100)
    for (const stream of streams) stream.close()
  }

  /** Writes while one follower is paused with SIGSTOP. */
  async pauseFollower(leader: NodeProcess): Promise<void> {
    const follower = this.#cluster.nodes.find((node) => node !== leader)!
    follower.signal('SIGSTOP')
    const until = performance.now() + FOLLOWER_PAUSE_MS
    const value = new Uint8Array(PAUSE_VALUE_BYTES)
    const writer = async (number: number): Promise<void> => {
      for (let n = 0; performance.now() < until; n++) {
        await this.#db.put(`slow-${number}-${n % 100}`, value, { codec: 'bytes', timeout: 30_000 })
      }
    }
    await Promise.all(Array.from({ length: PAUSE_WRITERS }, (_, number) => writer(number)))
    follower.signal('SIGCONT')
  }

  #openStreams(node: NodeProcess, count: number): RawStream[] {
    return Array.from({ length: count }, () => {
      const stream = new RawStream(node.clientAddress)
      this.#scope.defer('a connection', () => stream.close())
      return stream
    })
  }
}

await runCommand(
  {
    name: 'bench -- overload',
    about: 'Measures the memory of a leader with clients that do not read, a flood of writers, and a paused follower.',
    settings: { connections: { value: 1_000, min: 1, max: 4_000, about: 'clients in the write flood' } },
    secondsMax: () => 300,
  },
  async ({ connections }, scope) => {
    if (process.platform !== 'linux')
      throw new SkipError('anonymous memory is read from /proc, which this system does not have')
    const cluster = await ProcessCluster.start()
    scope.defer('processes', () => cluster.stop())
    const db = await cluster.connect({ timeout: 60_000 })
    scope.defer('client', () => db.close())
    const benchmark = await OverloadBenchmark.create(cluster, db, scope)
    await benchmark.measure(`${STALLED_CLIENTS} clients that do not read`, (leader) => benchmark.stallClients(leader))
    await benchmark.measure(`${connections} concurrent writers`, (leader) => benchmark.flood(leader, connections))
    await benchmark.measure('a paused follower', (leader) => benchmark.pauseFollower(leader))
    printTable(
      ['scenario', 'memory growth MiB', 'requests rejected', 'recovery ms'],
      benchmark.results.map(({ name, growthMiB, rejected, recoveryMs }) => [name, growthMiB, rejected, recoveryMs]),
    )
    return benchmark.violations
  },
)
