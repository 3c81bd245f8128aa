import { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { readAppRegistry } from '../../../src/app/runtime/routing/directory.js'
import type { Holdfast } from '../../../src/client/index.js'
import { Table } from '../apps/betting.js'
import { startHost } from '../host-process.js'
import { forEachConcurrently, warmUp } from '../load.js'
import { callerCounts, type ScaleOptions, saturate, type Throughput, withScope } from './saturate.js'

const TABLES = 2_000

export interface HostThroughput extends Throughput {
  /** How many shards each host owned at the end. */
  readonly shards: readonly number[]
}

/** Measures commands to uniformly chosen entities, with a new app for each size. The three nodes have no quota. */
export async function measureHosts(options: ScaleOptions, scope: Scope): Promise<HostThroughput[]> {
  const cluster = await ProcessCluster.start({
    onCreated: (created) => scope.defer('the cluster', () => created.stop()),
  })
  const db = await cluster.connect()
  scope.defer('the client', () => db.close())
  const results: HostThroughput[] = []
  for (const size of options.sizes)
    results.push(...(await withScope(scope, (appScope) => measureApp({ db, size }, options, appScope))))
  return results
}

async function measureApp({ db, size }: { db: Holdfast; size: number }, options: ScaleOptions, scope: Scope) {
  const name = `hosts-${size}`
  const hosts: Awaited<ReturnType<typeof startHost>>[] = []
  while (hosts.length < size) hosts.push(await startHost(db, scope, { name, module: 'betting' }))
  // Only the last client knows all hosts from its start.
  const { app } = hosts.at(-1)!
  const call = (n: number) => app.entity(Table, `t-${n % TABLES}`).bet(10)
  await forEachConcurrently(TABLES, call)
  // The nodes and the callers need their warm-up too.
  const warmUpCalls = (size + 3) * options.warmUpCallsPerProcess
  await warmUp({ concurrency: size * options.callersPerProcess, call }, warmUpCalls)
  const pids = hosts.map(({ pid }) => pid)
  const results: HostThroughput[] = []
  for (const concurrency of callerCounts(size, options)) {
    const throughput = await saturate({ pids, load: { concurrency, call } }, options, scope)
    const registry = await readAppRegistry(db, name)
    results.push({ ...throughput, shards: hosts.map(({ host }) => registry.hosts.get(host)!.shards) })
  }
  return results
}
