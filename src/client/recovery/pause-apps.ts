import { deployKeys, type HomeRow } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import { versionMs } from '../../common/base/version.js'
import type { CallOptions, Holdfast } from '../types.js'

/**
 * Pauses the apps of a recovered cluster, which may have forgotten that work was done. It keeps its id, so the apps
 * cannot notice that by themselves. Apps that were created or resumed at or after `beforeMs` are left alone.
 */
export async function pauseRecoveredApps(db: Holdfast, beforeMs: number, call: CallOptions): Promise<void> {
  try {
    for await (const { key, value, version } of db.scan<HomeRow>({ ...call, prefix: deployKeys.home() })) {
      if (versionMs(version as Version) >= beforeMs) continue
      await db.put(key, { ...value, pausedBy: 'recovery' } satisfies HomeRow, { ...call, codec: 'msgpack' })
    }
  } catch (cause) {
    if (!(cause instanceof HoldfastError)) throw cause
    const problem = `the ranges are recovered, but apps have not been paused: ${cause.message}`
    throw new HoldfastError(cause.code, `${problem}; repeat this before you start any host`, { cause })
  }
}
