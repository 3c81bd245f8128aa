/**
 * The registry of runners. A runner with `--apps` registers once for each of them, under keys that only `runner:APP` may
 * write. So no runner can pose as one of another app, or read what those report (decision 0232).
 *
 * A runner of all apps has one registration and heartbeat, which the users of every app may read. So it keeps the details
 * of its hosts in a further row for each of their apps.
 *
 * The names of runners are not authenticated. So probes go by address, and each app maps addresses to names with its
 * own registrations.
 */
import { hasShape } from '../../app/for-runners.js'
import type { BatchOperation, Holdfast } from '../../client/types.js'
import { deployKeys, parseRunnerKey } from '../../common/base/app-keys.js'
import type { Version } from '../../common/base/ids.js'
import { isRunnerHeartbeat, isRunnerInfo, isRunnerRow } from './row-shapes.js'
import {
  isRunning,
  type ProcessReport,
  type RunnerHeartbeat,
  type RunnerRow,
  reservedMb,
  type Unserved,
} from './rows.js'

/** Names one registration of a runner. `app` is null if the runner runs all apps. */
export interface RegistrationId {
  readonly app: string | null
  readonly name: string
}

export interface Registration extends RunnerRow, RegistrationId {
  /** The runner's `--apps`, by its own account. Unlike `apps`, this entitles it to nothing. */
  readonly claimedApps: RunnerRow['apps']
}

export interface ReportedRunner extends Registration, RunnerHeartbeat {
  /** The version of the heartbeat. */
  readonly version: Version
  /** For a runner of all apps, what the rows of the reader's apps say of their hosts. See `asSeenBy`. */
  readonly details: ReadonlyMap<string, RunnerHeartbeat>
}

export function keysOfRegistration({ app, name }: RegistrationId) {
  if (app === null) return { member: deployKeys.runner(name), heartbeat: deployKeys.runnerHeartbeat(name) }
  return { member: deployKeys.appRunner(app, name), heartbeat: deployKeys.appRunnerHeartbeat(app, name) }
}

/** Reads the registrations that concern some apps, or with null all of them. It skips malformed ones. */
export async function readRegistrations(db: Holdfast, apps: readonly string[] | null): Promise<Registration[]> {
  const readPrefix = async (prefix: ReturnType<typeof deployKeys.runner>) => {
    const found: Registration[] = []
    for await (const { key, value } of db.scan<RunnerRow>({ prefix })) {
      const id = parseRunnerKey(key)
      if (id === null || !hasShape(value, isRunnerRow)) continue
      // The key decides which app the runner has, because the nodes have authorized only that.
      found.push({ ...value, ...id, apps: id.app === null ? value.apps : [id.app], claimedApps: value.apps })
    }
    return found
  }
  const ofApps = apps?.map((app) => deployKeys.appRunner(app)) ?? [deployKeys.appRunner()]
  return (await Promise.all([deployKeys.runner(), ...ofApps].map(readPrefix))).flat()
}

/**
 * Adds the last heartbeat to a registration. Returns null if that is missing or malformed. `apps` are those of the reader,
 * or null for all.
 */
export async function withHeartbeat(
  db: Holdfast,
  registration: Registration,
  apps: readonly string[] | null,
): Promise<ReportedRunner | null> {
  const heartbeat = await db.getEntry<RunnerHeartbeat>(keysOfRegistration(registration).heartbeat)
  if (heartbeat === undefined || !hasShape(heartbeat.value, isRunnerHeartbeat)) return null
  const runner = { ...heartbeat.value, ...registration, version: heartbeat.version as Version }
  if (!isRunnerInfo(runner)) return null
  const readable = appsWithDetails(runner, runner).filter((app) => apps?.includes(app) ?? true)
  return { ...runner, details: await readDetails(db, runner.name, readable) }
}

async function readDetails(db: Holdfast, name: string, apps: readonly string[]): Promise<ReportedRunner['details']> {
  const details = new Map<string, RunnerHeartbeat>()
  const read = async (app: string) => {
    const row = (await db.getEntry<RunnerHeartbeat>(deployKeys.appRunnerHeartbeat(app, name)))?.value
    if (row !== undefined && hasShape(row, isRunnerHeartbeat)) details.set(app, row)
  }
  await Promise.all(apps.map(read))
  return details
}

/** Adds the details of one app's hosts. Any runner of that app may have written them, so no other app relies on them. */
export function asSeenBy(app: string, runner: ReportedRunner): ReportedRunner {
  const own = runner.details.get(app)
  if (own === undefined) return runner
  const processes = [...own.processes, ...runner.processes.filter((process) => process.app !== app)]
  return { ...runner, processes, ...(own.unserved && { unserved: own.unserved }) }
}

/** Lists the apps for which a heartbeat has a further row. */
export function appsWithDetails({ app }: RegistrationId, { processes, unserved = [] }: RunnerHeartbeat): string[] {
  return app === null ? [...new Set([...processes, ...unserved].map((each) => each.app))] : []
}

/** Returns the writes of one registration's heartbeat. Of the hosts of other apps, a row tells only their memory. */
export function heartbeatWrites(id: RegistrationId, heartbeat: RunnerHeartbeat): BatchOperation[] {
  const put = (app: string | null, processes: readonly ProcessReport[]) => ({
    put: keysOfRegistration({ app, name: id.name }).heartbeat,
    value: { ...heartbeat, processes, ...(heartbeat.unserved && { unserved: unservedFor(app, heartbeat.unserved) }) },
  })
  const processesOf = (app: string) => heartbeat.processes.filter((process) => process.app === app)
  if (id.app === null) {
    const details = appsWithDetails(id, heartbeat).map((app) => put(app, processesOf(app)))
    return [put(null, heartbeat.processes.map(withoutDetails)), ...details]
  }
  const others = heartbeat.processes.filter((process) => process.app !== id.app && isRunning(process))
  return [put(id.app, [...processesOf(id.app), ...others.map(withoutDetails)])]
}

/** The row that the users of every app may read only names the apps whose own rows have the counts. */
function unservedFor(app: string | null, all: readonly Unserved[]): Unserved[] {
  if (app !== null) return all.filter((each) => each.app === app)
  return all.map((each) => ({ app: each.app, failed: 0, refused: 0 }))
}

function withoutDetails(process: ProcessReport): ProcessReport {
  const { app, id, phase } = process
  return { app, id, phase, memoryMb: reservedMb([process]), httpAddress: null, load: null, exitReason: null }
}
