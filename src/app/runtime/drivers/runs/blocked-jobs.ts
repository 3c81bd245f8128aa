/**
 * A stored list of the jobs (attempts of tasks) that have recently blocked their host's event loop.
 *
 * The watchdog kills such a host. The blocked worker cannot report the failure, and the run's owner may be the same
 * process. So the watchdog first adds the job to this list. Whichever host then finds the job lost reads the list, and
 * counts a failed attempt, instead of just running the job again.
 */
import { createHash } from 'node:crypto'
import type { Holdfast } from '../../../../client/types.js'
import type { HoldfastError } from '../../../../common/base/errors.js'
import { type BlockedJob, keys } from '../../../model/entity/rows.js'

/** Only the newest entries are kept, so the row never needs cleaning up. */
const ENTRIES_MAX = 32
const WRITE_ATTEMPTS = 5
const READ_OPTIONS = { timeout: 1_000 }

/** A job's name contains its run's id, so only a hash of the name is stored. */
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
    // As a condition, version 0 means that the row must not exist.
    const { value = [], version = 0 } = (await db.getEntry<BlockedJob[]>(key)) ?? {}
    try {
      await db.put(key, [...value, stored].slice(-ENTRIES_MAX), { ifVersion: version, codec: 'msgpack' })
      return
    } catch (error) {
      if ((error as HoldfastError).code !== 'CONDITION_FAILED' || attempt === WRITE_ATTEMPTS) throw error
    }
  }
}
