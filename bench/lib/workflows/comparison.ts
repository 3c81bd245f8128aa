/** Compares workflow functions with graphs and DBOS, and both with those of an older build. */
import { join } from 'node:path'
import { type Build, THIS_BUILD } from '../../../jepsen-like-tests/cluster/builds.js'
import { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import { messageOf, type Scope } from '../../../jepsen-like-tests/runner/command.js'
import { type Extent, warmUpWith } from '../load.js'
import { installPeer } from '../peers.js'
import { findPostgres, startPostgres } from '../postgres-server.js'
import { median, printTable } from '../report.js'
import { formatRatio, measureInRounds, type RemoteWorkload, type RoundOptions, type WorkloadResult } from '../rounds.js'
import { type CpuTime, type Driver, startDriver } from './driver.js'

export const DBOS = { name: '@dbos-inc/dbos-sdk', version: '5.3.0' }
const HEAVY_LOAD = 128
/** The heavy load comes first, because a lone caller would take minutes to warm up the JIT compiler. */
const CALLERS = [HEAVY_LOAD, 1]
/** The last steps of such a run are those around step 10. */
const SHORT_RUN = { steps: 20, samples: 21 }
const DURABILITY = `Holdfast writes each commit to three nodes, and waits until two have synced it.
DBOS waits until PostgreSQL has synced it: on the only server, or on both the primary and its standby.
Each library runs in the process of its callers. CPU time is shown for that process, and for all servers together.`

interface ComparisonOptions extends Omit<RoundOptions, 'concurrency'> {
  readonly steps: number
  /** The size of DBOS's connection pool, or 0 to leave DBOS out. */
  readonly connections: number
}

export type FunctionResults = { readonly callers: number; readonly results: readonly WorkloadResult[] }[]

export async function compareFunctions(options: ComparisonOptions, scope: Scope): Promise<FunctionResults> {
  const { steps, connections } = options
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
  const measured: FunctionResults = []
  for (const callers of CALLERS) {
    const results = await measureInRounds(workloads, { ...options, concurrency: callers })
    printResults(callers, results, peers)
    measured.push({ callers, results })
  }
  if (steps > 0) await measureLongRun(holdfast, steps)
  return measured
}

/** Both builds get new clusters and the same load, because the one that has done more work has faster code. */
export async function compareBuilds(
  baseline: Build,
  { hosts, ...options }: Omit<RoundOptions, 'concurrency'> & { readonly hosts: 1 | 2 },
  scope: Scope,
): Promise<void> {
  const older = await startHoldfast(baseline, scope, hosts)
  const current = await startHoldfast(THIS_BUILD, scope, hosts)
  // A second host matters most to a function that waits for tasks, because each wait ends its job.
  const programs = hosts === 1 ? ['graph', 'inline'] : ['tasks']
  const workloads = programs.flatMap((program) => {
    const reference = workloadOf(older, program, `${program}, ${baseline.name}`)
    return [{ ...workloadOf(current, program, `${program}, ${THIS_BUILD.name}`), reference }, reference]
  })
  if (hosts === 2)
    console.log('Two hosts. The CPU time is that of the first with the callers, plus the second and the nodes.')
  for (const concurrency of hosts === 1 ? CALLERS : [HEAVY_LOAD])
    printResults(concurrency, await measureInRounds(workloads, { ...options, concurrency }), [])
}

/** Prints the CPU time that a run of three inline steps takes, and that retention takes to delete it. */
export async function compareDeletions(
  baseline: Build | null,
  { warmUpCalls, runs }: { warmUpCalls: number; runs: number },
  scope: Scope,
): Promise<void> {
  const rows: string[][] = []
  for (const build of baseline === null ? [THIS_BUILD] : [THIS_BUILD, baseline]) {
    const driver = await startHoldfast(build, scope)
    const run = (extent: Extent) => driver.sample('inline', { ...extent, concurrency: HEAVY_LOAD })
    const cold = await warmUpWith(run, { calls: warmUpCalls, concurrency: HEAVY_LOAD })
    const warm = await run({ calls: runs })
    process.stderr.write(`waiting up to a minute for the retention of ${build.name}\n`)
    const deletion = await driver.deleteRuns()
    const share = (deletion.clientCpuUs + deletion.serverCpuUs) / (warm.clientCpuUs + warm.serverCpuUs)
    rows.push([build.name, ...[cold, warm, deletion].map(formatCpu), share.toFixed(2)])
  }
  printTable(['CPU µs per run, host + nodes', 'running, cold', 'running', 'deleting', 'deleting / running'], rows)
}

function workloadOf(driver: Driver, program: string, name: string): RemoteWorkload {
  return { name, sample: (options) => driver.sample(program, options) }
}

/** The callers are in the process of the first host. The CPU time of a second one counts toward that of the servers. */
async function startHoldfast(build: Build, scope: Scope, hosts: 1 | 2 = 1): Promise<Driver> {
  const onCreated = (created: ProcessCluster): void => scope.defer('a cluster', () => created.stop())
  const { nodes, endpoints } = await ProcessCluster.start({ build, onCreated })
  const serverPids = nodes.map(({ pid }) => pid)
  const options = { system: 'holdfast', args: [build.root, String(endpoints)], serverPids } as const
  if (hosts === 2) serverPids.push((await startDriver(options, scope)).pid)
  return startDriver(options, scope)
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
export async function installDbos(): Promise<string> {
  return join(await installPeer(`dbos-${DBOS.version}`, [`${DBOS.name}@${DBOS.version}`]), DBOS.name)
}

function printResults(callers: number, results: readonly WorkloadResult[], peers: readonly RemoteWorkload[]): void {
  const peerResults = results.filter(({ name }) => peers.some((peer) => peer.name === name))
  const rows = results.map(({ name, perSecond, p50Ms, p99Ms, clientCpuUs, serverCpuUs, cold }) => [
    name,
    perSecond,
    cold.perSecond,
    p50Ms,
    p99Ms,
    formatCpu({ clientCpuUs, serverCpuUs }),
    formatCpu(cold),
    ...peerResults.map((peer) => (perSecond / peer.perSecond).toFixed(2)),
  ])
  const title = `three steps, ${callers} ${callers === 1 ? 'caller' : 'callers'}`
  const ratioHeadings = peerResults.map(({ name }) => `times ${name}`)
  printTable([title, 'runs per second', 'cold', 'p50 ms', 'p99 ms', 'CPU µs per run', 'cold', ...ratioHeadings], rows)
  for (const { name, ratio, cpuRatio } of results) {
    if (ratio === null || cpuRatio === null) continue
    console.log(
      `"${name}" has ${formatRatio(ratio)} of the rate of "${ratio.to}", and ${formatRatio(cpuRatio)} of its CPU time`,
    )
  }
}

function formatCpu({ clientCpuUs, serverCpuUs }: CpuTime): string {
  return `${Math.round(clientCpuUs)} + ${Math.round(serverCpuUs)}`
}

async function measureLongRun(driver: Driver, steps: number): Promise<void> {
  const lateMs = await driver.call('lastStepMs', steps)
  const samplesMs: number[] = []
  while (samplesMs.length < SHORT_RUN.samples) samplesMs.push(await driver.call('lastStepMs', SHORT_RUN.steps))
  const earlyMs = median(samplesMs)
  const times = `step 10 takes ${earlyMs.toFixed(2)} ms, and step ${steps} takes ${lateMs.toFixed(2)} ms`
  console.log(`${times}: ${(lateMs / earlyMs).toFixed(2)} times as long`)
}
