import { basename, join } from 'node:path'
import { run } from './processes.mjs'

const packageChecks = (tarball) => [
  { name: basename(tarball), script: 'publint/src/cli.js', args: ['run', tarball, '--strict'] },
  {
    name: `types of ${basename(tarball)}`,
    script: '@arethetypeswrong/cli/dist/index.js',
    // CommonJS programs can require() a module since Node 20.19.
    args: [tarball, '--ignore-rules', 'cjs-resolves-to-esm'],
  },
]

const checksFor = (updatesApi, tarballs) => [
  { name: 'format and lint', script: '@biomejs/biome/bin/biome', args: ['check', '.'] },
  { name: 'lint with type information', script: 'eslint/bin/eslint.js', args: ['.', '--max-warnings=0'] },
  { name: 'unused files, exports, packages', script: 'knip/bin/knip.js', args: [] },
  ...tarballs.flatMap(packageChecks),
  { name: 'public API', script: '../dist/test/conventions/api-report.js', args: updatesApi ? ['--update'] : [] },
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
  const failed = []
  for (const check of checksFor(first === '--update-api', tarballs)) {
    console.log(`--- ${check.name}`)
    const script = join(root, 'node_modules', check.script)
    const code = await run(process.execPath, [script, ...check.args], { cwd: root })
    if (code > 128) return code
    if (code !== 0) failed.push(check.name)
  }
  console.log(failed.length === 0 ? 'verified' : `not verified: ${failed.join('; ')}`)
  return failed.length === 0 ? 0 : 1
}
