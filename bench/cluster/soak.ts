// Shows whether memory levels off under a long, mixed load whose live data stays level. This process generates the load,
// and is measured as the client.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Build, THIS_BUILD } from '../../jepsen-like-tests/cluster/builds.js'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, type Scope } from '../../jepsen-like-tests/runner/command.js'
import { createApp } from '../../src/app/index.js'
import type { Holdfast } from '../../src/client/index.js'
import { printTable } from '../lib/report.js'
import { appScenarios } from '../lib/soak/app-scenarios.js'
import { connectionScenarios } from '../lib/soak/connection-scenarios.js'
import { growthBetween, readCensus } from '../lib/soak/heap-census.js'
import { shrinkLimits } from '../lib/soak/limits.js'
import { Mix } from '../lib/soak/mix.js'
import { type MemorySample, PROBE_FOLDER, probe, serveProbe } from '../lib/soak/probe.js'
import { storeScenarios } from '../lib/soak/store-scenarios.js'

const SAMPLES = 8
/** The share of the operations that run between the two heap snapshots. */
const SNAPSHOTS_SHARE = 0.2
const CONSTRUCTORS_SHOWN = 5

interface Soak {
  readonly db: Holdfast
  readonly mix: Mix
  readonly processes: readonly { readonly name: string; readonly pid: number }[]
}

interface Load {
  readonly operations: number
  readonly concurrency: number
}

class ProbedBuild extends Build {
  override get cliPath(): string {
    return fileURLToPath(new URL('../lib/soak/cli-main.js', import.meta.url))
  }
}

await runCommand(
  {
    name: 'bench -- soak',
    about:
      'Samples the memory of three nodes, a host and a client under operations of all kinds, with small caches and\n' +
      'short retention. The last fifth runs between two heap snapshots, which name what grew. Needs Linux.',
    settings: {
      operations: { value: 1_000_000, min: 100, max: 1_000_000_000, about: 'number of API calls' },
      concurrency: { value: 128, min: 1, max: 1_024, about: 'scenarios that run at a time' },
      snapshots: { value: '', about: 'folder in which to keep the heap snapshots, for Chrome DevTools' },
    },
    secondsMax: ({ operations }) => Math.min(300 + operations / 100, 7 * 86_400),
  },
  async ({ operations, concurrency, snapshots }, scope) => {
    const folder = await mkdtemp(join(tmpdir(), 'holdfast-soak-'))
    scope.defer('the probes', () => rm(folder, { recursive: true, force: true }))
    process.env[PROBE_FOLDER] = folder
    const soak = await start(scope)
    const betweenSnapshots = Math.round(operations * SNAPSHOTS_SHARE)
    await sampleMemory(soak, { operations: operations - betweenSnapshots, concurrency })
    printTable(['scenario', 'runs'], soak.mix.runs)
    // A snapshot inflates the resident memory of its process for good, so none is taken before the last sample.
    await compareSnapshots(soak, { operations: betweenSnapshots, concurrency }, snapshots || folder)
    return soak.mix.failures
  },
)

async function start(scope: Scope): Promise<Soak> {
  shrinkLimits()
  await serveProbe()
  const cluster = await ProcessCluster.start({
    build: new ProbedBuild(THIS_BUILD.name, THIS_BUILD.root),
    flags: ['--cache-size', '16MiB'],
    hasSeparateHosts: true,
    onCreated: (created) => scope.defer('the cluster', () => created.stop()),
  })
  const host = fork(new URL('../lib/soak/host-main.js', import.meta.url), [cluster.endpoints.join()], { execArgv: [] })
  scope.defer('the host', () => host.kill('SIGKILL'))
  const [url] = await Promise.race([once(host, 'message'), once(host, 'exit')])
  if (typeof url !== 'string') throw new Error(`the host has exited with ${url}`)
  const db = await cluster.connect()
  const app = await createApp(db, { name: 'soak', timeout: '1m' })
  const mix = new Mix([...(await storeScenarios(db)), ...appScenarios(app), ...connectionScenarios(cluster, url)])
  const nodes = cluster.nodes.map(({ pid }, index) => ({ name: `node ${index + 1}`, pid }))
  return { db, mix, processes: [...nodes, { name: 'host', pid: host.pid! }, { name: 'client', pid: process.pid }] }
}

async function sampleMemory({ db, mix, processes }: Soak, { operations, concurrency }: Load): Promise<void> {
  const step = Math.ceil(operations / SAMPLES)
  const startMs = performance.now()
  const rows: (string | number)[][] = []
  for (let sample = 1; sample <= SAMPLES; sample++) {
    await mix.run({ operations: step, concurrency })
    const memory = await Promise.all(processes.map(({ pid }) => probe(pid)))
    const ranges = await db.cluster.ranges()
    const seconds = Math.round((performance.now() - startMs) / 1_000)
    const row = [sample * step, seconds, ranges.length, ...memory.map(formatSample)]
    rows.push(row)
    process.stderr.write(`sample ${sample} of ${SAMPLES}: ${row.join(', ')}\n`)
  }
  console.log('Memory in MB: live heap without code / live buffers / resident (of which outside the heap)')
  printTable(['operations', 'seconds', 'ranges', ...processes.map(({ name }) => name)], rows)
}

function formatSample({ heap, external, resident, native }: MemorySample): string {
  return `${(heap / 1e6).toFixed(1)} / ${(external / 1e6).toFixed(1)} / ${Math.round(resident / 1e6)} (${Math.round(native / 1e6)})`
}

async function compareSnapshots({ mix, processes }: Soak, load: Load, folder: string): Promise<void> {
  const pathOf = (name: string, time: string) => join(folder, `${name.replace(' ', '-')}-${time}.heapsnapshot`)
  // A snapshot blocks its process for seconds. Taking them in turn leaves the others running.
  const takeSnapshots = async (time: string) => {
    for (const { name, pid } of processes.toReversed()) await probe(pid, { snapshotPath: pathOf(name, time) })
  }
  await mkdir(folder, { recursive: true })
  await takeSnapshots('before')
  await mix.run(load)
  await takeSnapshots('after')
  const rows: (string | number)[][] = []
  for (const { name } of processes) {
    const growth = growthBetween(await readCensus(pathOf(name, 'before')), await readCensus(pathOf(name, 'after')))
    for (const { type, count, bytes, retainer } of growth.slice(0, CONSTRUCTORS_SHOWN))
      rows.push([name, type, count, Math.round(bytes / 1_000), retainer])
  }
  console.log(`What grew most in ${load.operations} further operations`)
  printTable(['process', 'constructor', 'objects', 'kB', 'mostly retained by'], rows)
}
