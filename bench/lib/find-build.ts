import { existsSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { Build, buildCommit, THIS_BUILD } from '../../jepsen-like-tests/cluster/builds.js'
import { type Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'

/** Interprets `--baseline` or `--build`, which is a commit or the directory of a built checkout. */
export async function findBuild(name: string, scope: Scope): Promise<Build> {
  if (!existsSync(name)) return buildCommit(name, scope)
  const build = new Build(basename(resolve(name)), resolve(name))
  if (existsSync(build.cliPath)) return build
  throw new UsageError(`${build.cliPath} does not exist; run \`npm run build\` in ${name}`)
}

export const BUILD_SETTING = { value: '', about: 'a commit or a built checkout that the nodes run instead of this one' }

/** The options of a `ProcessCluster` for `BUILD_SETTING`. Another build does not inherit the cache size of tests. */
export async function buildOptions(name: string, scope: Scope): Promise<{ build: Build; flags: string[] }> {
  if (name === '') return { build: THIS_BUILD, flags: [] }
  return { build: await findBuild(name, scope), flags: ['--cache-size', process.env.HOLDFAST_CACHE_SIZE ?? '128MiB'] }
}
