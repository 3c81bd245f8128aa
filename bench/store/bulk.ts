// Measures the CPU time that bulk work takes for each row, in the client and the nodes together, at two sizes. The unit
// of comparison is a row of a batch of puts in the same run. It fails if an operation handles a wrong number of rows.
import { createReadStream } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { IMPORT_CONCURRENCY_DEFAULT, importRows } from '../../cli/data/import-rows.js'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { table } from '../../src/client/tables/index.js'
import { schedulerTotals } from '../lib/process-stats.js'
import { printTable } from '../lib/report.js'

const BATCH_ROWS = 1_000
const SIZE_FACTOR = 4
const BATCH = 'batch of puts'

interface User {
  readonly id: number
  readonly email: string
  readonly city: string
  readonly age: number
}

interface Operation {
  readonly name: string
  /** How many stored rows any implementation must read or write for each row. */
  readonly storedRows: number
  /** Returns the number of rows that it has handled. */
  run(): Promise<number>
}

interface Result {
  readonly name: string
  readonly rows: number
  readonly storedRows: number
  readonly clientUs: number
  readonly nodesUs: number
}

await runCommand(
  {
    name: 'bench -- bulk',
    about: 'Measures the CPU time per row of imports, an index build, an index scan and deleteRange (Linux only).',
    settings: {
      rows: {
        value: 25_000,
        min: 1_000,
        max: 250_000,
        about: `the small size; the large one is ${SIZE_FACTOR} times it`,
      },
      nodes: { value: 1, min: 1, max: 5, about: 'number of nodes' },
      json: 'print JSON',
    },
    secondsMax: ({ rows, nodes }) => 120 + (nodes * rows) / 100,
  },
  async ({ rows, nodes, json }, scope) => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-bulk-'))
    scope.defer('the input files', () => rm(directory, { recursive: true }))
    const cluster = await ProcessCluster.start({
      nodes,
      onCreated: (created) => scope.defer('a cluster', () => created.stop()),
    })
    const db = await cluster.connect()
    scope.defer('a client', () => db.close())
    const pids = cluster.nodes.map(({ pid }) => pid)
    // The first round is the warm-up.
    const sizes = [rows, rows, SIZE_FACTOR * rows]
    const rounds: Operation[][] = []
    for (const [round, size] of sizes.entries()) rounds.push(await prepare(db, { name: `r${round}`, size, directory }))
    const results: Result[] = []
    for (const [round, operations] of rounds.entries()) {
      for (const operation of operations) {
        const result = await measure(operation, sizes[round]!, pids)
        if (round > 0) results.push(result)
      }
    }
    if (json) console.log(JSON.stringify(results, null, 2))
    else print(results)
    return null
  },
)

/** Writes the input of one round, and returns its operations in the order in which they must run. */
async function prepare(
  db: Holdfast,
  { name, size, directory }: { name: string; size: number; directory: string },
): Promise<Operation[]> {
  const users = Array.from({ length: size }, (_, id) => userOf(id))
  const chunks = Array.from({ length: Math.ceil(size / BATCH_ROWS) }, (_, at) =>
    users.slice(at * BATCH_ROWS, (at + 1) * BATCH_ROWS),
  )
  const importOf = async (prefix: readonly string[]): Promise<Operation['run']> => {
    const file = join(directory, `${prefix.join('-')}.jsonl`)
    await writeFile(file, users.map((value) => `${JSON.stringify({ key: [...prefix, value.id], value })}\n`).join(''))
    const options = { name: file, codec: 'msgpack', concurrency: IMPORT_CONCURRENCY_DEFAULT, onProgress() {} } as const
    return async () => (await importRows(db, createReadStream(file), options)).rows
  }
  const byCity = { on: ['city'] } as const
  const byEmail = { on: ['email'], unique: true } as const
  const indexed = table<User>()(`${name}a`, { key: ['id'], indexes: { byCity, byEmail } })
  await indexed.migrate(db)
  await table<User>()(`${name}b`, { key: ['id'] }).migrate(db)
  await (await importOf(['$table', `${name}b`, 'row']))()
  const growing = table<User>()(`${name}b`, { key: ['id'], indexes: { byCity } })
  // A new index waits some seconds for the leases of writers. Announcing it here lets all rounds share that wait.
  const announced = new AbortController()
  await growing.migrate(db, { signal: announced.signal, onProgress: () => announced.abort() }).catch((error) => {
    if (!announced.signal.aborted) throw error
  })

  const putBatches = async (): Promise<number> => {
    for (const chunk of chunks) await db.batch(chunk.map((value) => ({ put: [name, 'batch', value.id], value })))
    return size
  }
  const getBatches = async (): Promise<number> => {
    let found = 0
    for (const chunk of chunks)
      found += (await db.getMany(chunk.map(({ id }) => [name, 'batch', id]))).filter(Boolean).length
    return found
  }
  const addIndex = async (): Promise<number> => {
    let built = 0
    await growing.migrate(db, {
      onProgress: ({ rows }) => {
        built = rows
      },
    })
    return built
  }
  const scanIndex = async (): Promise<number> => {
    let scanned = 0
    for await (const _ of indexed.in(db).index.byCity.scan()) scanned += 1
    return scanned
  }
  const deleteRange = async (): Promise<number> => (await db.deleteRange({ prefix: [name, 'keys'] })).deleted
  return [
    { name: BATCH, storedRows: 1, run: putBatches },
    { name: 'getMany', storedRows: 1, run: getBatches },
    { name: 'import of keys', storedRows: 1, run: await importOf([name, 'keys']) },
    // It reads the old row and the entry of the unique index, and writes the row and two entries.
    { name: 'import into a table, 2 indexes', storedRows: 5, run: await importOf(['$table', `${name}a`, 'row']) },
    { name: 'scan of an index', storedRows: 2, run: scanIndex },
    // It lists each key, and deletes it.
    { name: 'deleteRange', storedRows: 2, run: deleteRange },
    { name: 'adding an index', storedRows: 2, run: addIndex },
  ]
}

function userOf(id: number): User {
  return { id, email: `user${id}@example.com`, city: `city ${id % 97}`, age: id % 80 }
}

async function measure({ name, storedRows, run }: Operation, rows: number, pids: readonly number[]): Promise<Result> {
  const clientBefore = process.cpuUsage()
  const nodesBefore = schedulerTotals(pids).cpuUs
  const handled = await run()
  const { user, system } = process.cpuUsage(clientBefore)
  const nodesUs = (schedulerTotals(pids).cpuUs - nodesBefore) / rows
  if (handled !== rows) throw new Error(`${name} handled ${handled} rows, expected ${rows}`)
  return { name, rows, storedRows, clientUs: (user + system) / rows, nodesUs }
}

function print(results: readonly Result[]): void {
  const totalUs = ({ clientUs, nodesUs }: Result): number => clientUs + nodesUs
  printTable(
    ['operation', 'rows', 'client µs', 'nodes µs', 'total µs', 'rows read or written', 'ratio to as many batch rows'],
    results.map((result) => {
      const batch = results.find(({ name, rows }) => name === BATCH && rows === result.rows)!
      const times = [result.clientUs, result.nodesUs, totalUs(result)].map((us) => us.toFixed(1))
      const ratio = totalUs(result) / (result.storedRows * totalUs(batch))
      return [result.name, result.rows, ...times, result.storedRows, ratio.toFixed(2)]
    }),
  )
}
