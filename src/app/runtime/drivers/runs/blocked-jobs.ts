/**
 * The jobs for which a watchdog recently killed its host. A blocked worker cannot report, and the run's owner may die
 * with it, so the watchdog leaves the failure in the store for whichever host finds the job lost.
 */
import { createHash } from 'node:crypto'
import type { Holdfast } from '../../../../client/types.js'
import type { HoldfastError } from '../../../../common/base/errors.js'
import { type BlockedJob, keys } from '../../../model/entity/rows.js'

/** Only the newest entries are kept, so the row never needs cleaning up. */
const ENTRIES_MAX = 32
const WRITE_ATTEMPTS = 5
const READ_OPTIONS = { timeout: 1_000 }

export function storedJobName(name: string): string {
  return createHash('sha256').update(name).digest('base64url')
}

export async function readBlockedJobs(db: Holdfast, app: string): Promise<readonly BlockedJob[]> {
  return (await db.get<BlockedJob[]>(keys.blockedJobs(app), READ_OPTIONS)) ?? []
}

export async function recordBlockedJob(db: Holdfast, app: string, job: BlockedJob): Promise<void> {
  const stored = { ...job, name: storedJobName(job.name) }
  const key = keys.blockedJobs(app)
  for (let attempt = 1; ; attempt++) {
    const { value = [], version = 0 } = (await db.getEntry<BlockedJob[]>(key)) ?? {}
    try {
      await db.put(key, [...value, stored].slice(-ENTRIES_MAX), { ifVersion: version, codec: 'msgpack' })
      return
    } catch (error) {
      if ((error as HoldfastError).code !== 'CONDITION_FAILED' || attempt === WRITE_ATTEMPTS) throw error
    }
  }
}
