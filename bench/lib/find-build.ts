import { existsSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { Build, buildCommit } from '../../jepsen-like-tests/cluster/builds.js'
import { type Scope, UsageError } from '../../jepsen-like-tests/runner/command.js'

/** Interprets `--baseline`, which is a commit or the directory of a built checkout. */
export async function findBuild(name: string, scope: Scope): Promise<Build> {
  if (!existsSync(name)) return buildCommit(name, scope)
  const build = new Build(basename(resolve(name)), resolve(name))
  if (existsSync(build.cliPath)) return build
  throw new UsageError(`--baseline: ${build.cliPath} does not exist; run \`npm run build\` in ${name}`)
}
