import { cpSync, existsSync, readdirSync, rmSync } from 'node:fs'
import { join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { generate } from './generate.mjs'
import { SERVER } from './packages.mjs'
import { runOrExit } from './processes.mjs'

const OUTPUT_SUFFIXES = ['.d.ts', '.js.map', '.js']
const SERVER_LINK = 'tools/packages/server-link'
const SHOP_PAGE = 'examples/shop/page'

/** Compiles the whole checkout incrementally, with its tests and examples. */
export async function build(root) {
  await compile(root, 'tsconfig.json')
  // The examples import the server by its name. A copy of the checkout that shares its node_modules must find its own.
  cpSync(join(root, SERVER_LINK), join(root, 'dist', 'node_modules', SERVER.name), { recursive: true })
  // The shop's server reads its page from beside its own file.
  cpSync(join(root, SHOP_PAGE), join(root, 'dist', SHOP_PAGE), { recursive: true })
}

/** Compiles only what users install. */
export function buildProduct(root) {
  // This overwrites outputs of the incremental build, which would not notice.
  rmSync(join(root, 'dist', '.tsbuildinfo'), { force: true })
  return compile(root, 'tools/packages/tsconfig.json')
}

/** Compiles a project into dist, removes the output of deleted source files there, and bundles the command line tool. */
async function compile(root, project) {
  if (!existsSync(join(root, 'dist', 'holdfast'))) console.error('compiling')
  await generate(root)
  const { bundleClient } = await import('./bundle-client.mjs')
  await bundleClient(root)
  pruneOrphans(root)
  // The native compiler is ten times faster. The `typescript` package remains for tools that need its API.
  const tsc = join(root, 'node_modules', 'typescript-native', 'bin', 'tsc')
  await runOrExit(process.execPath, [tsc, '-p', project], { cwd: root })
  // Throws if a call in proto/ declares no permission.
  const { declaredPermissions } = await import(
    pathToFileURL(join(root, 'dist/src/common/grpc/declared-permissions.js'))
  )
  declaredPermissions()
  // Discard rolldown's stdout, which only lists the output files.
  const rolldown = join(root, 'node_modules', 'rolldown', 'bin', 'cli.mjs')
  await runOrExit(process.execPath, [rolldown, '-c'], { cwd: root, stdio: ['ignore', 'ignore', 'inherit'] })
}

function pruneOrphans(root) {
  const dist = join(root, 'dist')
  if (!existsSync(dist)) return
  for (const entry of readdirSync(dist, { recursive: true, withFileTypes: true })) {
    const suffix = OUTPUT_SUFFIXES.find((candidate) => entry.name.endsWith(candidate))
    if (!entry.isFile() || suffix === undefined || entry.parentPath === join(dist, 'holdfast')) continue
    const output = join(entry.parentPath, entry.name)
    const source = join(root, `${relative(dist, output).slice(0, -suffix.length)}.ts`)
    if (!existsSync(source)) rmSync(output)
  }
}
