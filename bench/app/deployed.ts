// Measures the path that users take: the packed packages, and HTTP through a runner on three nodes.
import { setTimeout as sleep } from 'node:timers/promises'
import { THIS_BUILD } from '../../jepsen-like-tests/cluster/builds.js'
import { runCommand, Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'
import { installBaseline, installBuild, type Project } from '../lib/deployed/project.js'
import { type AppServer, SETTLE_MS, startDeployed, startDev, startHono } from '../lib/deployed/servers.js'
import { type Extent, WARM_UP_CALLS, warmUpWith } from '../lib/load.js'
import { findPostgres } from '../lib/postgres-server.js'
import { anonymousBytes, cpuSeconds, withChildren } from '../lib/process-stats.js'
import { median, printTable } from '../lib/report.js'
import { alternate, type RoundOptions, takeSample } from '../lib/rounds.js'

const PARTS = ['memory', 'starts', 'commands', 'runs', 'saves']

/** What one round has measured, by the label of its row. */
type Figures = Readonly<Record<string, number>>

interface Options {
  readonly parts: readonly string[]
  readonly rounds: number
  readonly seconds: number
}

await runCommand(
  {
    name: 'bench -- deployed',
    about:
      'Measures an app that is installed from the packed packages and called over HTTP. Needs Linux and the npm registry.',
    settings: {
      compare: 'also measure Hono with one UPDATE in a synchronously replicated PostgreSQL',
      baseline: { value: '', about: 'also measure this commit, or the tarballs of `npm run package` in this folder' },
      only: { value: PARTS.join(), about: 'the parts to measure' },
      rounds: { value: 5, min: 1, max: 50, about: 'number of rounds; the median is reported' },
      seconds: { value: 3, min: 1, max: 60, about: 'duration of each measurement of commands and runs' },
    },
    secondsMax: ({ rounds, seconds }) => 1_200 + rounds * (60 + 6 * seconds),
  },
  async ({ compare, baseline, only, rounds, seconds }, scope) => {
    const parts = only.split(',')
    if (!parts.every((part) => PARTS.includes(part))) throw new UsageError(`--only: expected some of ${PARTS.join()}`)
    const postgres = compare ? findPostgres() : undefined
    if (compare && postgres === undefined) throw new UsageError('--compare: install the server of PostgreSQL')
    const projects = [await installBuild(THIS_BUILD, scope)]
    if (baseline !== '') projects.push(await installBaseline(baseline, scope))
    if (parts.some((part) => part !== 'saves')) {
      const servers = new Scope()
      scope.defer('the servers', () => servers.close())
      await measureServers({ projects, postgres }, { parts, rounds, seconds }, servers)
      await servers.close()
    }
    if (parts.includes('saves')) await measureSaves(projects, rounds, scope)
    return null
  },
)

async function measureServers(
  { projects, postgres }: { projects: readonly Project[]; postgres: string | undefined },
  { parts, rounds, seconds }: Options,
  scope: Scope,
): Promise<void> {
  const deployed: AppServer[] = []
  for (const project of projects) deployed.push(await startDeployed(project, scope))
  const all = postgres === undefined ? deployed : [...deployed, await startHono(postgres, scope)]
  await sleep(SETTLE_MS)
  if (parts.includes('memory')) print('idle, after one command', new Map(all.map((each) => [each, [memoryOf(each)]])))
  if (parts.includes('starts')) {
    const measure = async (server: AppServer) => ({ 'ms to the answer': await server.timeColdStart() })
    print('a cold start', await alternate(all, rounds, measure))
  }
  if (parts.includes('commands'))
    await compareCalls(all, 'add', { concurrency: 64, warmUpCalls: WARM_UP_CALLS.commands, rounds, seconds })
  if (parts.includes('runs'))
    await compareCalls(deployed, 'run', { concurrency: 128, warmUpCalls: WARM_UP_CALLS.runs, rounds, seconds })
}

function memoryOf({ hostPid, pids }: AppServer): Figures {
  const allBytes = withChildren(pids).reduce((sum, pid) => sum + anonymousBytes(pid), 0)
  return { 'MiB, host': anonymousBytes(hostPid) / 2 ** 20, 'MiB, all servers': allBytes / 2 ** 20 }
}

async function compareCalls(
  servers: readonly AppServer[],
  operation: 'add' | 'run',
  options: RoundOptions,
): Promise<void> {
  const { concurrency, warmUpCalls, rounds, seconds } = options
  const measure = async ({ client, hostPid, pids }: AppServer, extent: Extent): Promise<Figures> => {
    let calls = 0
    const call = (n: number) => {
      calls++
      return client[operation](n)
    }
    const refusalsBefore = client.refusals
    const hostSecondsBefore = cpuSeconds(hostPid)
    const { perSecond, p50Ms, p99Ms, serverCpuUs } = await takeSample(
      { call, serverPids: pids },
      { ...extent, concurrency },
    )
    return {
      'per second': perSecond,
      'p50 ms': p50Ms,
      'p99 ms': p99Ms,
      'refusals per 1,000': (1_000 * (client.refusals - refusalsBefore)) / calls,
      'CPU µs, host': (1e6 * (cpuSeconds(hostPid) - hostSecondsBefore)) / calls,
      'CPU µs, all servers': serverCpuUs,
    }
  }
  const title = `${operation === 'add' ? 'a command' : 'a run of three steps'}, ${concurrency} callers`
  const cold = await alternate(servers, 1, (server) =>
    warmUpWith((extent) => measure(server, extent), { calls: warmUpCalls, concurrency }),
  )
  print(`${title}, cold`, cold)
  print(title, await alternate(servers, rounds, (server) => measure(server, { seconds })))
}

async function measureSaves(projects: readonly Project[], rounds: number, scope: Scope): Promise<void> {
  const editors: { name: string; timeSave(): Promise<number> }[] = []
  for (const project of projects) editors.push({ name: project.name, timeSave: await startDev(project, scope) })
  const measure = async ({ timeSave }: (typeof editors)[number]) => ({ 'ms to the new answer': await timeSave() })
  print('the first save in holdfast dev', await alternate(editors, 1, measure))
  print('a later save', await alternate(editors, rounds, measure))
}

/** Prints the medians of each system, and the ratios of the first one to each other, which are taken within a round. */
function print(title: string, samples: ReadonlyMap<{ readonly name: string }, readonly Figures[]>): void {
  const names = [...samples.keys()].map(({ name }) => name)
  const systems = [...samples.values()]
  const rows = Object.keys(systems[0]![0]!).map((label) => {
    const series = systems.map((rounds) => rounds.map((figures) => figures[label]!))
    const ratios = series.slice(1).map((other) => series[0]!.map((value, round) => value / other[round]!))
    return [label, ...series.map((values) => Math.round(median(values))), ...ratios.map(formatRatios)]
  })
  printTable([title, ...names, ...names.slice(1).map((name) => `ratio to ${name}`)], rows)
}

function formatRatios(ratios: readonly number[]): string {
  if (!ratios.every(Number.isFinite)) return ''
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`
  return ratios.length === 1 ? median(ratios).toFixed(2) : `${median(ratios).toFixed(2)} (${range})`
}
