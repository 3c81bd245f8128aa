// Loads a data set that is larger than a node's caches, and measures memory and restart times. It then copies the data
// to a second cluster with `export | import`, and checks the copy.
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createWriteStream } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { waitUntilHealthy } from '../../jepsen-like-tests/cluster/health.js'
import { eventually, ProcessCluster, runCli } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, type Scope, SkipError } from '../../jepsen-like-tests/runner/command.js'
import { endpoints, exportInto, hashOfExport } from '../lib/exports.js'
import { cpuSeconds, MemorySampler } from '../lib/process-stats.js'

const VALUE_BYTES = 256
const MiB = 1024 * 1024
const RANGES = 8

await runCommand(
  {
    name: 'bench -- large-dataset',
    about: 'Imports 256-byte values, measures memory and restart times, and verifies a copy made by export and import.',
    settings: {
      keys: { value: 1_000_000, min: 1_000, max: 20_000_000, about: 'number of keys' },
    },
    secondsMax: ({ keys }) => 300 + keys / 500,
  },
  async ({ keys }, scope) => {
    if (process.platform !== 'linux')
      throw new SkipError('anonymous memory is read from /proc, which this system does not have')
    const violations: string[] = []
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-dataset-'))
    scope.defer(directory, () => rm(directory, { recursive: true }))
    const file = join(directory, 'rows.jsonl')
    await writeRows(file, keys)

    const source = await startCluster(scope)
    const memory = new MemorySampler(() => source.nodes.filter((node) => node.isUp).map((node) => node.pid))
    scope.defer('the memory sampler', () => memory.stop())
    const printPeakMemory = (phase: string): void => {
      const mib = Math.round(memory.takePeak() / MiB)
      console.log(`peak anonymous memory of the largest node during ${phase}: ${mib} MiB`)
    }
    const imported = await runCli(['import', file, '--presplit', String(RANGES), ...endpoints(source)])
    console.log(`import: ${imported.trim()}`)
    printPeakMemory('the import')

    for (const which of ['one node', 'all nodes'] as const) {
      for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
        const { seconds, cpuTime } = await restart(source, which, signal)
        console.log(
          `restart of ${which} after ${signal}: serving in ${seconds.toFixed(1)} s, ` +
            `CPU time of the busiest node ${cpuTime.toFixed(1)} s`,
        )
      }
    }
    printPeakMemory('the restarts')

    const target = await startCluster(scope)
    const copied = await exportInto(RANGES, source, target)
    printPeakMemory('the export')
    const reexported = await hashOfExport(target)
    const isEqual = copied.sha256 === reexported.sha256 && copied.rows === keys && reexported.rows === keys
    console.log(`export | import: ${copied.rows} rows, sha256 ${copied.sha256}`)
    console.log(
      `exported again:  ${reexported.rows} rows, sha256 ${reexported.sha256}: ${isEqual ? 'equal' : 'DIFFERENT'}`,
    )
    if (!isEqual) violations.push(`the copy differs from the original, or does not have ${keys} rows`)
    return violations
  },
)

async function startCluster(scope: Scope): Promise<ProcessCluster> {
  const onCreated = (created: ProcessCluster): void => scope.defer('processes', () => created.stop())
  const cluster = await ProcessCluster.start({ onCreated })
  // ProcessCluster writes this key as a readiness check. It must not appear in the export.
  await runCli(['delete', 'ready', ...endpoints(cluster)])
  return cluster
}

/** Writes the file to import, with its keys out of order. */
async function writeRows(path: string, count: number): Promise<void> {
  const out = createWriteStream(path)
  // A stride that is coprime with the count visits every key once.
  const stride = 1_000_003
  for (let n = 0; n < count; n++) {
    const key = `key${String((n * stride) % count).padStart(9, '0')}`
    const noise = createHash('sha256').update(key).digest('hex')
    const line = `${JSON.stringify({ key, value: noise.repeat(VALUE_BYTES / noise.length), codec: 'utf8' })}\n`
    if (!out.write(line)) await once(out, 'drain')
  }
  out.end()
  await once(out, 'finish')
}

/** Restarts nodes, and measures the time until every replica has applied all committed entries. */
async function restart(
  cluster: ProcessCluster,
  which: 'one node' | 'all nodes',
  signal: 'SIGTERM' | 'SIGKILL',
): Promise<{ seconds: number; cpuTime: number }> {
  const nodes = which === 'one node' ? cluster.nodes.slice(0, 1) : cluster.nodes
  await Promise.all(nodes.map((node) => node.kill(signal)))
  const startMs = performance.now()
  for (const node of nodes) node.start()
  const db = await eventually('a node responds', 120_000, () => cluster.connect())
  await waitUntilHealthy(cluster, db, 120_000)
  await db.get('key000000001')
  const seconds = (performance.now() - startMs) / 1_000
  await db.close()
  return { seconds, cpuTime: Math.max(...nodes.map(({ pid }) => cpuSeconds(pid))) }
}
