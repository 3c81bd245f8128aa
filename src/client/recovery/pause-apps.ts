import { appKeys, deployKeys, type HomeRow } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import { versionMs } from '../../common/base/version.js'
import type { CallOptions, Holdfast } from '../types.js'
import type { FinishedRecovery } from './recovery.js'

/**
 * Pauses the apps of a recovered cluster, which may have forgotten that work was done. It keeps its id, so the apps
 * cannot notice that by themselves. Apps that were created or resumed at or after `atMs` are left alone.
 *
 * The flag can be written only once the ranges serve, so a host that was not stopped may be faster. To repeat work, it must
 * claim a shard, which writes the app's epoch and then reads the flag. This does the reverse, so one of them notices.
 */
export async function pauseRecoveredApps(
  db: Holdfast,
  { atMs, losses }: FinishedRecovery,
  call: CallOptions,
): Promise<void> {
  const lastSurviving = losses.reduce((latest, { after }) => Math.max(latest, after), 0)
  try {
    for await (const { key, value, version } of db.scan<HomeRow>({ ...call, prefix: deployKeys.home() })) {
      if (versionMs(version as Version) >= atMs) continue
      // An app with a malformed home cannot run anyway, and must not keep the others from being paused.
      if (!Array.isArray(key) || typeof value?.cluster !== 'string') continue
      const { cluster, restoredAtMs, firstGeneration, format } = value
      const numbers = Object.entries({ restoredAtMs, firstGeneration, format }).filter(
        ([, each]) => typeof each === 'number',
      )
      const essentials = { cluster: cluster.toWellFormed(), ...Object.fromEntries(numbers) }
      const put = (home: HomeRow) => db.put(key, home, { ...call, codec: 'msgpack' })
      // A later version may have added fields. But the app itself may have added some that cannot be stored again.
      const pause = (pausedBy: NonNullable<HomeRow['pausedBy']>) =>
        put({ ...value, pausedBy }).catch(() => put({ ...essentials, pausedBy }))
      await pause('recovery')
      const epoch = await db.getEntry(appKeys.epoch((key as readonly unknown[]).at(-1) as string), call)
      if (value.pausedBy === undefined && (epoch?.version ?? 0) > lastSurviving) await pause('recovery under load')
    }
  } catch (cause) {
    if (!(cause instanceof HoldfastError)) throw cause
    const problem = `the ranges are recovered, but apps have not been paused: ${cause.message}`
    throw new HoldfastError(cause.code, `${problem}; repeat this before you start any host`, { cause })
  }
}
