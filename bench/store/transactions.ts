// Measures what transactions cost. Holdfast runs as three nodes, PostgreSQL as a primary with a synchronous standby, and
// this process generates the load. It fails if any balance or the contended counter ends with a wrong value.
import { type Build, THIS_BUILD } from '../../jepsen-like-tests/cluster/builds.js'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, type Scope } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { findBuild } from '../lib/find-build.js'
import { forEachConcurrently, KEY_COUNT, keyAt, VALUE, WARM_UP_CALLS } from '../lib/load.js'
import { findPostgres, startPostgres } from '../lib/postgres-server.js'
import { printTable, sendResults } from '../lib/report.js'
import { formatRatio, measureInRounds, type RoundOptions, type Workload, type WorkloadResult } from '../lib/rounds.js'
import { type Bank, Ledger } from '../lib/transactions/bank.js'
import {
  CONTENDING_CLIENTS,
  type ContentionResult,
  measureContention,
  UPDATES_PER_CLIENT,
} from '../lib/transactions/contention.js'
import { openHoldfastBank } from '../lib/transactions/holdfast-bank.js'
import { openPostgresBank } from '../lib/transactions/postgres-bank.js'

const CONCURRENCY = 64
const LAST_COMMIT_WITHOUT_TRANSACTIONS = '1a04bf5c'

export interface TransactionResults {
  readonly transfers: readonly WorkloadResult[]
  readonly contention: readonly ContentionResult[]
}

interface RunningBuild {
  readonly cluster: ProcessCluster
  readonly db: Holdfast
  readonly put: Workload
  readonly get: Workload
}

/** A system in the comparison of transactions. */
interface Contender {
  readonly bank: Bank
  readonly ledger: Ledger
  readonly workloads: readonly Workload[]
}

await runCommand(
  {
    name: 'bench -- transactions',
    about:
      'Compares puts and gets with an older build, and measures transfers and updates of one contended key.\n' +
      'PostgreSQL at SERIALIZABLE is measured too, if it is installed. Takes about three minutes.',
    settings: {
      baseline: {
        value: LAST_COMMIT_WITHOUT_TRANSACTIONS,
        about: 'the older build: a commit, the directory of a built checkout, or none',
      },
      rounds: { value: 7, min: 1, max: 50, about: 'number of rounds; medians are reported' },
      seconds: { value: 2, min: 1, max: 60, about: 'duration of each measurement' },
      connections: { value: CONCURRENCY, min: 1, max: CONCURRENCY, about: "size of PostgreSQL's connection pool" },
      'no-postgres': 'leave out PostgreSQL',
      json: 'print JSON',
    },
    secondsMax: ({ rounds, seconds }) => 1_200 + 20 * rounds * seconds,
  },
  async ({ baseline, rounds, seconds, connections, 'no-postgres': skipsPostgres, json }, scope) => {
    // ProcessCluster would set this only for the current build.
    process.env.HOLDFAST_CACHE_SIZE ??= '128MiB'
    const options = { concurrency: CONCURRENCY, warmUpCalls: WARM_UP_CALLS.store, rounds, seconds }
    const older = baseline === 'none' ? null : await startBuild(await findBuild(baseline, scope), scope)
    const current = await startBuild(THIS_BUILD, scope)
    const plain = older === null ? [] : await compareBuilds({ older, current }, options)
    await older?.db.close()
    await older?.cluster.stop()

    const contenders = [await holdfastContender(current, scope)]
    const programs = skipsPostgres ? undefined : findPostgres()
    if (programs !== undefined) contenders.push(await postgresContender(programs, connections, scope))
    else if (!skipsPostgres) process.stderr.write('skipping PostgreSQL: its server programs are not on the PATH\n')
    const workloads = contenders.flatMap((contender) => contender.workloads)
    const transfers = await measureInRounds(workloads, options)
    const contention: ContentionResult[] = []
    for (const { bank, ledger } of contenders) {
      await ledger.verify()
      contention.push(await measureContention(bank))
    }

    if (json) console.log(JSON.stringify({ plain, transfers, contention }, null, 2))
    else {
      if (older !== null) printRates('Plain operations (target: 0.95 of the older build)', plain)
      printRates('Transfers (targets: 0.4 of the put rate within a range, 0.15 across two)', transfers)
      printContention(contention)
    }
    await sendResults<TransactionResults>({ transfers, contention })
    return null
  },
)

/** Starts a cluster of the build, connects the build's own SDK, and writes the keys of the plain operations. */
async function startBuild(build: Build, scope: Scope): Promise<RunningBuild> {
  const onCreated = (created: ProcessCluster): void => scope.defer('a cluster', () => created.stop())
  const cluster = await ProcessCluster.start({ build, onCreated })
  const db = await (await build.sdk()).connect({ endpoints: cluster.endpoints, timeout: 20_000 })
  scope.defer('a client', () => db.close())
  const serverPids = cluster.nodes.map(({ pid }) => pid)
  const suffix = build === THIS_BUILD ? '' : ` at ${build.name}`
  const put: Workload = { name: `put${suffix}`, serverPids, call: (n) => db.put(keyAt(n), VALUE, { codec: 'bytes' }) }
  const get: Workload = { name: `get${suffix}`, serverPids, call: (n) => db.get(keyAt(n)) }
  await forEachConcurrently(KEY_COUNT, put.call)
  return { cluster, db, put, get }
}

/** Gets have rounds of their own, because the compactions that follow puts would slow down one build's gets. */
async function compareBuilds(
  { older, current }: Record<'older' | 'current', RunningBuild>,
  options: RoundOptions,
): Promise<WorkloadResult[]> {
  const compare = (op: 'put' | 'get') => measureInRounds([older[op], { ...current[op], reference: older[op] }], options)
  return [...(await compare('get')), ...(await compare('put'))]
}

async function holdfastContender({ cluster, db, put }: RunningBuild, scope: Scope): Promise<Contender> {
  const bank = await openHoldfastBank(cluster, db, scope)
  const ledger = new Ledger(bank)
  const common = { serverPids: bank.serverPids, reference: put }
  const workloads = [
    put,
    { ...common, name: 'transfer within a range', call: () => bank.transfer(ledger.drawWithinHalf()) },
    { ...common, name: 'transfer across two ranges', call: () => bank.transfer(ledger.drawAcrossHalves()) },
  ]
  return { bank, ledger, workloads }
}

async function postgresContender(programs: string, connections: number, scope: Scope): Promise<Contender> {
  const bank = await openPostgresBank(
    await startPostgres(programs, { standbys: 1, isolation: 'serializable' }, scope),
    connections,
  )
  const ledger = new Ledger(bank)
  const { serverPids, transfer, transferInOneStatement } = bank
  const workloads = [
    { serverPids, name: 'PostgreSQL, transfer', call: () => transfer(ledger.drawAcrossHalves()) },
    { serverPids, name: 'PostgreSQL, single UPDATE', call: () => transferInOneStatement(ledger.drawAcrossHalves()) },
  ]
  return { bank, ledger, workloads }
}

function printRates(title: string, results: readonly WorkloadResult[]): void {
  console.log(`\n${title}, ${CONCURRENCY} callers`)
  printTable(
    ['operation', 'per second', 'cold', 'p50 ms', 'p99 ms', 'client CPU µs', 'server CPU µs', 'ratio (min to max)'],
    results.map(({ name, perSecond, p50Ms, p99Ms, clientCpuUs, serverCpuUs, ratio, cold }) => [
      name,
      perSecond,
      cold.perSecond,
      p50Ms,
      p99Ms,
      clientCpuUs.toFixed(1),
      serverCpuUs.toFixed(1),
      ratio === null ? '' : formatRatio(ratio),
    ]),
  )
}

function printContention(results: readonly ContentionResult[]): void {
  const load = `${CONTENDING_CLIENTS} clients with ${UPDATES_PER_CLIENT} read-modify-writes each`
  console.log(`\nOne key (target: at most 5 attempts per commit), ${load}`)
  printTable(
    ['system', 'commits', 'seconds', 'attempts per commit', 'longest wait ms', 'CPU µs per commit'],
    results.map(({ name, commits, seconds, attemptsPerCommit, longestWaitMs, cpuUsPerCommit }) => [
      name,
      commits,
      seconds.toFixed(1),
      attemptsPerCommit.toFixed(2),
      Math.round(longestWaitMs),
      Math.round(cpuUsPerCommit),
    ]),
  )
}
