// Compares the rows of an entity with a store transaction, for deduplicating and counting events in batches. The host has
// its own process, so a command pays for the hop to it. No row reaches its deadline, so neither side pays for deletions.
import { randomUUID } from 'node:crypto'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { ExpiringMeter, Meter, recordInTransaction, TTL, type Usage } from '../lib/apps/metering.js'
import { startHost } from '../lib/host-process.js'
import { printTable } from '../lib/report.js'
import { measureInRounds, type Workload } from '../lib/rounds.js'

const CALLERS = 16
/** Callers rarely meet at a customer, so transactions rarely conflict. */
const CUSTOMERS = 256

await runCommand(
  {
    name: 'bench -- rows',
    about: 'Compares collections with store transactions, for deduplicating and counting events. Needs Linux.',
    settings: {
      rounds: { value: 7, min: 1, max: 20, about: 'number of rounds; medians are reported' },
      seconds: { value: 2, min: 1, max: 5, about: 'duration of each measurement' },
      batch: { value: 50, min: 1, max: 500, about: 'number of events in a call' },
      'warm-up': { value: 2_000, min: 100, max: 10_000, about: 'number of calls of each workload before the rounds' },
    },
    secondsMax: ({ rounds, seconds }) => 400 + 8 * rounds * seconds,
  },
  async ({ rounds, seconds, batch: batchSize, 'warm-up': warmUpCalls }, scope) => {
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const { app, pid: hostPid } = await startHost(db, scope, { name: 'meters', module: 'metering' })
    const nodePids = cluster.nodes.map(({ pid }) => pid)

    const workloadOf = (name: string, record: (customer: string, batch: Usage[]) => Promise<number>) => ({
      name,
      async call(n: number) {
        const batch = Array.from({ length: batchSize }, () => ({ id: randomUUID(), units: 1 }))
        const counted = await record(`${name} ${n % CUSTOMERS}`, batch)
        if (counted !== batchSize) throw new Error(`${name} has counted ${counted} of ${batchSize} new events`)
      },
    })
    const pairOf = (suffix: string, type: typeof Meter, ttl?: typeof TTL): Workload[] => {
      const reference = {
        ...workloadOf(`transaction${suffix}`, (customer, batch) => recordInTransaction(db, { customer, batch, ttl })),
        serverPids: nodePids,
      }
      const onEntity = workloadOf(`entity${suffix}`, (customer, batch) => app.entity(type, customer).record(batch))
      return [reference, { ...onEntity, serverPids: [hostPid, ...nodePids], reference }]
    }

    const workloads = [...pairOf('', Meter), ...pairOf(', with expiry', ExpiringMeter, TTL)]
    const results = await measureInRounds(workloads, { concurrency: CALLERS, warmUpCalls, rounds, seconds })
    printTable(
      [`batches of ${batchSize}, ${CALLERS} callers`, 'events per second', 'CPU µs each', 'times the transaction'],
      results.map(({ name, perSecond, clientCpuUs, serverCpuUs, cpuRatio }) => [
        name,
        perSecond * batchSize,
        Math.round((clientCpuUs + serverCpuUs) / batchSize),
        cpuRatio?.median.toFixed(2) ?? '',
      ]),
    )
    return null
  },
)
