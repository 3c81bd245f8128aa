// npm's `prepare` script, which makes the checkout installable as one package with the SDK and the server (decision 0075).
// npm runs it for `npm pack`, after an install in the checkout, and twice in the temporary clone of a git URL.
import '../cli/check-node.mjs'
import { rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { buildProduct } from './lib/build.mjs'
import { adoptInstall, install } from './lib/install.mjs'
import { withLock } from './lib/lock.mjs'
import { unlessUpToDate } from './lib/up-to-date.mjs'

const STAMP = '.prepared'

const root = dirname(import.meta.dirname)
const { npm_command: command, npm_config_local_prefix: project, _PACOTE_NO_PREPARE_: gitUrls } = process.env
const isGlobal = process.env.npm_config_global === 'true' || process.env.npm_config_location === 'global'

// npx links the checkout into its cache before it runs the checkout's command, and must not rebuild a running cluster.
if (command === 'exec') process.exit(0)

// npm passes --global on to its install in the clone, links that clone, deletes it, and reports success.
if (isGlobal && gitUrls !== undefined) {
  const url = gitUrls.split('\n').at(-1)
  console.error('error: npm cannot install a package globally from a git URL if it needs a build. Pack it first:')
  console.error(`  npm install --global "./$(npm pack --silent --allow-git=all '${url}')"`)
  process.exit(1)
}

// These options of the caller would also reach the npm commands of the build.
for (const option of ['global', 'location', 'dry_run', 'json']) delete process.env[`npm_config_${option}`]

await withLock(join(root, 'dist', '.lock'), async () => {
  const hasJustInstalled = project === root && !isGlobal && command !== 'pack'
  if (!hasJustInstalled) await install(root)
  // Without the development dependencies there is no compiler, and whoever has left them out wants no build.
  else if (!adoptInstall(root)) return
  // The check ignores the documentation, which is part of the tarballs and may have been edited in a checkout.
  if (project === root) rmSync(join(root, 'dist', STAMP), { force: true })
  await unlessUpToDate(root, STAMP, buildPackage)
})

/** The package contains the tarballs of the two published ones, which `holdfast new` copies into a project. */
async function buildPackage() {
  await buildProduct(root)
  const { pack } = await import('./lib/pack.mjs')
  const folder = join(root, 'dist', 'vendor')
  rmSync(folder, { recursive: true, force: true })
  await pack(root, folder)
}
