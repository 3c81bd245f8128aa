/** Raises the format of an app, unless one of its live runners or hosts is in the way (decision 0117). */
import type { BatchOperation } from '../../../client/types.js'
import { deployKeys, type HomeRow } from '../../../common/base/app-keys.js'
import { notFound } from '../../../common/base/arguments.js'
import type { HoldfastError } from '../../../common/base/errors.js'
import { FIRST_APP_FORMAT } from '../../../common/base/library.js'
import { keys, registryChange } from '../../model/entity/rows.js'
import { hostLabel } from '../../model/entity/shard/host-name.js'
import type { AppPorts } from '../base/ports.js'
import { beingDeletedError, type IncarnationRow } from './app-incarnation.js'
import { readHome } from './home.js'
import { selectRunningHosts } from './protocol-version.js'
import { type Registry, readRegistry } from './registry.js'
import { readRunnerVersions } from './runner-versions.js'

interface AppAccess extends Pick<AppPorts, 'db' | 'clock'> {
  readonly app: string
}

/** A runner or host, as a message names it, and its version of Holdfast. */
export interface AppProcess {
  readonly name: string
  readonly version: string
}

interface FormatGoal {
  readonly format: number
  /** Whether a live process with this version of Holdfast prevents the change. */
  isInTheWay(version: string): boolean
  refusalFor(processes: readonly AppProcess[]): HoldfastError
}

/** The format that an app had, and the one that was asked for. Nothing was raised unless the second is higher. */
export interface FormatChange {
  readonly previousFormat: number
  readonly format: number
}

/** Returns undefined if something has changed between the checks and the write. */
export async function tryRaiseFormat(access: AppAccess, goal: FormatGoal): Promise<FormatChange | undefined> {
  const { db, app } = access
  const { format } = goal
  const whileAppExists = await expectApp(access)
  // The markers are read before the lists that they stand for, so the batch fails if anybody has joined meanwhile.
  const runnersMarker = await db.getEntry(deployKeys.runnersChanged())
  const [registry, { home, version: homeVersion }] = await Promise.all([readRegistry(db, app), readHome(db, app)])
  const change = { previousFormat: registry.format.number, format }
  if (change.previousFormat > format) return change
  await expectNoneInTheWay(access, registry, goal)
  const writes: BatchOperation[] = []
  if (change.previousFormat < format) writes.push({ put: keys.format(app), value: format }, registryChange(app))
  // The home's copy can be wrong on its own, because deployers and hosts may write it.
  if (home !== undefined && (home.format ?? FIRST_APP_FORMAT) !== format)
    writes.push({ put: deployKeys.home(app), value: { ...home, format } satisfies HomeRow })
  if (writes.length === 0) return change
  const conditions: BatchOperation[] = [
    ...whileAppExists,
    { check: deployKeys.runnersChanged(), ifVersion: runnersMarker?.version ?? 0 },
    { check: keys.registryChanged(app), ifVersion: registry.version },
    { check: deployKeys.home(app), ifVersion: homeVersion },
  ]
  try {
    await db.batch([...conditions, ...writes], { codec: 'msgpack' })
    return change
  } catch (error) {
    if ((error as HoldfastError).code === 'CONDITION_FAILED') return undefined
    throw error
  }
}

export function describeVersions(processes: readonly AppProcess[]): string {
  return processes.map(({ name, version }) => `${name} has Holdfast ${version}`).join(', ')
}

/** Returns conditions that fail once the app is deleted. A format that was left behind would pass to a new app of that name. */
async function expectApp({ db, app }: AppAccess): Promise<BatchOperation[]> {
  const incarnation = await db.getEntry<IncarnationRow>(keys.incarnation(app))
  if (incarnation?.value.isDeleting) throw beingDeletedError(app)
  const listed = await db.getEntry(keys.apps(app))
  if (listed === undefined) throw notFound('the app', app, 'one that `holdfast app list` shows')
  return [
    { check: keys.incarnation(app), ifVersion: incarnation?.version ?? 0 },
    { check: keys.apps(app), ifVersion: listed.version },
  ]
}

async function expectNoneInTheWay(access: AppAccess, registry: Registry, goal: FormatGoal): Promise<void> {
  const { db, app } = access
  const runners = (await readRunnerVersions(db, app)).filter(({ version }) => goal.isInTheWay(version))
  if (runners.length > 0)
    throw goal.refusalFor(runners.map(({ name, version }) => ({ name: `the runner ${name}`, version })))
  const hosts = await selectRunningHosts(access, app, registry, (host) => goal.isInTheWay(host.libraryVersion))
  if (hosts.length > 0)
    throw goal.refusalFor(
      hosts.map(([name, host]) => ({ name: `the host ${hostLabel(name)}`, version: host.libraryVersion })),
    )
}
