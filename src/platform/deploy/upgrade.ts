/** The steps of an upgrade of Holdfast itself that concern one app (decision 0117). */

import { type HostRow, keys } from '../../app/model/entity/rows.js'
import { hostLabel } from '../../app/model/entity/shard/host-name.js'
import { readHome } from '../../app/runtime/routing/home.js'
import { selectRunningHosts, versionOfHost } from '../../app/runtime/routing/protocol-version.js'
import { type Registry, readRegistry, registryChange } from '../../app/runtime/routing/registry.js'
import { deployKeys, type HomeRow } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import { APP_FORMAT, isNewerLibrary, LIBRARY_VERSION } from '../../common/base/library.js'
import { hasDeployment, tryBatch } from './spec.js'
import type { RunnerInfo } from './status.js'
import type { DeployContext } from './types.js'
import { readAppRunners } from './waiting.js'

/** Throws `FAILED_PRECONDITION` if a runner is older than this process, and so could not start the hosts of its release. */
export function expectUpgradedRunners(app: string, runners: readonly RunnerInfo[]): void {
  const older = runners.filter((runner) => !runner.isDraining && isNewerLibrary(LIBRARY_VERSION, runner.libraryVersion))
  if (older.length === 0) return
  const names = older.map(({ name }) => name).join(', ')
  const problem = `nothing was deployed, because some runners of ${app} are older than Holdfast ${LIBRARY_VERSION}: ${names}`
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; upgrade the runners, or deploy with their version`)
}

/** A version of Holdfast, and the newest format that it knows. */
interface Library {
  readonly version: string
  readonly format: number
}

const THIS_LIBRARY: Library = { version: LIBRARY_VERSION, format: APP_FORMAT }

/** The formats of an app before and after `finalizeUpgrade`. They are equal if there was nothing to do. */
export interface FormatChange {
  readonly previousFormat: number
  readonly format: number
}

/**
 * Raises an app's format to the newest of `library`. Earlier versions cannot host the app from then on. Its releases are
 * not affected, because all of them run on the SDK of their runner.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if a live runner or host of the app has another minor version, or if a later
 * version has finalized the app.
 */
export async function finalizeUpgrade(context: DeployContext, library = THIS_LIBRARY): Promise<FormatChange> {
  const { db, app } = context
  for (;;) {
    // The markers are read before the lists that they stand for, so the batch fails if anybody has joined meanwhile.
    const runnersMarker = await db.getEntry(deployKeys.runnersChanged())
    const [registry, { home, version: homeVersion }] = await Promise.all([readRegistry(db, app), readHome(db, app)])
    const change = { previousFormat: registry.format.number, format: library.format }
    if (change.previousFormat > change.format)
      throw refusal(app, olderToolProblem(library, `its format is ${change.previousFormat}`))
    await expectOneVersion(context, registry, library)
    if (change.previousFormat === change.format) return change
    const newHome: HomeRow | undefined = home && { ...home, format: library.format }
    const version = await tryBatch(db, [
      { check: deployKeys.runnersChanged(), ifVersion: runnersMarker?.version ?? 0 },
      { check: keys.registryChanged(app), ifVersion: registry.version },
      { put: keys.format(app), value: library.format },
      registryChange(app),
      ...(newHome === undefined ? [] : [{ put: deployKeys.home(app), value: newHome, ifVersion: homeVersion }]),
    ])
    if (version !== null) return change
  }
}

async function expectOneVersion(context: DeployContext, registry: Registry, library: Library): Promise<void> {
  const { app } = context
  const differs = (version: string) =>
    isNewerLibrary(version, library.version) || isNewerLibrary(library.version, version)
  const runners = (await hasDeployment(context)) ? await readAppRunners(context) : []
  const otherRunners = runners.filter(({ libraryVersion }) => differs(libraryVersion))
  expectNone(
    app,
    library,
    otherRunners.map(({ name, libraryVersion }) => ({ name: `the runner ${name}`, version: libraryVersion })),
  )
  const hosts = await selectRunningHosts(context, app, registry, (host: HostRow) => differs(versionOfHost(host)))
  expectNone(
    app,
    library,
    hosts.map(([name, host]) => ({ name: `the host ${hostLabel(name)}`, version: versionOfHost(host) })),
  )
}

/** `processes` have another version than `library`. */
function expectNone(app: string, library: Library, processes: readonly { name: string; version: string }[]): void {
  if (processes.length === 0) return
  const versions = processes.map(({ name, version }) => `${name} has Holdfast ${version}`).join(', ')
  // An older tool would find nothing to do, and its success would hide that the upgrade is not finalized.
  if (processes.some(({ version }) => isNewerLibrary(version, library.version)))
    throw refusal(app, olderToolProblem(library, versions))
  throw refusal(app, `${versions}; first upgrade all runners and hosts of the app to ${library.version}`)
}

function olderToolProblem({ version }: Library, evidence: string): string {
  return `${evidence}, and this command is from the earlier version ${version}; upgrade the command line tool`
}

function refusal(app: string, problem: string): HoldfastError {
  return new HoldfastError('FAILED_PRECONDITION', `the upgrade of ${app} was not finalized: ${problem}`)
}
