// npm run jepsen -- write-fixture --module FILE [--from COMMIT]
import { registerHooks } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { BASELINE_COMMIT, type Build, buildCommit, THIS_BUILD } from '../cluster/builds.js'
import { runCommand, UsageError } from '../runner/command.js'

const compiledUrlOf = (build: Build, path: string) => pathToFileURL(join(build.root, 'dist', path)).href

/** From now on, a module of this build that imports from `src` or `cli` gets the file of the other build. */
function redirectImports(build: Build): void {
  const folders = ['src/', 'cli/'].map(
    (folder) => [compiledUrlOf(THIS_BUILD, folder), compiledUrlOf(build, folder)] as const,
  )
  registerHooks({
    resolve(specifier, context, next) {
      const resolved = next(specifier, context)
      const redirect = folders.find(([from]) => resolved.url.startsWith(from))
      return redirect === undefined ? resolved : next(resolved.url.replace(...redirect), context)
    },
  })
}

await runCommand(
  {
    name: 'jepsen -- write-fixture',
    about:
      'Calls the function `writeFixture` of a module in test/, with an earlier release in place of src/ and cli/. ' +
      'The function stores data, and saves it for the tests of later releases.',
    settings: {
      module: { value: '', about: 'the .ts file that exports `writeFixture`' },
      from: { value: BASELINE_COMMIT, about: 'the commit that stores the data' },
    },
    secondsMax: () => 600,
  },
  async ({ module, from }, scope) => {
    if (!module.endsWith('.ts')) throw new UsageError(`--module is "${module}"; expected the path of a .ts file`)
    redirectImports(await buildCommit(from, scope))
    const { writeFixture } = await import(compiledUrlOf(THIS_BUILD, module.replace(/\.ts$/, '.js')))
    await writeFixture()
    return null
  },
)
