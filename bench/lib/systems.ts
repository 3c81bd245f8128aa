import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTick } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Etcd3 } from 'etcd3'
import { Valkey } from 'iovalkey'
import { ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { connectBaseline } from './baseline/client.js'
import { splitAndSpread } from './leader.js'
import type { KeyValueClient } from './load.js'
import { findPostgres, startPostgres } from './postgres-server.js'
import { spawnServer } from './spawn-server.js'

export interface RunningSystem {
  readonly client: KeyValueClient
  /** The processes of the servers. */
  readonly pids: readonly number[]
  /** The number of ranges that each node leads, if the system has ranges. */
  countLeaders?(): Promise<number[]>
  stop(): Promise<void>
}

interface StartOptions {
  /** A system that has ranges splits the keys into this many, and spreads their leaders over its nodes. Default: 1. */
  readonly ranges?: number
  /** Prefix of each server's command line. It must start the server by exec, so that the process id stays the same. */
  readonly wrapper?: readonly string[]
}

/** A replicated store that bench/main.ts can measure. */
export interface System {
  readonly name: 'holdfast' | 'holdfast-tls' | 'etcd' | 'valkey' | 'postgres' | 'baseline'
  /** The concurrency levels to measure. */
  readonly concurrencyLevels: readonly number[]
  readonly hasRanges?: true
  /** Whether its programs can be found. Omitted if the system is part of this repository. */
  isInstalled?(): boolean
  /** Starts three new nodes. */
  start(scope: Scope, options?: StartOptions): Promise<RunningSystem>
}

const CONCURRENCY_LEVELS = [1, 64, 512]

const holdfast: System = {
  name: 'holdfast',
  concurrencyLevels: CONCURRENCY_LEVELS,
  hasRanges: true,
  async start(_, { ranges = 1, wrapper = [] } = {}) {
    const cluster = await ProcessCluster.start({ wrapper })
    const db = await cluster.connect()
    await splitAndSpread(db, ranges)
    return toRunningSystem(cluster, db)
  },
}

/** Holdfast with TLS on all connections, and a user whose permissions are checked. */
const holdfastTls: System = {
  name: 'holdfast-tls',
  concurrencyLevels: CONCURRENCY_LEVELS,
  async start(_, { wrapper = [] } = {}) {
    const cluster = await ProcessCluster.start({ hasTls: true, wrapper })
    const [root, password] = [await cluster.connect(), randomUUID()]
    await root.auth.putRole('data', ['read:*', 'write:*'])
    await root.auth.putUser('bench', { roles: ['data'], password })
    await root.close()
    return toRunningSystem(cluster, await cluster.connect({ user: 'bench', password }))
  },
}

function toRunningSystem(cluster: ProcessCluster, db: Holdfast): RunningSystem {
  return {
    client: {
      put: (key, value) => db.put(key, value, { codec: 'bytes' }),
      get: (key) => db.get(key),
      leaseGet: (key) => db.get(key, { consistency: 'leaderLease' }),
    },
    pids: cluster.nodes.map(({ pid }) => pid),
    async countLeaders() {
      const { nodes } = await db.cluster.status()
      return nodes.map(({ leaders }) => leaders)
    },
    async stop() {
      await db.close()
      await cluster.stop()
    },
  }
}

const etcd: System = {
  name: 'etcd',
  isInstalled: () => isOnPath('etcd'),
  concurrencyLevels: CONCURRENCY_LEVELS,
  async start(_, { wrapper = [] } = {}) {
    const directory = await mkdtemp(join(tmpdir(), 'etcd-'))
    const ports = await freePorts(6)
    const cluster = [0, 1, 2].map((index) => `n${index}=http://127.0.0.1:${ports[3 + index]}`).join(',')
    const processes = [0, 1, 2].map((index) => {
      const client = `http://127.0.0.1:${ports[index]}`
      const peer = `http://127.0.0.1:${ports[3 + index]}`
      const urls = ['--listen-client-urls', client, '--advertise-client-urls', client]
      const peers = ['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', cluster]
      const args = ['--name', `n${index}`, '--data-dir', join(directory, `n${index}`), ...urls, ...peers]
      return spawnServer([...wrapper, 'etcd', ...args, '--initial-cluster-state', 'new'])
    })
    const client = new Etcd3({ hosts: [0, 1, 2].map((index) => `http://127.0.0.1:${ports[index]}`) })
    await waitUntil('etcd serves', 30_000, async () => client.put('ready').value('1'))
    return {
      client: {
        put: async (key, value) => await client.put(key).value(Buffer.from(value)),
        get: (key) => client.get(key).buffer(),
      },
      pids: pidsOf(processes),
      async stop() {
        client.close()
        await killAll(processes)
        await rm(directory, { recursive: true, force: true })
      },
    }
  },
}

/**
 * A primary and two replicas that sync every write. A put ends when `WAIT` reports that one replica has it, which makes a
 * majority. Gets are served from the primary's memory, without confirming that it is still the primary.
 */
const valkey: System = {
  name: 'valkey',
  isInstalled: () => isOnPath('valkey-server'),
  concurrencyLevels: CONCURRENCY_LEVELS,
  async start(_, { wrapper = [] } = {}) {
    const directory = await mkdtemp(join(tmpdir(), 'valkey-'))
    const ports = await freePorts(3)
    const processes = ports.map((port, index) => {
      const files = ['--dir', directory, '--appenddirname', `n${index}`, '--dbfilename', `n${index}.rdb`, '--save', '']
      const durability = ['--appendonly', 'yes', '--appendfsync', 'always']
      const role = index === 0 ? ['--repl-diskless-sync-delay', '0'] : ['--replicaof', '127.0.0.1', String(ports[0])]
      const args = ['--bind', '127.0.0.1', '--port', String(port), ...files, ...durability, ...role]
      return spawnServer([...wrapper, 'valkey-server', ...args])
    })
    // Connections are refused until the server is up. Failed commands reject by themselves.
    const client = new Valkey({ host: '127.0.0.1', port: ports[0]!, enableAutoPipelining: true }).on('error', () => {})
    const stop = async (): Promise<void> => {
      client.disconnect()
      await killAll(processes)
      await rm(directory, { recursive: true, force: true })
    }
    try {
      await client.set('ready', '1')
      if ((await client.wait(2, 30_000)) < 2) throw new Error('the replicas of Valkey did not connect within 30 s')
    } catch (error) {
      await stop()
      throw error
    }
    return {
      client: { put: replicatedSet(client), get: (key) => client.getBuffer(key) },
      pids: pidsOf(processes),
      stop,
    }
  },
}

/** `WAIT` blocks its connection and covers all earlier writes, so the puts of one tick share a pipeline and one `WAIT`. */
function replicatedSet(client: Valkey): KeyValueClient['put'] {
  let batch: { pipeline: ReturnType<Valkey['pipeline']>; replicated: Promise<void> } | null = null
  const flush = async (): Promise<void> => {
    const { pipeline } = batch!
    batch = null
    for (const [error] of (await pipeline.wait(1, 0).exec()) ?? []) if (error !== null) throw error
  }
  return (key, value) => {
    batch ??= { pipeline: client.pipeline(), replicated: nextTick().then(flush) }
    batch.pipeline.set(key, Buffer.from(value))
    return batch.replicated
  }
}

const POSTGRES_CONNECTIONS = 64

/**
 * A primary and two standbys, either of which must sync each commit. Gets are served by the primary, without confirming
 * that it is still the primary.
 */
const postgres: System = {
  name: 'postgres',
  isInstalled: () => findPostgres() !== undefined,
  concurrencyLevels: [1, POSTGRES_CONNECTIONS],
  async start(outer, { wrapper = [] } = {}) {
    const scope = new Scope()
    outer.defer('PostgreSQL', () => scope.close())
    const servers = await startPostgres(findPostgres()!, { standbys: 2, isolation: 'read committed', wrapper }, scope)
    const first = servers.connect(1)
    const others = servers.connect(POSTGRES_CONNECTIONS - 1)
    await first`create table kv (key text primary key, value bytea not null)`
    // A pool would pass a single caller from one server process to the next, which is slower than staying with one.
    let isFirstBusy = false
    const query = async (run: (sql: typeof first) => PromiseLike<unknown>): Promise<unknown> => {
      if (isFirstBusy) return run(others)
      isFirstBusy = true
      try {
        return await run(first)
      } finally {
        isFirstBusy = false
      }
    }
    return {
      client: {
        put: (key, value) =>
          query(
            (sql) =>
              sql`insert into kv values (${key}, ${value}) on conflict (key) do update set value = excluded.value`,
          ),
        get: (key) => query((sql) => sql`select value from kv where key = ${key}`),
      },
      pids: servers.pids,
      stop: () => scope.close(),
    }
  },
}

const baseline: System = {
  name: 'baseline',
  concurrencyLevels: CONCURRENCY_LEVELS,
  async start(_, { wrapper = [] } = {}) {
    const directory = await mkdtemp(join(tmpdir(), 'baseline-'))
    const file = fileURLToPath(new URL('./baseline/node.js', import.meta.url))
    const startNode = async (args: string[]): Promise<{ child: ChildProcess; port: number }> => {
      const [program, ...rest] = [...wrapper, process.execPath, file, ...args]
      const child = spawn(program!, rest, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
      const [{ port }] = (await once(child, 'message')) as [{ port: number }]
      return { child, port }
    }
    const followers = await Promise.all([1, 2].map((index) => startNode([join(directory, `follower-${index}`)])))
    const leader = await startNode([join(directory, 'leader'), ...followers.map(({ port }) => String(port))])
    const connection = connectBaseline(leader.port)
    const processes = [leader, ...followers].map(({ child }) => child)
    return {
      client: connection,
      pids: pidsOf(processes),
      async stop() {
        connection.close()
        await killAll(processes)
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

export const systems: readonly System[] = [holdfast, holdfastTls, etcd, valkey, postgres, baseline]

/** Parses the option `--systems`. */
export function parseSystems(names: string): System[] {
  return names.split(',').map((name) => {
    const system = systems.find((each) => each.name === name)
    if (system === undefined)
      throw new UsageError(`--systems: expected some of ${systems.map((each) => each.name).join(', ')}, got ${name}`)
    if (system.isInstalled?.() === false)
      throw new UsageError(`the server of ${name} is not on the PATH: install it, or leave ${name} out of --systems`)
    return system
  })
}

function pidsOf(processes: readonly ChildProcess[]): number[] {
  return processes.map(({ pid }) => pid!)
}

function isOnPath(program: string): boolean {
  return spawnSync(program, ['--version']).error === undefined
}
