/** Compares workflow functions with graphs and DBOS, and both with those of an older build. */
import { join } from 'node:path'
import { type Build, THIS_BUILD } from '../../../jepsen-like-tests/cluster/builds.js'
import { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import { messageOf, type Scope } from '../../../jepsen-like-tests/runner/command.js'
import { installPeer } from '../peers.js'
import { findPostgres, startPostgres } from '../postgres-server.js'
import { median, printTable } from '../report.js'
import { measureInRounds, type RemoteWorkload, type RoundOptions, type WorkloadResult } from '../rounds.js'
import { type Driver, startDriver } from './driver.js'

export const DBOS = { name: '@dbos-inc/dbos-sdk', version: '5.3.0' }
/** The heavy load comes first, because a lone caller would take minutes to warm up the JIT compiler. */
const CALLERS = [128, 1]
/** Before the rounds, each system runs for as long as this many measurements. */
const WARM_UP_FACTOR = 5
/** The last steps of such a run are those around step 10. */
const SHORT_RUN = { steps: 20, samples: 21 }
const DURABILITY = `Holdfast writes each commit to three nodes, and waits until two have synced it.
DBOS waits until PostgreSQL has synced it: on the only server, or on both the primary and its standby.
Each library runs in the process of its callers. CPU time is shown for that process, and for all servers together.`

interface ComparisonOptions {
  readonly rounds: number
  readonly seconds: number
  readonly steps: number
  /** The size of DBOS's connection pool, or 0 to leave DBOS out. */
  readonly connections: number
}

export type FunctionResults = { readonly callers: number; readonly results: readonly WorkloadResult[] }[]

export async function compareFunctions(options: ComparisonOptions, scope: Scope): Promise<FunctionResults> {
  const { rounds, seconds, steps, connections } = options
  const peers = connections === 0 ? [] : await startDbos(connections, scope)
  const holdfast = await startHoldfast(THIS_BUILD, scope)
  const inline = workloadOf(holdfast, 'inline', 'function, inline steps')
  const workloads = [
    inline,
    { ...workloadOf(holdfast, 'chosenIds', 'the same, caller-chosen ids'), reference: inline },
    workloadOf(holdfast, 'tasks', 'function, tasks'),
    workloadOf(holdfast, 'graph', 'graph'),
    ...peers,
  ]
  console.log(DURABILITY)
  await warmUp([inline, ...peers], seconds)
  const measured: FunctionResults = []
  for (const callers of CALLERS) {
    const results = await measureInRounds(workloads, { concurrency: callers, rounds, seconds })
    printResults(callers, results, peers)
    measured.push({ callers, results })
  }
  if (steps > 0) await measureLongRun(holdfast, steps)
  return measured
}

/** Both builds get new clusters and the same load, because the one that has done more work has faster code. */
export async function compareBuilds(
  baseline: Build,
  { rounds, seconds }: Omit<RoundOptions, 'concurrency'>,
  scope: Scope,
): Promise<void> {
  const older = await startHoldfast(baseline, scope)
  const current = await startHoldfast(THIS_BUILD, scope)
  const workloads = ['graph', 'inline'].flatMap((program) => {
    const reference = workloadOf(older, program, `${program}, ${baseline.name}`)
    return [{ ...workloadOf(current, program, `${program}, ${THIS_BUILD.name}`), reference }, reference]
  })
  await warmUp(workloads, seconds)
  for (const concurrency of CALLERS)
    printResults(concurrency, await measureInRounds(workloads, { concurrency, rounds, seconds }), [])
}

async function warmUp(workloads: readonly RemoteWorkload[], seconds: number): Promise<void> {
  for (const { sample } of workloads)
    await sample({ concurrency: CALLERS[0]!, rounds: 1, seconds: WARM_UP_FACTOR * seconds })
}

function workloadOf(driver: Driver, program: string, name: string): RemoteWorkload {
  return { name, sample: (options) => driver.sample(program, options) }
}

async function startHoldfast(build: Build, scope: Scope): Promise<Driver> {
  const onCreated = (created: ProcessCluster): void => scope.defer('a cluster', () => created.stop())
  const { nodes, endpoints } = await ProcessCluster.start({ build, onCreated })
  const serverPids = nodes.map(({ pid }) => pid)
  return startDriver({ system: 'holdfast', args: [build.root, String(endpoints)], serverPids }, scope)
}

/** Starts DBOS twice, with and without replication. Returns no workloads if it cannot run here. */
async function startDbos(connections: number, scope: Scope): Promise<RemoteWorkload[]> {
  const programs = findPostgres()
  if (programs === undefined) return skipDbos("PostgreSQL's server programs are not on the PATH")
  const packagePath = await installDbos().catch((error: unknown) => void skipDbos(messageOf(error).trim()))
  if (packagePath === undefined) return []
  const workloads: RemoteWorkload[] = []
  for (const standbys of [0, 1]) {
    const { url, pids } = await startPostgres(programs, { standbys, isolation: 'read committed' }, scope)
    const args = [packagePath, url, String(connections)]
    const driver = await startDriver({ system: 'dbos', args, serverPids: pids }, scope)
    workloads.push(workloadOf(driver, 'inline', standbys > 0 ? 'DBOS, standby' : 'DBOS, one server'))
  }
  return workloads
}

function skipDbos(reason: string): [] {
  process.stderr.write(`skipping DBOS: ${reason}\n`)
  return []
}

/** Returns the directory of DBOS's package. */
async function installDbos(): Promise<string> {
  return join(await installPeer(`dbos-${DBOS.version}`, [`${DBOS.name}@${DBOS.version}`]), DBOS.name)
}

function printResults(callers: number, results: readonly WorkloadResult[], peers: readonly RemoteWorkload[]): void {
  const peerResults = results.filter(({ name }) => peers.some((peer) => peer.name === name))
  const rows = results.map(({ name, perSecond, p50Ms, p99Ms, clientCpuUs, serverCpuUs }) => [
    name,
    perSecond,
    p50Ms,
    p99Ms,
    `${Math.round(clientCpuUs)} + ${Math.round(serverCpuUs)}`,
    ...peerResults.map((peer) => (perSecond / peer.perSecond).toFixed(2)),
  ])
  const title = `three steps, ${callers} ${callers === 1 ? 'caller' : 'callers'}`
  const ratioHeadings = peerResults.map(({ name }) => `times ${name}`)
  printTable([title, 'runs per second', 'p50 ms', 'p99 ms', 'CPU µs per run', ...ratioHeadings], rows)
  for (const { name, ratio } of results) {
    if (ratio === null) continue
    const range = `${ratio.min.toFixed(2)} to ${ratio.max.toFixed(2)}`
    console.log(`"${name}" reaches ${ratio.median.toFixed(2)} of the rate of "${ratio.to}" (rounds: ${range})`)
  }
}

async function measureLongRun(driver: Driver, steps: number): Promise<void> {
  const lateMs = await driver.call('lastStepMs', steps)
  const samplesMs: number[] = []
  while (samplesMs.length < SHORT_RUN.samples) samplesMs.push(await driver.call('lastStepMs', SHORT_RUN.steps))
  const earlyMs = median(samplesMs)
  const times = `step 10 takes ${earlyMs.toFixed(2)} ms, and step ${steps} takes ${lateMs.toFixed(2)} ms`
  console.log(`${times}: ${(lateMs / earlyMs).toFixed(2)} times as long`)
}
