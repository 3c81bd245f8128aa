/**
 * The one row that a job of calls stores. Entities remember which of its calls have run, by their idempotency keys. This
 * row says since when they have had to, and under which settings the keys were made.
 */

import { appLimits } from '../../src/app/model/entity/limits.js'
import type { Holdfast } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'

/** Every entity type remembers a key for at least `idempotencyRecordMs`. The margin covers calls that are on their way. */
const JOB_LIFETIME_MS = appLimits.idempotencyRecordMs - 3_600_000

/** What a resumed job must repeat, by the words with which an error names it. */
export type JobSettings = Readonly<Record<string, string | null>>

interface StoredJob {
  readonly startedAt: number
  readonly settings: JobSettings
}

export interface JobRecord {
  readonly isResumed: boolean
  readonly expiresAt: number
  /** The store's version when the job began. */
  readonly version: number
}

export interface JobName {
  readonly app: string
  readonly name: string
}

/** The row never expires, because a job that was forgotten would start again from its first call. */
export const jobKey = ({ app, name }: JobName): string[] => ['$job', app, name]

/**
 * Begins a job, or finds the one that has this name.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if that one has other settings, or has expired.
 */
export async function openJob(db: Holdfast, job: JobName, settings: JobSettings, nowMs: number): Promise<JobRecord> {
  const isNew = await maybeCreate(db, job, { startedAt: nowMs, settings })
  const { value: stored, version } = (await db.getEntry<StoredJob>(jobKey(job)))!
  const changed = Object.keys(settings).find((name) => settings[name] !== stored.settings[name])
  if (changed !== undefined) {
    const problem = `the job ${job.name} was started with another ${changed}`
    const advice = 'repeat its command line to resume it, or give a new job a new name'
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
  }
  const record = { isResumed: !isNew, expiresAt: stored.startedAt + JOB_LIFETIME_MS, version }
  if (nowMs >= record.expiresAt) throw expiredError(job.name, record)
  return record
}

export function expiredError(name: string, { expiresAt }: JobRecord): HoldfastError {
  const problem = `the job ${name} expired at ${new Date(expiresAt).toISOString()}, so its entities may have forgotten its calls`
  const advice = 'find out which calls remain, and make only those, under a new name'
  return new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
}

async function maybeCreate(db: Holdfast, job: JobName, stored: StoredJob): Promise<boolean> {
  try {
    await db.put(jobKey(job), stored, { ifAbsent: true, codec: 'msgpack' })
    return true
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error
    if (error.code === 'CONDITION_FAILED') return false
    if (error.code !== 'PERMISSION_DENIED') throw error
    const keys = `["$job","${job.app}",*]`
    throw new HoldfastError(error.code, `${error.message}. A job needs read:${keys} and write:${keys}`, {
      cause: error,
    })
  }
}
