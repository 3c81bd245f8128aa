// npm run bench -- million [--keys N]
// A data set that is larger than a node's caches: how much memory it needs, how long a restart takes, and whether an
// export that is imported elsewhere gives the same data.
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createWriteStream } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runCommand, type Scope, SkipError } from '../../jepsen-like-tests/runner/command.js'
import { eventually, ProcessCluster, runCli } from '../../jepsen-like-tests/cluster/processes.js'
import { waitUntilHealthy } from '../../jepsen-like-tests/cluster/health.js'
import { endpoints, exportInto, hashOfExport } from '../lib/exports.js'
import { MemoryWatch, processorSeconds } from '../lib/memory.js'

const VALUE_BYTES = 256
const MiB = 1024 * 1024
const RANGES = 8

await runCommand(
  {
    name: 'bench -- million',
    about: 'Imports keys of 256 B; measures memory and restarts; exports into a second cluster and compares.',
    settings: {
      keys: { value: 1_000_000, min: 1_000, max: 20_000_000, about: 'keys' },
      'memory-mib': {
        value: 400,
        min: 1,
        max: 65_536,
        about: 'limit for the anonymous memory of a node, including buffers',
      },
      'restart-seconds': { value: 10, min: 1, max: 600, about: 'limit for a restart until all data is served' },
    },
    secondsMax: ({ keys }) => 300 + keys / 500,
  },
  async ({ keys, 'memory-mib': memoryMib, 'restart-seconds': restartSeconds }, scope) => {
    if (process.platform !== 'linux')
      throw new SkipError('anonymous memory is read from /proc, which this system does not have')
    const violations: string[] = []
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-million-'))
    scope.defer(directory, () => rm(directory, { recursive: true }))
    const file = join(directory, 'rows.jsonl')
    await writeRows(file, keys)

    const first = await startCluster(scope)
    const watch = new MemoryWatch(() => first.nodes.filter((node) => node.isUp).map((node) => node.pid))
    scope.defer('memory watch', () => watch.stop())
    const remember = (when: string): void => {
      const mib = Math.round(watch.take() / MiB)
      console.log(`anonymous memory of the largest node, buffers included, ${when}: ${mib} MiB (bar ${memoryMib})`)
      if (mib > memoryMib) violations.push(`${when}: ${mib} MiB of anonymous memory, the bar is ${memoryMib}`)
    }
    const imported = await runCli(['import', file, '--presplit', String(RANGES), ...endpoints(first)])
    console.log(`import: ${imported.trim()}`)
    remember('at its highest during the import')

    for (const how of ['one node', 'all nodes'] as const) {
      for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
        const { seconds, processor } = await restart(first, how, signal)
        console.log(
          `restart of ${how} after ${signal}: serving in ${seconds.toFixed(1)} s (bar ${restartSeconds}), ` +
            `processor time of the busiest node ${processor.toFixed(1)} s`,
        )
        if (seconds > restartSeconds)
          violations.push(
            `restart of ${how} after ${signal} took ${seconds.toFixed(1)} s, the bar is ${restartSeconds}`,
          )
      }
    }
    remember('at its highest over the restarts')

    const second = await startCluster(scope)
    const copied = await exportInto(RANGES, first, second)
    remember('at its highest during the export')
    const again = await hashOfExport(second)
    const isEqual = copied.sha256 === again.sha256 && copied.rows === keys && again.rows === keys
    console.log(`export | import: ${copied.rows} rows, sha256 ${copied.sha256}`)
    console.log(`exported again:  ${again.rows} rows, sha256 ${again.sha256}: ${isEqual ? 'equal' : 'DIFFERENT'}`)
    if (!isEqual) violations.push(`the copy differs, or has not ${keys} rows`)
    return violations
  },
)

async function startCluster(scope: Scope): Promise<ProcessCluster> {
  const onCreated = (made: ProcessCluster): void => scope.defer('processes', () => made.stop())
  const cluster = await ProcessCluster.start({ onCreated })
  // Written at the start to check that the cluster serves; not part of the data.
  await runCli(['delete', 'ready', ...endpoints(cluster)])
  return cluster
}

/** In random order, like real data. */
async function writeRows(path: string, count: number): Promise<void> {
  const out = createWriteStream(path)
  // A step without a common divisor with the count visits every key once.
  const step = 1_000_003
  for (let n = 0; n < count; n++) {
    const key = `key${String((n * step) % count).padStart(9, '0')}`
    const noise = createHash('sha256').update(key).digest('hex')
    const line = `${JSON.stringify({ key, value: noise.repeat(VALUE_BYTES / noise.length), codec: 'utf8' })}\n`
    if (!out.write(line)) await once(out, 'drain')
  }
  out.end()
  await once(out, 'finish')
}

/** Seconds from the start of the processes until every replica has applied what its range had committed. */
async function restart(
  cluster: ProcessCluster,
  how: 'one node' | 'all nodes',
  signal: 'SIGTERM' | 'SIGKILL',
): Promise<{ seconds: number; processor: number }> {
  const nodes = how === 'one node' ? cluster.nodes.slice(0, 1) : cluster.nodes
  await Promise.all(nodes.map((node) => node.kill(signal)))
  const begin = performance.now()
  for (const node of nodes) node.start()
  const db = await eventually('a node that answers', 120_000, () => cluster.connect())
  await waitUntilHealthy(cluster, db, 120_000)
  await db.get('key000000001')
  const seconds = (performance.now() - begin) / 1_000
  await db.close()
  return { seconds, processor: Math.max(...nodes.map(({ pid }) => processorSeconds(pid))) }
}
