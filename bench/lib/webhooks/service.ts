/** Starts the webhook services. Each is one process that serves HTTP and delivers, and a store of its own. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { NodeMetrics } from '../node-metrics.js'
import { startPostgres } from '../postgres-server.js'
import { installDbos } from '../workflows/comparison.js'

export interface Service {
  readonly name: string
  readonly url: string
  readonly appPid: number
  /** These and their children are the processes of the store. */
  readonly storePids: readonly number[]
  /** The size of one replica's data, without its write-ahead log. */
  storedBytes(): Promise<number>
  /** How much one replica has appended to its write-ahead log so far. */
  walBytes(): Promise<number>
  /** Deletes all deliveries, as the end of their retention does. */
  deleteDeliveries(): Promise<void>
  /** Counts the rows that are still stored for deliveries. */
  countRows(): Promise<number>
}

/** What the process of a service does for the benchmark. */
type Commands = Record<'deleteDeliveries' | 'countRows', () => Promise<unknown>>

/** `apiKeys` is the value of the template's variable API_KEYS. */
export async function startHoldfast(apiKeys: string, scope: Scope): Promise<Service> {
  const { nodes, endpoints } = await ProcessCluster.start({
    wrapper: ['env', `NODE_OPTIONS=--import=${new URL('./shift-clock.js', import.meta.url)}`],
    onCreated: (created) => scope.defer('a cluster', () => created.stop()),
  })
  const storePids = nodes.map(({ pid }) => pid)
  const app = await startApp({ system: 'holdfast', args: [endpoints.join(), storePids.join()], apiKeys }, scope)
  const { directory, httpAddress } = nodes[0]!
  const storedBytes = () => folderBytes(join(directory, 'state'))
  const walBytes = async () => (await NodeMetrics.scrape(httpAddress)).value('holdfast_wal_batch_bytes_sum')
  return { name: 'Holdfast', ...app, storePids, storedBytes, walBytes }
}

interface DbosOptions {
  readonly name: string
  /** From `findPostgres`. */
  readonly programs: string
  readonly standbys: number
  readonly apiKeys: string
  readonly pollingMs: number
}

export async function startDbos(
  { name, programs, standbys, apiKeys, pollingMs }: DbosOptions,
  scope: Scope,
): Promise<Service> {
  const packagePath = await installDbos()
  const { url, pids, connect } = await startPostgres(programs, { standbys, isolation: 'read committed' }, scope)
  const app = await startApp({ system: 'dbos', args: [packagePath, url, String(pollingMs)], apiKeys }, scope)
  const sql = connect(1)
  const storedBytes = async () => Number((await sql`select pg_database_size(current_database()) as bytes`)[0]!.bytes)
  const walBytes = async () => Number((await sql`select pg_current_wal_lsn() - '0/0'::pg_lsn as bytes`)[0]!.bytes)
  return { name, ...app, storePids: pids, storedBytes, walBytes }
}

async function startApp({ system, args, apiKeys }: { system: string; args: string[]; apiKeys: string }, scope: Scope) {
  const env = { ...process.env, NODE_ENV: 'production', API_KEYS: apiKeys, ALLOWED_ADDRESSES: '127.0.0.1' }
  const child = fork(new URL(`./${system}-main.js`, import.meta.url), args, { env, execArgv: ['--no-deprecation'] })
  scope.defer(`the service on ${system}`, () => child.kill('SIGKILL'))
  const exited = new AbortController()
  child.once('exit', (code) => exited.abort(new Error(`the service on ${system} has exited with ${code}`)))
  const nextReply = async () => (await once(child, 'message', { signal: exited.signal }))[0].reply
  const ask = (command: keyof Commands) => {
    child.send(command)
    return nextReply()
  }
  const url: string = await nextReply()
  return { url, appPid: child.pid!, deleteDeliveries: () => ask('deleteDeliveries'), countRows: () => ask('countRows') }
}

/** Called by the process of a service once it listens. A failure is an unhandled rejection, which ends the benchmark. */
export function serveCommands(url: string, commands: Commands): void {
  process.on('disconnect', () => process.exit())
  process.on('message', (command: keyof Commands) => void commands[command]().then((reply) => process.send!({ reply })))
  process.send!({ reply: url })
}

async function folderBytes(folder: string): Promise<number> {
  let bytes = 0
  for (const name of await readdir(folder)) {
    // A compaction may have removed the file since.
    const file = await stat(join(folder, name)).catch(() => null)
    bytes += file?.size ?? 0
  }
  return bytes
}
