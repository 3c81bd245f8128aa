// Times backups and restores, and checks the restored cluster against a model: the list of all acknowledged writes with
// their versions. Every new node restores all the data. The nodes are restored and timed one at a time, because in
// production each would have its own machine.
import { createHash } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { NodeProcess, ProcessCluster, runCli, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, type Scope } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { Dataset, MiB, ROWS_PER_BATCH, rowKey, rowValue } from '../lib/dataset.js'
import { FixedRateLoad } from '../lib/fixed-rate-load.js'
import { findBusiestLeader } from '../lib/leader.js'
import { forEachConcurrently } from '../lib/load.js'

const RANGES = 32
const TIMEOUT_MS = 120_000

/** An acknowledged write. `valueSeed` determines the value, and is null for a delete. */
interface Write {
  readonly row: number
  readonly version: number
  readonly valueSeed: number | null
}

await runCommand(
  {
    name: 'bench -- backup',
    about:
      'Takes a full and an incremental backup under load while leaders are killed, then restores and verifies them.',
    settings: {
      'size-mib': { value: 1_024, min: 8, max: 16_384, about: 'size of the data' },
      rate: { value: 200, min: 1, max: 20_000, about: 'puts and deletes per second' },
      'kill-interval': { value: 15, min: 1, max: 600, about: 'seconds between a recovery and the next kill' },
      to: { value: '', about: 'an empty location for the backups, instead of a temporary folder' },
    },
    secondsMax: ({ 'size-mib': mib }) => 600 + 2 * mib,
  },
  async ({ 'size-mib': mib, rate, 'kill-interval': killInterval, to }, scope) => {
    const folder = await mkdtemp(join(tmpdir(), 'holdfast-restore-'))
    scope.defer(folder, () => rm(folder, { recursive: true }))
    const location = to || join(folder, 'backups')
    const rows = new Dataset(mib)
    const onCreated = (created: ProcessCluster) => scope.defer('processes', () => created.stop())
    const cluster = await ProcessCluster.start({ splitAt: rows.splitKeys(RANGES), onCreated })
    const db = await cluster.connect({ timeout: TIMEOUT_MS })
    scope.defer('client', () => db.close())
    // ProcessCluster writes this key as a readiness check, and the model does not have it.
    await db.delete('ready')
    const writes = await fill(db, rows.count)
    const timed = async <T>(label: string, action: () => Promise<T>): Promise<T> => {
      const startMs = performance.now()
      const result = await action()
      const seconds = (performance.now() - startMs) / 1_000
      console.log(`${label}: ${seconds.toFixed(1)} s, ${Math.round((60 * mib) / seconds)} MiB per minute`)
      return result
    }

    const load = new FixedRateLoad(rate, async () => {
      const row = Math.floor(Math.random() * rows.count)
      const valueSeed = Math.random() < 0.2 ? null : Math.random()
      const { version } = await (valueSeed === null ? db.delete(rowKey(row)) : db.put(rowKey(row), rowValue(valueSeed)))
      writes.push({ row, version, valueSeed })
    })
    scope.defer('load', () => load.stop())
    const stopKills = keepKilling(cluster, db, 1_000 * killInterval)
    scope.defer('kills', stopKills)
    let version = 0
    for (const kind of ['full', 'incremental']) {
      const output = await timed(`${kind} backup`, () =>
        runCli(['backup', 'create', location, '--backup-key', 'none', '--json', '-e', cluster.endpoints.join()]),
      )
      const backup = JSON.parse(output) as { version: number; records: number; bytes: number }
      console.log(`  ${backup.records} records, ${(backup.bytes / MiB).toFixed(1)} MiB`)
      version = backup.version
    }
    console.log(`${await stopKills()} leaders killed; latency during the backups: ${load.latencies}`)
    const violations = await load.stop()
    await cluster.stop()

    const restoredDb = await restoreCluster({ location, folder, scope }, timed)
    const [actual, expected] = [await digestOfCluster(restoredDb), digestOfModel(writes, version)]
    console.log(`digests at version ${version}: model ${expected}, restored cluster ${actual}`)
    return actual === expected ? violations : [...violations, 'the restored cluster differs from the model']
  },
)

async function fill(db: Holdfast, count: number): Promise<Write[]> {
  const writes: Write[] = []
  await forEachConcurrently(count / ROWS_PER_BATCH, async (batch) => {
    const rows = Array.from({ length: ROWS_PER_BATCH }, (_, index) => batch * ROWS_PER_BATCH + index)
    const { version } = await db.batch(rows.map((row) => ({ put: rowKey(row), value: rowValue(row) })))
    for (const row of rows) writes.push({ row, version, valueSeed: row })
  })
  return writes
}

/**
 * Repeatedly kills and restarts the node that leads the most ranges. The returned function stops this and resolves to
 * the number of kills.
 */
function keepKilling(cluster: ProcessCluster, db: Holdfast, pauseMs: number): () => Promise<number> {
  const stop = new AbortController()
  const kills = (async () => {
    let count = 0
    const sleepUnlessStopped = (ms: number) => sleep(ms, true, { signal: stop.signal }).catch(() => false)
    while (await sleepUnlessStopped(count === 0 ? 1_000 : pauseMs)) {
      count++
      const node = await findBusiestLeader(cluster, db)
      await node.kill('SIGKILL')
      node.start()
      await waitUntil('the killed node is ready', TIMEOUT_MS, async () => (await node.isReady()) || null)
    }
    return count
  })()
  return () => {
    stop.abort()
    return kills
  }
}

/** Restores three nodes from the backup, starts them, and returns a client of the new cluster. */
async function restoreCluster(
  {
    location,
    folder,
    scope,
  }: {
    location: string
    folder: string
    scope: Scope
  },
  timed: (label: string, action: () => Promise<unknown>) => Promise<unknown>,
): Promise<Holdfast> {
  const addresses = (await freePorts(9)).map((port) => `127.0.0.1:${port}`)
  const peers = addresses.slice(0, 3)
  const nodes = peers.map((peerListen, index) => {
    const directory = join(folder, `node-${index + 1}`)
    const nodeAddresses = { peerListen, listen: addresses[3 + index]!, http: addresses[6 + index]! }
    return new NodeProcess({ addresses: nodeAddresses, directory, logFile: `${directory}.log`, join: peers })
  })
  const cluster = new ProcessCluster(nodes)
  scope.defer('new processes', () => cluster.stop())
  const commonArgs = ['backup', 'restore', location, '--backup-key', 'none', '--peers', peers.join(), '--name', 'bench']
  for (const [index, { directory }] of nodes.entries())
    await timed(`restore of node ${index + 1}`, () =>
      runCli([...commonArgs, '--data-dir', directory, '--node', String(index + 1)]),
    )
  for (const node of nodes) node.start()
  for (const node of nodes)
    await waitUntil('the restored node is ready', TIMEOUT_MS, async () => (await node.isReady()) || null)
  const db = await cluster.connect({ timeout: TIMEOUT_MS })
  scope.defer('new client', () => db.close())
  return db
}

async function digestOfCluster(db: Holdfast): Promise<string> {
  const hash = createHash('sha256')
  for await (const { key, version, value } of db.scan<Uint8Array>({ keyType: 'all' }))
    hash.update(`${key as string} ${version}`).update(value)
  return hash.digest('hex').slice(0, 16)
}

/** Hashes the newest write of each row up to a version, in the same way as `digestOfCluster`. */
function digestOfModel(writes: readonly Write[], asOfVersion: number): string {
  const hash = createHash('sha256')
  const sorted = writes
    .filter(({ version }) => version <= asOfVersion)
    .sort((a, b) => a.row - b.row || a.version - b.version)
  for (const [index, { row, version, valueSeed }] of sorted.entries()) {
    if (valueSeed !== null && sorted[index + 1]?.row !== row)
      hash.update(`${rowKey(row)} ${version}`).update(rowValue(valueSeed))
  }
  return hash.digest('hex').slice(0, 16)
}
