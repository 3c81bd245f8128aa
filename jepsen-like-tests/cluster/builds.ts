import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { cp, mkdir, mkdtemp, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { messageOf, type Scope, UsageError } from '../runner/command.js'

const run = promisify(execFile)

/** The oldest commit from which a rolling upgrade must work. Set it to the latest release after each release. */
export const BASELINE_COMMIT = 'd2bfa068d'

/** A compiled checkout of Holdfast. */
export class Build {
  readonly name: string
  readonly root: string

  constructor(name: string, root: string) {
    this.name = name
    this.root = root
  }

  /** Path of the command line tool. */
  get cliPath(): string {
    return join(this.root, 'dist/holdfast/main.js')
  }

  sdk(): Promise<typeof import('../../src/client/index.js')> {
    return import(pathToFileURL(join(this.root, 'dist/src/client/index.js')).href)
  }

  browser(): Promise<typeof import('../../src/browser/index.js')> {
    return import(pathToFileURL(join(this.root, 'dist/src/browser/index.js')).href)
  }

  app(): Promise<typeof import('../../src/app/index.js')> {
    return import(pathToFileURL(join(this.root, 'dist/src/app/index.js')).href)
  }

  testing(): Promise<typeof import('../../src/testing/index.js')> {
    return import(pathToFileURL(join(this.root, 'dist/src/testing/index.js')).href)
  }
}

export const THIS_BUILD = new Build('this build', fileURLToPath(new URL('../../..', import.meta.url)))

/** Builds a commit from this repository's history. The result is cached in .holdfast/builds. */
export async function buildCommit(commit: string, scope: Scope): Promise<Build> {
  const git = (...args: string[]) => run('git', args, { cwd: THIS_BUILD.root })
  const { stdout } = await git('rev-parse', '--verify', '--end-of-options', `${commit}^{commit}`).catch((error) => {
    const remedy = 'run this in a git checkout that contains it (after a shallow clone, run `git fetch --unshallow`)'
    throw new UsageError(`commit ${commit} not found: ${remedy}\n${messageOf(error).trim()}`)
  })
  const hash = stdout.trim()
  const builds = join(THIS_BUILD.root, '.holdfast/builds')
  const canSharePackages = await hasSamePackages((await git('show', `${hash}:package-lock.json`)).stdout)
  const build = new Build(hash.slice(0, 7), join(builds, canSharePackages ? hash : `${hash}-with-packages`))
  if (existsSync(build.root)) return build
  console.log(`building ${build.name} in ${build.root}`)
  await mkdir(builds, { recursive: true })
  const cwd = await mkdtemp(join(builds, 'unfinished-'))
  const abort = new AbortController()
  scope.defer('an unfinished build', () => {
    abort.abort()
    return rm(cwd, { recursive: true, force: true, maxRetries: 5 })
  })
  const archive = join(cwd, 'sources.tar')
  await git('archive', '--output', archive, hash)
  await run('tar', ['-xf', archive], { cwd })
  await rm(archive)
  if (canSharePackages) await symlink('../../../node_modules', join(cwd, 'node_modules'))
  const compile = ['--eval', "import('./tools/lib/build.mjs').then(({ build }) => build(process.cwd()))"]
  await run(process.execPath, canSharePackages ? compile : ['tools/run.mjs', 'build'], { cwd, signal: abort.signal })
  // A concurrent run may have finished the same build first.
  if (!existsSync(build.root)) await rename(cwd, build.root)
  return build
}

/** Replaces a text in a source file. */
export interface Patch {
  readonly file: string
  readonly text: string
  readonly replacement: string
}

/**
 * Increments `RANGE_VERSION`, as if this release changed the replicated format. Otherwise finalizing an upgrade would
 * often do nothing, and could not be tested.
 */
export const NEXT_RANGE_VERSION: readonly Patch[] = [
  {
    file: 'src/common/base/range-version.ts',
    text: 'const RANGE_VERSION = ',
    replacement: 'const RANGE_VERSION = 1 + ',
  },
]

/** Keeps history for seconds instead of minutes, so that emptied ranges merge within a run. */
export const SHORT_RETENTION: readonly Patch[] = [
  { file: 'src/common/base/limits.ts', text: 'historyRetentionMs: 600_000', replacement: 'historyRetentionMs: 4_000' },
  { file: 'src/common/base/limits.ts', text: 'readPinMs: 30_000', replacement: 'readPinMs: 1_000' },
]

/** Copies this build with some changes, whose types are not checked. */
export async function buildPatched(scope: Scope, patches: readonly Patch[]): Promise<Build> {
  const root = await mkdtemp(join(tmpdir(), 'holdfast-build-'))
  scope.defer(root, () => rm(root, { recursive: true, force: true }))
  for (const name of [
    'src',
    'cli',
    'proto',
    'assets',
    'dist/src',
    'package.json',
    'tsconfig.json',
    'rolldown.config.js',
  ])
    await cp(join(THIS_BUILD.root, name), join(root, name), {
      recursive: true,
      filter: (path) => !path.endsWith('.map'),
    })
  await symlink(join(THIS_BUILD.root, 'node_modules'), join(root, 'node_modules'))
  await patchBuild(root, patches)
  return new Build(THIS_BUILD.name, root)
}

/** Changes the sources of a built checkout, compiles those files, and bundles its command line tool again. */
export async function patchBuild(root: string, patches: readonly Patch[]): Promise<void> {
  const { transformSync } = await import('rolldown/utils')
  for (const { file, text, replacement } of patches) {
    const source = await readFile(join(root, file), 'utf8')
    if (!source.includes(text)) throw new Error(`${file} does not contain "${text}"`)
    const patched = source.replace(text, replacement)
    await writeFile(join(root, file), patched)
    if (!file.endsWith('.ts')) continue
    const { code, errors } = transformSync(file, patched, { tsconfig: false })
    if (errors.length > 0) throw new Error(`${file} does not compile with "${replacement}": ${errors[0]!.message}`)
    await writeFile(join(root, 'dist', file.replace(/\.ts$/, '.js')), code)
  }
  await run(process.execPath, ['node_modules/rolldown/bin/cli.mjs', '-c'], { cwd: root })
}

/** Whether this checkout has the same version of each package that `lockFile` needs at run time. That saves an install. */
async function hasSamePackages(lockFile: string): Promise<boolean> {
  const packagesOf = (text: string): Record<string, { integrity?: string; dev?: true }> => JSON.parse(text).packages
  const installed = packagesOf(await readFile(join(THIS_BUILD.root, 'package-lock.json'), 'utf8'))
  const needed = Object.entries(packagesOf(lockFile)).filter(([, { dev }]) => !dev)
  return needed.every(([path, { integrity }]) => installed[path]?.integrity === integrity)
}
