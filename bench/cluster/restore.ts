// npm run bench -- restore [--mib N] [--rate N] [--kill-every N] [--to LOCATION]
// The model is the list of all acknowledged writes with their versions. Each new node gets all data. They are restored
// one after the other, and the bar is for each: in earnest they would be on three machines.
import { createHash } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { runCommand, type Scope } from '../../jepsen-like-tests/runner/command.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { eventually, NodeProcess, ProcessCluster, runCli } from '../../jepsen-like-tests/cluster/processes.js'
import type { Holdfast } from '../../src/client/index.js'
import { forEachNumber } from '../lib/load.js'
import { contentOf, keyOf, MiB, ROWS_PER_BATCH, Rows, SteadyLoad } from '../lib/steady.js'

const RANGES = 32
const BAR_MIB_PER_MINUTE = 1_024
const PATIENCE = { timeout: 120_000 }

/** `content` null: deleted. */
interface Write {
  readonly row: number
  readonly version: number
  readonly content: number | null
}

await runCommand(
  {
    name: 'bench -- restore',
    about:
      'A full and an incremental backup under load while leaders are killed; then a restore, compared with a model.',
    settings: {
      mib: { value: 1_024, min: 8, max: 16_384, about: 'data in MiB' },
      rate: { value: 200, min: 1, max: 20_000, about: 'puts and deletes per second' },
      'kill-every': { value: 15, min: 1, max: 600, about: 'seconds between the return of a node and the next kill' },
      to: { value: '', about: 'an empty location for the backups, instead of a temporary folder' },
    },
    secondsMax: ({ mib }) => 600 + 2 * mib,
  },
  async ({ mib, rate, 'kill-every': killEvery, to }, scope) => {
    const folder = await mkdtemp(join(tmpdir(), 'holdfast-restore-'))
    scope.defer(folder, () => rm(folder, { recursive: true }))
    const location = to || join(folder, 'backups')
    const rows = new Rows(mib)
    const onCreated = (made: ProcessCluster) => scope.defer('processes', () => made.stop())
    const cluster = await ProcessCluster.start({ splitAt: rows.cuts(RANGES), onCreated })
    const db = await cluster.connect(PATIENCE)
    scope.defer('client', () => db.close())
    await db.delete('ready')
    const writes = await fill(db, rows.count)
    const violations: string[] = []
    const timed = async <T>(what: string, action: () => Promise<T>): Promise<T> => {
      const beganMs = performance.now()
      const result = await action()
      const seconds = (performance.now() - beganMs) / 1_000
      const line = `${what}: ${seconds.toFixed(1)} s, ${Math.round((60 * mib) / seconds)} MiB a minute`
      console.log(line)
      if (mib >= BAR_MIB_PER_MINUTE && (60 * mib) / seconds < BAR_MIB_PER_MINUTE) violations.push(line)
      return result
    }

    const load = new SteadyLoad(rate, async () => {
      const row = Math.floor(Math.random() * rows.count)
      const content = Math.random() < 0.2 ? null : Math.random()
      const { version } = await (content === null ? db.delete(keyOf(row)) : db.put(keyOf(row), contentOf(content)))
      writes.push({ row, version, content })
    })
    scope.defer('load', () => load.stop())
    const stopKills = keepKilling(cluster, db, 1_000 * killEvery)
    scope.defer('kills', stopKills)
    let version = 0
    for (const kind of ['full', 'incremental']) {
      const output = await timed(`${kind} backup`, () =>
        runCli(['backup', 'create', location, '--json', '-e', cluster.endpoints.join()]),
      )
      const written = JSON.parse(output) as { version: number; records: number; bytes: number }
      console.log(`  ${written.records} records, ${(written.bytes / MiB).toFixed(1)} MiB`)
      version = written.version
    }
    console.log(`${await stopKills()} leaders killed; calls meanwhile: ${load.all}`)
    violations.push(...(await load.stop()))
    await cluster.stop()

    const there = await restored({ location, folder, scope }, timed)
    const [found, expected] = [await digestOf(there), digestOfModel(writes, version)]
    console.log(`as of version ${version}: the model has ${expected}, the new cluster ${found}`)
    return found === expected ? violations : [...violations, 'the new cluster differs from the model']
  },
)

async function fill(db: Holdfast, count: number): Promise<Write[]> {
  const writes: Write[] = []
  await forEachNumber(count / ROWS_PER_BATCH, async (batch) => {
    const rows = Array.from({ length: ROWS_PER_BATCH }, (_, at) => batch * ROWS_PER_BATCH + at)
    const { version } = await db.batch(rows.map((row) => ({ put: keyOf(row), value: contentOf(row) })))
    for (const row of rows) writes.push({ row, version, content: row })
  })
  return writes
}

/** The node that leads most ranges. Returns a function that ends this, and tells how often. */
function keepKilling(cluster: ProcessCluster, db: Holdfast, pauseMs: number): () => Promise<number> {
  const stop = new AbortController()
  const kills = (async () => {
    let count = 0
    for (; await sleep(count === 0 ? 1_000 : pauseMs, true, stop).catch(() => false); count++) {
      const node = await cluster.busiestLeader(db)
      await node.kill('SIGKILL')
      node.start()
      await eventually('the restart', PATIENCE.timeout, async () => (await node.isReady()) || null)
    }
    return count
  })()
  return () => {
    stop.abort()
    return kills
  }
}

async function restored(
  {
    location,
    folder,
    scope,
  }: {
    location: string
    folder: string
    scope: Scope
  },
  timed: (what: string, action: () => Promise<unknown>) => Promise<unknown>,
): Promise<Holdfast> {
  const addresses = (await freePorts(9)).map((port) => `127.0.0.1:${port}`)
  const peers = addresses.slice(0, 3)
  const nodes = peers.map((peerListen, at) => {
    const directory = join(folder, `node-${at + 1}`)
    const place = { peerListen, listen: addresses[3 + at]!, http: addresses[6 + at]! }
    return new NodeProcess({ addresses: place, directory, logFile: `${directory}.log`, join: peers })
  })
  const cluster = new ProcessCluster(nodes)
  scope.defer('new processes', () => cluster.stop())
  const same = ['backup', 'restore', location, '--peers', peers.join(), '--name', 'bench']
  for (const [at, { directory }] of nodes.entries())
    await timed(`restore of node ${at + 1}`, () => runCli([...same, '--data-dir', directory, '--node', String(at + 1)]))
  for (const node of nodes) node.start()
  for (const node of nodes)
    await eventually('the start', PATIENCE.timeout, async () => (await node.isReady()) || null)
  const db = await cluster.connect(PATIENCE)
  scope.defer('new client', () => db.close())
  return db
}

async function digestOf(db: Holdfast): Promise<string> {
  const hash = createHash('sha256')
  for await (const { key, version, value } of db.scan<Uint8Array>({ keyType: 'all' }))
    hash.update(`${key as string} ${version}`).update(value)
  return hash.digest('hex').slice(0, 16)
}

function digestOfModel(writes: readonly Write[], at: number): string {
  const hash = createHash('sha256')
  const sorted = writes.filter(({ version }) => version <= at).sort((a, b) => a.row - b.row || a.version - b.version)
  for (const [index, { row, version, content }] of sorted.entries()) {
    if (content !== null && sorted[index + 1]?.row !== row)
      hash.update(`${keyOf(row)} ${version}`).update(contentOf(content))
  }
  return hash.digest('hex').slice(0, 16)
}
