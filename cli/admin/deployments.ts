import { hostname } from 'node:os'
import { requirePermission } from '../../src/app/process/security.js'
import { realClock } from '../../src/client/real-ports.js'
import { ANYBODY } from '../../src/common/access/principal.js'
import type { HoldfastError } from '../../src/common/base/errors.js'
import { type BuildResult, type BundleOptions, bundleApp } from '../../src/platform/deploy/bundle.js'
import { decodeIndex } from '../../src/platform/deploy/file-index.js'
import { type HttpAddresses, httpAddressesOf } from '../../src/platform/deploy/http-addresses.js'
import type { Manifest } from '../../src/platform/deploy/manifest.js'
import { describeNewFiles } from '../../src/platform/deploy/new-files.js'
import { deploy } from '../../src/platform/deploy/operations.js'
import { readActiveFiles } from '../../src/platform/deploy/release-data.js'
import { readSpec } from '../../src/platform/deploy/spec.js'
import type { Activated, DeployContext, DeployOptions } from '../../src/platform/deploy/types.js'
import { readAppRunners } from '../../src/platform/deploy/waiting.js'
import { type Context, withCluster } from '../context.js'
import type { ClusterOptions } from '../input/arguments.js'
import { printable } from '../output/printable.js'
import { type OutputOptions, type Terminal, writeResult } from '../output/terminal.js'

/** The least that a command waits for runners at each step. A longer --timeout raises it. */
const RUNNER_TIMEOUT_MS = 60_000

interface Access {
  readonly app: string
  readonly permission: 'deploy' | 'inspect' | 'host'
  /** Whether the app may be one that has never been deployed. */
  readonly mayBeNew?: true
}

/** Connects to the cluster, and runs `action` on a deployed app. */
export function withDeployment<T>(
  context: Context,
  options: ClusterOptions,
  { app, permission, mayBeNew }: Access,
  action: (deployment: DeployContext) => Promise<T>,
): Promise<T> {
  return withCluster(context, options, async (db) => {
    await requirePermission(db, permission, app)
    if (!mayBeNew) await readSpec({ db, app })
    const timeoutMs = Math.max(RUNNER_TIMEOUT_MS, options.timeout)
    const onProgress = (line: string) => context.terminal.note(`${printable(line)}\n`)
    return action({ db, clock: realClock, app, timeoutMs, onProgress })
  })
}

interface DeployFileOptions extends BundleOptions, DeployOptions {
  /** Called before the upload. */
  readonly onBundled?: (bundle: BuildResult) => Promise<void>
}

/** Tells the user which files a bundle adds to those of the active release. */
export async function printNewFiles(
  terminal: Terminal,
  deployment: DeployContext,
  { code }: BuildResult,
): Promise<void> {
  const names = describeNewFiles(decodeIndex(code), await readActiveFiles(deployment))
  if (names.length === 0) return
  terminal.note(`new in this release, besides code: ${printable(names.join(', '))}\n`)
}

export async function deployFile(
  deployment: DeployContext,
  file: string,
  options: DeployFileOptions,
): Promise<Activated> {
  const bundle = await bundleApp(file, options)
  await options.onBundled?.(bundle)
  return deployBundle(deployment, bundle, options)
}

export async function deployBundle(
  deployment: DeployContext,
  bundle: BuildResult,
  options: DeployOptions,
): Promise<Activated> {
  const warnings = [...bundle.warnings]
  const { user } = await deployment.db.auth.whoAmI()
  const author = user === ANYBODY.user ? hostname() : user
  const activated = await deploy(deployment, { ...bundle, author }, options).catch((error: HoldfastError) => {
    if (error.code !== 'DATA_LOSS') {
      // The release may have failed for lack of a file that was left out.
      for (const warning of warnings) error.message += `\nwarning: ${warning}`
      throw error
    }
    warnings.push('a stored file was corrupt, so all files were uploaded again')
    return deploy(deployment, { ...bundle, author }, { ...options, uploadsAll: true })
  })
  return { ...activated, warnings: [...warnings, ...activated.warnings] }
}

export function describeActivation(app: string, { release, manifest, replayed }: Activated): string {
  const types = manifest.types
    .filter(({ category }) => category !== 'scheduler' && category !== 'limiter')
    .map(({ type }) => type)
  // The task of a workflow function has the id `name()@version`.
  const tasks = manifest.tasks.map(({ id }) => id.replace(/\(\)(?=@\d+$)/, '').replace(/@1$/, ''))
  const names = new Set([...types, ...tasks])
  const replay = replayed === undefined ? '' : ` (${describeReplay(replayed)})`
  const exported = names.size === 0 ? '' : `: ${[...names].join(', ')}`
  return `release ${release} of ${app} is active${exported}${replay}`
}

function describeReplay({ checked, open }: NonNullable<Activated['replayed']>): string {
  const summary = `replayed ${checked} of ${open} open runs`
  if (checked === open) return summary
  return `${summary}; the other ${open - checked} are checked in the background: see \`holdfast workflow count\``
}

export function printWarnings(terminal: Terminal, warnings: readonly string[]): void {
  for (const warning of warnings) terminal.note(`warning: ${warning}\n`)
}

/** Prints the active release, and where its HTTP is served. */
export async function printActivation(
  terminal: Terminal,
  options: OutputOptions,
  deployment: DeployContext,
  activated: Activated,
): Promise<void> {
  const { app } = deployment
  const { release, generation, replayed } = activated
  const { urls, problem } = await readHttpAddresses(deployment, activated.manifest)
  const warnings = problem === null ? activated.warnings : [...activated.warnings, problem]
  printWarnings(terminal, warnings)
  const lines = [describeActivation(app, activated)]
  if (urls.length > 0) lines.push(`HTTP: ${printable(urls.join(', '))}`)
  await writeResult(terminal, options, { app, release, generation, urls, warnings, replayed }, lines.join('\n'))
}

/** Never throws, because the release is active by now, and an error would suggest otherwise. */
async function readHttpAddresses(deployment: DeployContext, manifest: Manifest): Promise<HttpAddresses> {
  const { app } = deployment
  try {
    return httpAddressesOf(app, await readAppRunners(deployment), manifest)
  } catch (error) {
    const problem = `the addresses of ${app} could not be read: ${(error as Error).message}`
    return { urls: [], problem: `${problem}; see \`holdfast app status ${app}\`` }
  }
}
