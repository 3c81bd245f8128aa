import { execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { chown, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import postgres from 'postgres'
import { waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../jepsen-like-tests/runner/command.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { spawnServer } from './spawn-server.js'

const PROGRAMS = ['initdb', 'postgres', 'pg_isready', 'pg_basebackup'] as const
const HOST = '127.0.0.1'
const USER = 'bench'
const START_TIMEOUT_MS = 60_000
/** PostgreSQL refuses to run as root. */
const NOBODY = { uid: 65_534, gid: 65_534 }
const SETTINGS = [
  `listen_addresses=${HOST}`,
  'unix_socket_directories=',
  'max_connections=200',
  'fsync=on',
  'synchronous_commit=on',
  // Otherwise every serialization failure is logged.
  'log_min_messages=fatal',
]

interface PostgresOptions {
  /** A commit waits for any one standby, so it is synced on two servers, like one on a majority of three Holdfast nodes. */
  readonly standbys: number
  readonly isolation: 'read committed' | 'serializable'
  /** Prefix of each server's command line. */
  readonly wrapper?: readonly string[]
}

export interface PostgresServers {
  /** The connection string of the primary. */
  readonly url: string
  readonly pids: readonly number[]
  /** Opens a pool of connections to the primary. */
  connect(connections: number): postgres.Sql
  /** Ends the primary without a checkpoint, so that its next start has to replay its WAL. */
  crash(): Promise<void>
  restart(): Promise<void>
}

/** Returns the directory of PostgreSQL's server programs, or undefined. Debian does not put it on the PATH. */
export function findPostgres(): string | undefined {
  const { status, stdout } = spawnSync('pg_config', ['--bindir'], { encoding: 'utf8' })
  const directories = [...(process.env.PATH ?? '').split(delimiter), ...(status === 0 ? [stdout.trim()] : [])]
  return directories.find((directory) => PROGRAMS.every((program) => existsSync(join(directory, program))))
}

/** Starts a primary, and its standbys. `programs` comes from `findPostgres`. */
export async function startPostgres(
  programs: string,
  { standbys, isolation, wrapper = [] }: PostgresOptions,
  scope: Scope,
): Promise<PostgresServers> {
  const settings = [...SETTINGS, `default_transaction_isolation=${isolation}`]
  if (standbys > 0) settings.push('synchronous_standby_names=ANY 1 (*)')
  const cwd = await mkdtemp(join(tmpdir(), 'postgres-'))
  scope.defer(cwd, () => rm(cwd, { recursive: true, force: true, maxRetries: 5 }))
  const owner = process.getuid?.() === 0 ? NOBODY : null
  if (owner !== null) await chown(cwd, owner.uid, owner.gid)
  const run = (program: (typeof PROGRAMS)[number], args: string[]) =>
    promisify(execFile)(join(programs, program), args, { cwd, ...owner })
  const serve = (directory: string, port: number) => {
    const args = ['-D', directory, '-p', String(port), ...settings.flatMap((setting) => ['-c', setting])]
    const server = spawnServer([...wrapper, join(programs, 'postgres'), ...args], { cwd, ...owner })
    const exited = once(server, 'exit')
    // SIGKILL would leave the server's child processes and shared memory behind.
    const quit = async () => {
      server.kill('SIGQUIT')
      await exited
    }
    scope.defer(`PostgreSQL's ${directory}`, quit)
    return { pid: server.pid!, quit }
  }
  const [port, ...standbyPorts] = (await freePorts(1 + standbys)) as [number, ...number[]]
  const connect = (max: number): postgres.Sql => {
    const sql = postgres({ host: HOST, port, username: USER, database: 'postgres', max, onnotice() {} })
    scope.defer('connections to PostgreSQL', () => sql.end({ timeout: 0 }))
    return sql
  }

  await run('initdb', ['-D', 'primary', '-U', USER, '--auth=trust', '--no-locale', '--encoding=UTF8'])
  let primary = serve('primary', port)
  const address = ['-h', HOST, '-p', String(port), '-U', USER]
  const waitForPrimary = () =>
    waitUntil('PostgreSQL accepts connections', START_TIMEOUT_MS, () => run('pg_isready', address))
  await waitForPrimary()
  const url = `postgresql://${USER}@${HOST}:${port}/postgres`
  const pids = [primary.pid]
  for (const [index, standbyPort] of standbyPorts.entries()) {
    const directory = `standby-${index + 1}`
    await run('pg_basebackup', [...address, '-D', directory, '--write-recovery-conf', '--checkpoint=fast'])
    pids.push(serve(directory, standbyPort).pid)
  }
  const sql = connect(1)
  await waitUntil("PostgreSQL's standbys are synchronous", START_TIMEOUT_MS, async () => {
    const rows = await sql`select 1 from pg_stat_replication where sync_state = 'quorum'`
    return rows.length === standbys ? rows : null
  })
  const restart = async () => {
    primary = serve('primary', port)
    pids[0] = primary.pid
    await waitForPrimary()
  }
  return { url, pids, connect, crash: () => primary.quit(), restart }
}
