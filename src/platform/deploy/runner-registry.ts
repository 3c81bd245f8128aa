/**
 * The registry of runners. A runner with `--apps` registers once for each of them, under keys that only `runner:APP` may
 * write. So no runner can pose as one of another app, or read what those report (decision 0230).
 */
import { hasShape } from '../../app/runtime/base/row-shapes.js'
import type { Holdfast } from '../../client/types.js'
import { deployKeys, parseRunnerKey } from '../../common/base/app-keys.js'
import type { Version } from '../../common/base/ids.js'
import { isRunnerHeartbeat, isRunnerInfo, isRunnerRow } from './row-shapes.js'
import { isRunning, type ProcessReport, type RunnerHeartbeat, type RunnerRow, reservedMb } from './rows.js'

/** Names one registration of a runner. `app` is null if the runner runs all apps. */
export interface RegistrationId {
  readonly app: string | null
  readonly name: string
}

export interface Registration extends RunnerRow, RegistrationId {
  /** The runner's `--apps`, by its own account. Unlike `apps`, this entitles it to nothing. */
  readonly claimedApps: RunnerRow['apps']
}

/** `version` is that of the heartbeat. */
export type ReportedRunner = Registration & RunnerHeartbeat & { readonly version: Version }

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

/** Adds the last heartbeat to a registration. Returns null if that is missing or malformed. */
export async function withHeartbeat(db: Holdfast, registration: Registration): Promise<ReportedRunner | null> {
  const heartbeat = await db.getEntry<RunnerHeartbeat>(keysOfRegistration(registration).heartbeat)
  if (heartbeat === undefined || !hasShape(heartbeat.value, isRunnerHeartbeat)) return null
  const runner = { ...heartbeat.value, ...registration, version: heartbeat.version as Version }
  return isRunnerInfo(runner) ? runner : null
}

/** Returns the heartbeat for one registration. Of the hosts of other apps, it tells only the memory that they take. */
export function heartbeatFor({ app }: RegistrationId, heartbeat: RunnerHeartbeat): RunnerHeartbeat {
  if (app === null) return heartbeat
  const own = heartbeat.processes.filter((process) => process.app === app)
  const others = heartbeat.processes.filter((process) => process.app !== app && isRunning(process))
  return { ...heartbeat, processes: [...own, ...others.map(withoutDetails)] }
}

function withoutDetails(process: ProcessReport): ProcessReport {
  const { app, id, phase } = process
  return { app, id, phase, memoryMb: reservedMb([process]), httpAddress: null, load: null, exitReason: null }
}
