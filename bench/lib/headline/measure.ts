import { execFileSync, fork, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { availableParallelism, cpus, totalmem } from 'node:os'
import { basename, join } from 'node:path'
import { THIS_BUILD } from '../../../jepsen-like-tests/cluster/builds.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { packageVersion } from '../../../src/common/process/package.js'
import { findPostgres } from '../postgres-server.js'
import { VERSIONS as COLYSEUS } from '../realtime/colyseus.js'
import { systems } from '../systems.js'
import { DBOS } from '../workflows/comparison.js'
import { type Invocation, invocationOf, type PartName } from './parts.js'
import { type Environment, RESULTS_FOLDER, type Recording } from './recordings.js'

/** The exit code of a benchmark that a signal has stopped. */
const INTERRUPTED = 130

export class InterruptedError extends Error {}

export function measurePart(part: PartName, rounds: number, scope: Scope): Promise<Recording> {
  const stores = part === 'store' || part === 'slow-disk' ? installedStores() : []
  return record(invocationOf(part, rounds, stores), scope)
}

/** Runs a benchmark. Throws if it fails, even if it has sent results. */
async function record({ program, options }: Invocation, scope: Scope): Promise<Recording> {
  const subcommand = program === 'main' ? '' : `${basename(program)} `
  const command = `npm run bench -- ${subcommand}${options}`
  const environment = describeEnvironment()
  console.log(`\n${command}`)
  // npm would build again, and all parts should measure the same build.
  const child = fork(new URL(`../../${program}.js`, import.meta.url), options.split(' '))
  const closed = once(child, 'close')
  // The benchmark stops its own servers on SIGTERM.
  scope.defer(command, () => child.kill('SIGTERM') && closed)
  let results: unknown
  child.on('message', (message) => {
    results = message
  })
  const [code, signal] = await closed
  if (code === INTERRUPTED || child.killed) throw new InterruptedError(`\`${command}\` was interrupted`)
  if (code !== 0) throw new Error(`\`${command}\` ended with ${code ?? signal}`)
  if (results === undefined) throw new Error(`\`${command}\` sent no results`)
  return { command, environment, results }
}

function installedStores(): string[] {
  const installed: string[] = []
  for (const { name, isInstalled } of systems) {
    if (isInstalled === undefined) continue
    if (isInstalled()) installed.push(name)
    else process.stderr.write(`skipping ${name}: its server is not on the PATH\n`)
  }
  return installed
}

function describeEnvironment(): Environment {
  const git = (...args: string[]) => execFileSync('git', args, { cwd: THIS_BUILD.root, encoding: 'utf8' }).trim()
  return {
    version: packageVersion(),
    commit: git('rev-parse', '--short=8', 'HEAD'),
    // Measuring and writing the page change these two folders, which do not affect the results.
    hasUncommittedChanges: git('status', '--porcelain', '--', '.', ':!docs', `:!${RESULTS_FOLDER}`) !== '',
    date: new Date().toISOString().slice(0, 10),
    node: process.versions.node,
    cores: availableParallelism(),
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    memoryGiB: Math.round(totalmem() / 2 ** 30),
    versions: findVersions(),
  }
}

function findVersions(): Record<string, string> {
  const programs = { etcd: 'etcd', Valkey: 'valkey-server', PostgreSQL: join(findPostgres() ?? '', 'postgres') }
  const versions: Record<string, string> = {}
  for (const [name, program] of Object.entries(programs)) {
    const { status, stdout } = spawnSync(program, ['--version'], { encoding: 'utf8' })
    const version = status === 0 ? /\d+(\.\d+)+/.exec(stdout) : null
    if (version !== null) versions[name] = version[0]
  }
  return { ...versions, DBOS: DBOS.version, Colyseus: COLYSEUS.core }
}
