import { type ChildProcess, fork, spawn, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Etcd3 } from 'etcd3'
import { eventually, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { UsageError } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { connectBaseline } from './baseline/client.js'
import { KEY_COUNT, type KeyValueClient, keyAt } from './load.js'

export interface RunningSystem {
  readonly client: KeyValueClient
  stop(): Promise<void>
}

/** A replicated store that bench/main.ts can measure. */
export interface System {
  readonly name: 'holdfast' | 'holdfast-tls' | 'etcd' | 'baseline'
  /** The concurrency levels to measure. */
  readonly concurrencyLevels: readonly number[]
  readonly hasRanges?: true
  /** Starts three new nodes. A system that has ranges splits the keys into `ranges` of them (default 1). */
  start(ranges?: number): Promise<RunningSystem>
}

const CONCURRENCY_LEVELS = [1, 64, 512]

const holdfast: System = {
  name: 'holdfast',
  concurrencyLevels: CONCURRENCY_LEVELS,
  hasRanges: true,
  async start(ranges = 1) {
    const cluster = await ProcessCluster.start()
    const db = await cluster.connect()
    for (let index = 1; index < ranges; index++) await db.cluster.split(keyAt(Math.floor((index * KEY_COUNT) / ranges)))
    return toRunningSystem(cluster, db)
  },
}

/** Holdfast with TLS on all connections, and a user whose permissions are checked. */
const holdfastTls: System = {
  name: 'holdfast-tls',
  concurrencyLevels: CONCURRENCY_LEVELS,
  async start() {
    const cluster = await ProcessCluster.start({ hasTls: true })
    const [root, password] = [await cluster.connect(), randomUUID()]
    await root.auth.putRole('data', ['read:*', 'write:*'])
    await root.auth.putUser('bench', { roles: ['data'], password })
    await root.close()
    return toRunningSystem(cluster, await cluster.connect({ user: 'bench', password }))
  },
}

function toRunningSystem(cluster: ProcessCluster, db: Holdfast): RunningSystem {
  return {
    client: { put: (key, value) => db.put(key, value, { codec: 'bytes' }), get: (key) => db.get(key) },
    async stop() {
      await db.close()
      await cluster.stop()
    },
  }
}

const etcd: System = {
  name: 'etcd',
  concurrencyLevels: [1, 64, 256, 512],
  async start() {
    if (spawnSync('etcd', ['--version']).error !== undefined) {
      throw new UsageError('etcd is not on the PATH: install it, or pass --systems holdfast,baseline')
    }
    const directory = await mkdtemp(join(tmpdir(), 'etcd-'))
    const ports = await freePorts(6)
    const cluster = [0, 1, 2].map((index) => `n${index}=http://127.0.0.1:${ports[3 + index]}`).join(',')
    const processes = [0, 1, 2].map((index) => {
      const client = `http://127.0.0.1:${ports[index]}`
      const peer = `http://127.0.0.1:${ports[3 + index]}`
      const urls = ['--listen-client-urls', client, '--advertise-client-urls', client]
      const peers = ['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', cluster]
      const args = ['--name', `n${index}`, '--data-dir', join(directory, `n${index}`), ...urls, ...peers]
      return spawn('etcd', [...args, '--initial-cluster-state', 'new'], { stdio: 'ignore' })
    })
    const client = new Etcd3({ hosts: [0, 1, 2].map((index) => `http://127.0.0.1:${ports[index]}`) })
    await eventually('etcd serves', 30_000, async () => client.put('ready').value('1'))
    return {
      client: {
        put: async (key, value) => await client.put(key).value(Buffer.from(value)),
        get: (key) => client.get(key).buffer(),
      },
      async stop() {
        client.close()
        await killAll(processes)
        await rm(directory, { recursive: true, force: true })
      },
    }
  },
}

const baseline: System = {
  name: 'baseline',
  concurrencyLevels: CONCURRENCY_LEVELS,
  async start() {
    const directory = await mkdtemp(join(tmpdir(), 'baseline-'))
    const file = fileURLToPath(new URL('./baseline/node.js', import.meta.url))
    const startNode = async (args: string[]): Promise<{ child: ChildProcess; port: number }> => {
      const child = fork(file, args)
      const [{ port }] = (await once(child, 'message')) as [{ port: number }]
      return { child, port }
    }
    const followers = await Promise.all([1, 2].map((index) => startNode([join(directory, `follower-${index}`)])))
    const leader = await startNode([join(directory, 'leader'), ...followers.map(({ port }) => String(port))])
    const connection = connectBaseline(leader.port)
    return {
      client: connection,
      async stop() {
        connection.close()
        await killAll([leader, ...followers].map(({ child }) => child))
        await rm(directory, { recursive: true, force: true })
      },
    }
  },
}

async function killAll(processes: readonly ChildProcess[]): Promise<void> {
  await Promise.all(
    processes.map(async (child) => {
      if (child.exitCode !== null || child.signalCode !== null) return
      const exited = once(child, 'exit')
      child.kill('SIGKILL')
      await exited
    }),
  )
}

export const systems: readonly System[] = [holdfast, holdfastTls, etcd, baseline]
