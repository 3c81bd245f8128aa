/** What the app layer needs to know of an app's runners. src/platform/deploy/rows.ts describes their rows. */
import type { Holdfast } from '../../../client/types.js'
import { deployKeys, parseRunnerKey } from '../../../common/base/app-keys.js'
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'

/** Longer than the time after which runners expire each other, because a reader cannot allow for store outages. */
export const RUNNER_LISTED_MS = 10_000

/** A runner can store anything in its own row. */
type Registration = { readonly apps?: unknown; readonly libraryVersion?: unknown } | null

/** Lists the live runners of an app with their versions of Holdfast. An app that is not deployed has none. */
export async function readRunnerVersions(db: Holdfast, app: string): Promise<{ name: string; version: string }[]> {
  const spec = await db.get<{ readonly deletion?: string } | null>(deployKeys.spec(app))
  if (spec === undefined || spec?.deletion === 'done') return []
  const nowMs = await readClusterTime({ db, app })
  const runners: { name: string; version: string }[] = []
  for (const prefix of [deployKeys.runner(), deployKeys.appRunner(app)]) {
    for await (const { key, value } of db.scan<Registration>({ prefix })) {
      const id = parseRunnerKey(key)
      const { apps, libraryVersion: version } = value ?? {}
      if (id === null || typeof version !== 'string') continue
      const { name } = id
      if (id.app === null && Array.isArray(apps) && !apps.includes(app)) continue
      const heartbeatKey = id.app === null ? deployKeys.runnerHeartbeat(name) : deployKeys.appRunnerHeartbeat(app, name)
      const heartbeat = await db.getEntry(heartbeatKey)
      const isLive = heartbeat !== undefined && nowMs - versionMs(heartbeat.version as Version) < RUNNER_LISTED_MS
      if (isLive) runners.push({ name, version })
    }
  }
  return runners
}

/** Takes the time from an empty write, because this process's own clock may be wrong. No release has the number 0. */
export async function readClusterTime({ db, app }: { readonly db: Holdfast; readonly app: string }): Promise<number> {
  const { version } = await db.batch([{ check: deployKeys.release(app, 0), ifAbsent: true }])
  return versionMs(version as Version)
}
