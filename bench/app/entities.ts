// Compares entities with plain puts and with the same logic written statelessly, on three node processes. This process
// generates the load, and is also the host except in the "remote entity" workloads.

import { ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, type Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'
import { type App, createApp } from '../../src/app/index.js'
import { readAppRegistry } from '../../src/app/runtime/routing/directory.js'
import type { Holdfast } from '../../src/client/index.js'
import { queryStatelessly, Table, tryBetStatelessly } from '../lib/apps/betting.js'
import { startHost } from '../lib/host-process.js'
import { FEW_ENTITIES, reportIndexes } from '../lib/indexes/report.js'
import {
  forEachConcurrently,
  keyAt,
  type Load,
  type Measurement,
  measureFor,
  measureLoad,
  VALUE,
  WARM_UP_CALLS,
  type WarmMeasurement,
} from '../lib/load.js'
import { MemorySampler } from '../lib/process-stats.js'
import { median, printTable, sendResults } from '../lib/report.js'

const TABLES = 10_000
const ids = Array.from({ length: TABLES }, (_, n) => `t-${n}`)

type WorkloadName = keyof ReturnType<typeof createWorkloads>
type Round = Record<WorkloadName, WarmMeasurement>
export type EntityResults = readonly (Measurement & { readonly name: WorkloadName; readonly coldPerSecond?: number })[]

await runCommand(
  {
    name: 'bench -- entities',
    about:
      'Compares entity commands and queries with plain puts and stateless code, and measures the memory of a host and the costs of an index.',
    settings: {
      rounds: { value: 3, min: 0, max: 20, about: 'number of rounds; 0 skips the throughput measurements' },
      seconds: { value: 2, min: 1, max: 3, about: 'duration of each measurement' },
      entities: { value: 100_000, min: 0, max: 100_000, about: '1 KiB entities to load into one host; 0 skips this' },
      indexed: {
        value: 100_000,
        min: 0,
        max: 100_000,
        about: `entities in an index, from ${FEW_ENTITIES}; 0 skips this`,
      },
    },
    secondsMax: ({ rounds }) => 900 + rounds * 300,
  },
  async ({ rounds, seconds, entities, indexed }, scope) => {
    if (indexed > 0 && indexed < FEW_ENTITIES)
      throw new UsageError(`--indexed: expected 0 or at least ${FEW_ENTITIES}, got ${indexed}`)
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    if (rounds > 0) {
      const results = mediansOf(await measureRounds(db, scope, { rounds, seconds }))
      printResults(results)
      await sendResults(results)
    }
    const violations = indexed > 0 ? await reportIndexes({ cluster, db, scope }, { entities: indexed, seconds }) : null
    if (entities > 0) await measureMemory(db, scope, entities)
    return violations
  },
)

function createWorkloads(db: Holdfast, local: App, remote: App) {
  const concurrent = (call: (id: string) => Promise<unknown>): Load => ({
    concurrency: 512,
    call: (n) => call(ids[n % TABLES]!),
  })
  const sequential = (call: Load['call']): Load => ({ concurrency: 1, call })
  const put = (n: number) => db.put(keyAt(n), VALUE, { codec: 'bytes' })
  return {
    'entity: bet, 10,000 tables': concurrent((id) => local.entity(Table, id).bet(10)),
    'plain put': { concurrency: 512, call: put },
    'entity: bet, one table': concurrent(() => local.entity(Table, 'hot').bet(10)),
    'stateless: bet, one table': concurrent(() => tryBetStatelessly(db, 'hot', 10)),
    'stateless: bet, 10,000 tables': concurrent((id) => tryBetStatelessly(db, id, 10)),
    'entity: query': concurrent((id) => local.entity(Table, id).query('round')),
    'stateless: query': concurrent((id) => queryStatelessly(db, id)),
    'remote entity: bet, 10,000 tables': concurrent((id) => remote.entity(Table, id).bet(10)),
    'remote entity: query': concurrent((id) => remote.entity(Table, id).query('round')),
    'remote entity: bet, sequential': sequential(() => remote.entity(Table, ids[0]!).bet(10)),
    'stateless: bet, sequential': sequential(() => tryBetStatelessly(db, ids[0]!, 10)),
    'entity: bet, sequential': sequential(() => local.entity(Table, ids[0]!).bet(10)),
    'plain put, sequential': sequential(put),
  }
}

async function measureRounds(db: Holdfast, scope: Scope, { rounds, seconds }: { rounds: number; seconds: number }) {
  const local = await createApp(db, { name: 'local', modules: [Table], timeout: 60_000 })
  scope.defer('the host', () => local.close())
  const loads = createWorkloads(db, local, (await startHost(db, scope, { name: 'remote', module: 'betting' })).app)
  const measured: Round[] = []
  while (measured.length < rounds) {
    const round: Partial<Round> = {}
    for (const [name, load] of Object.entries(loads)) {
      // Touch every table first, so that it exists and is cached by the host or the nodes. Those calls are the coldest.
      const isSpread = name.endsWith('tables')
      const touching = isSpread ? await measureFor(load, { calls: TABLES }) : null
      const measurement = await measureLoad(load, { warmUpCalls: WARM_UP_CALLS.commands, seconds })
      round[name as WorkloadName] = { ...measurement, coldPerSecond: touching?.perSecond ?? measurement.coldPerSecond }
    }
    measured.push(round as Round)
    process.stderr.write(`round ${measured.length} of ${rounds} done\n`)
  }
  return measured
}

/** Returns the median of each figure over all rounds. Only the first round is cold. */
function mediansOf(rounds: readonly Round[]): EntityResults {
  const names = (Object.keys(rounds[0]!) as WorkloadName[]).sort()
  return names.map((name) => {
    const medianOf = (field: keyof Measurement): number => median(rounds.map((round) => round[name][field]))
    return {
      name,
      perSecond: medianOf('perSecond'),
      p50Ms: medianOf('p50Ms'),
      p99Ms: medianOf('p99Ms'),
      coldPerSecond: rounds[0]![name].coldPerSecond,
    }
  })
}

function printResults(results: EntityResults): void {
  printTable(
    ['workload (concurrency 512 unless sequential)', 'per second', 'cold', 'p50 ms', 'p99 ms'],
    results.map(({ name, perSecond, coldPerSecond = '', p50Ms, p99Ms }) => [
      name,
      perSecond,
      coldPerSecond,
      p50Ms,
      p99Ms,
    ]),
  )
}

/** Prints the peak memory of a new host that holds `count` entities in memory. */
async function measureMemory(db: Holdfast, scope: Scope, count: number): Promise<void> {
  const { app, pid } = await startHost(db, scope, { name: 'memory', module: 'betting' })
  const memory = new MemorySampler(() => [pid])
  scope.defer('the memory sampler', () => memory.stop())
  await forEachConcurrently(count, (n) => app.entity(Table, `t-${n}`).bet(10))
  await waitUntil(`the host has ${count} entities in memory`, 300_000, async () => {
    await forEachConcurrently(count, (n) => app.entity(Table, `t-${n}`).query('round'))
    const [host] = (await readAppRegistry(db, 'memory')).hosts.values()
    if (host?.activations !== count) throw new Error(`the host has ${host?.activations} entities in memory`)
    return true
  })
  const megabytes = Math.round(memory.takePeak() / 1e6)
  console.log(`peak memory of a host with ${count} entities of 1 KiB: ${megabytes} MB`)
}
