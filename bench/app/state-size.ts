// Compares an entity command with a read and a compare-and-swap, on a small and on a large state. The host has its own
// process, so a command pays for the hop to it, and its AsyncLocalStorage does not slow the stateless code down.
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { LargeTable, newLargeTable, Table, tryBetStatelessly } from '../lib/apps/betting.js'
import { startHost } from '../lib/host-process.js'
import { forEachConcurrently, WARM_UP_CALLS } from '../lib/load.js'
import { printTable, sendResults } from '../lib/report.js'
import { measureInRounds, type RoundOptions, type Workload } from '../lib/rounds.js'

const CALLERS = 64
/** Callers rarely meet at a table, and all tables fit in the caches. */
const TABLES = 256
/** The stateless code on 50 KB is twenty times as slow as the rest, and the same code has run on 1 KiB before. */
const SLOWEST_WARM_UP_CALLS = 1_000

interface Row {
  readonly name: string
  readonly perSecond: number
  readonly p99Ms: number
  /** CPU time per command, of the callers, the host and the nodes together. */
  readonly cpuUs: number
  readonly coldCpuUs?: number
}

export type StateSizeResults = readonly Row[]

await runCommand(
  {
    name: 'bench -- state-size',
    about: 'Compares entity commands with a read and a compare-and-swap, on states of 1 KiB and 50 KB. Needs Linux.',
    settings: {
      rounds: { value: 7, min: 1, max: 20, about: 'number of rounds; medians are reported' },
      seconds: { value: 1, min: 1, max: 5, about: 'duration of each measurement' },
    },
    secondsMax: ({ rounds, seconds }) => 400 + 8 * rounds * seconds,
  },
  async ({ rounds, seconds }, scope) => {
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const { app, pid: hostPid } = await startHost(db, scope, { name: 'tables', module: 'betting' })
    const nodePids = cluster.nodes.map(({ pid }) => pid)
    const idOf = (size: string, n: number): string => `${size}-${n % TABLES}`

    const onEntity = (size: string, type: typeof Table): Workload => ({
      name: `entity, ${size}`,
      serverPids: [hostPid, ...nodePids],
      call: (n) => app.entity(type, idOf(size, n)).bet(10),
    })
    const stateless = (size: string): Workload => ({
      name: `stateless, ${size}`,
      serverPids: nodePids,
      call: (n) => tryBetStatelessly(db, idOf(size, n), 10),
    })

    const options = { concurrency: CALLERS, warmUpCalls: WARM_UP_CALLS.commands, rounds, seconds }
    const rows = await measure([onEntity('1 KiB', Table), stateless('1 KiB'), onEntity('50 KB', LargeTable)], options)
    // This one comes last and alone, because the compactions that it causes would be charged to the others.
    await forEachConcurrently(
      TABLES,
      (n) => db.put(['table', idOf('50 KB', n)], newLargeTable(idOf('50 KB', n))),
      CALLERS,
    )
    rows.push(...(await measure([stateless('50 KB')], { ...options, warmUpCalls: SLOWEST_WARM_UP_CALLS })))

    printTable(
      [`workload, ${CALLERS} callers`, 'per second', 'p99 ms', 'CPU µs each', 'cold'],
      rows.map(({ name, perSecond, p99Ms, cpuUs, coldCpuUs = '' }) => [name, perSecond, p99Ms, cpuUs, coldCpuUs]),
    )
    await sendResults<StateSizeResults>(rows)
    return null
  },
)

async function measure(workloads: readonly Workload[], options: RoundOptions): Promise<Row[]> {
  for (const { call } of workloads) await forEachConcurrently(TABLES, call, CALLERS)
  const results = await measureInRounds(workloads, options)
  return results.map(({ name, perSecond, p99Ms, clientCpuUs, serverCpuUs, cold }) => ({
    name,
    perSecond,
    p99Ms,
    cpuUs: Math.round(clientCpuUs + serverCpuUs),
    coldCpuUs: Math.round(cold.clientCpuUs + cold.serverCpuUs),
  }))
}
