import { randomUUID } from 'node:crypto'
import { closeSync, openSync, readFileSync, rmSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { basename, join } from 'node:path'
import { run } from './processes.mjs'

/** The checks that load the compiler take about a gigabyte of memory each. */
const CONCURRENCY_MAX = 4

const packageChecks = (tarball) => [
  { name: basename(tarball), script: 'publint/src/cli.js', args: ['run', tarball, '--strict'] },
  {
    name: `types of ${basename(tarball)}`,
    script: '@arethetypeswrong/cli/dist/index.js',
    // CommonJS programs can require() an ES module.
    args: [tarball, '--ignore-rules', 'cjs-resolves-to-esm'],
  },
]

const checksFor = (updatesApi, tarballs) => [
  { name: 'format and lint', script: '@biomejs/biome/bin/biome', args: ['check', '.'] },
  { name: 'lint with type information', script: 'oxlint/bin/oxlint', args: ['--type-aware'] },
  { name: 'unused files, exports, packages', script: 'knip/bin/knip.js', args: [] },
  ...tarballs.flatMap(packageChecks),
  { name: 'public API', script: '../dist/test/conventions/api-report.js', args: updatesApi ? ['--update'] : [] },
  { name: 'stable names', script: '../dist/test/conventions/stable/main.js', args: updatesApi ? ['--update'] : [] },
  { name: 'docstrings of the public API', script: 'typedoc/bin/typedoc', args: ['--emit', 'none'] },
]

/** Implements `npm run verify`. Runs every static check, even after a failure, and resolves to the exit code. */
export async function verify({ root, args }) {
  const [first, ...others] = args
  if (others.length > 0 || ![undefined, '--update-api'].includes(first)) {
    console.error(
      `npm run verify: ${args.join(' ')}: expected no arguments, or --update-api (rewrites docs/reference/api-reports)`,
    )
    return 2
  }
  const { pack } = await import('./pack.mjs')
  const tarballs = await pack(root, join(root, 'dist', 'packages'))
  const results = await runChecks(root, checksFor(first === '--update-api', tarballs))
  const interrupted = results.find(({ code }) => code > 128)
  if (interrupted !== undefined) return interrupted.code
  const failed = results.filter(({ code }) => code !== 0).map(({ name }) => name)
  console.log(failed.length === 0 ? 'verified' : `not verified: ${failed.join('; ')}`)
  return failed.length === 0 ? 0 : 1
}

/** Runs one check per core at a time, because most of them use only one. Starts no further check after a signal. */
async function runChecks(root, checks) {
  const waiting = [...checks]
  const results = []
  async function work() {
    while (waiting.length > 0) {
      const check = waiting.shift()
      const code = await runCheck(root, check)
      results.push({ name: check.name, code })
      if (code > 128) waiting.length = 0
    }
  }
  await Promise.all(Array.from({ length: Math.min(availableParallelism(), CONCURRENCY_MAX) }, work))
  return results
}

/** Prints the output of a check when it has ended, so that it is not mixed with that of others. */
async function runCheck(root, { name, script, args }) {
  const logPath = join(root, 'dist', `verify-${randomUUID()}.log`)
  const log = openSync(logPath, 'w')
  const startedMs = performance.now()
  const program = join(root, 'node_modules', script)
  // Knip loads vitest.config.js, which must not build again while other checks read dist.
  const env = { ...process.env, TEST_SKIP_BUILD: '1' }
  const code = await run(process.execPath, [program, ...args], { cwd: root, env, stdio: ['ignore', log, log] })
  closeSync(log)
  console.log(`--- ${name} (${Math.round((performance.now() - startedMs) / 1000)} s)`)
  process.stdout.write(readFileSync(logPath))
  rmSync(logPath)
  return code
}
