import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { copyFile, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { Build, buildCommit, THIS_BUILD } from '../../../jepsen-like-tests/cluster/builds.js'
import { type Scope, UsageError } from '../../../jepsen-like-tests/runner/command.js'

const run = promisify(execFile)

/** A user's project: the app of bench/lib/apps/deployed.ts, with both packages installed from their tarballs. */
export interface Project {
  readonly name: string
  readonly folder: string
  readonly appFile: string
  /** The installed `holdfast-server`. */
  readonly server: Build
}

/** Interprets `--baseline`, which is a commit or a folder that `npm run package` has filled. */
export async function installBaseline(name: string, scope: Scope): Promise<Project> {
  if (existsSync(name)) return installTarballs(basename(resolve(name)), resolve(name), scope)
  return installBuild(await buildCommit(name, scope), scope)
}

export async function installBuild({ name, root }: Build, scope: Scope): Promise<Project> {
  const destination = await temporaryFolder(scope)
  const pack = "import('./tools/lib/pack.mjs').then(({ pack }) => pack(process.cwd(), process.argv[1]))"
  await run(process.execPath, ['--eval', pack, destination], { cwd: root })
  return installTarballs(name, destination, scope)
}

async function installTarballs(name: string, source: string, scope: Scope): Promise<Project> {
  const tarballs = (await readdir(source)).filter((file) => /^holdfast-.*\.tgz$/.test(file))
  if (tarballs.length !== 2)
    throw new UsageError(`${source} has ${tarballs.length} tarballs; expected the two of \`npm run package\``)
  process.stderr.write(`installing the packages of ${name}\n`)
  const folder = await temporaryFolder(scope)
  await writeFile(join(folder, 'package.json'), JSON.stringify({ name: 'project', type: 'module' }))
  const zod = JSON.parse(await readFile(join(THIS_BUILD.root, 'node_modules/zod/package.json'), 'utf8'))
  const packages = [...tarballs.map((file) => join(source, file)), `zod@${zod.version}`]
  const options = ['--prefix', folder, '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund']
  await run('npm', ['install', ...options, ...packages])
  const appFile = join(folder, 'app.ts')
  await copyFile(join(THIS_BUILD.root, 'bench/lib/apps/deployed.ts'), appFile)
  return { name, folder, appFile, server: new Build(name, join(folder, 'node_modules/holdfast-server')) }
}

async function temporaryFolder(scope: Scope): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-project-'))
  scope.defer(folder, () => rm(folder, { recursive: true, force: true, maxRetries: 5 }))
  return folder
}
