/** The public types of schedules. A schedule starts a run at each occurrence, or time, of a cron pattern. */
import type { Priority } from '../limit/types.js'
import type { Labels, RunStatus } from '../workflow/api/types.js'

/** The options of {@link schedule}. */
export interface ScheduleOptions {
  /**
   * A cron pattern such as `'30 2 * * MON-FRI'` or `'@daily'`. With six fields, the first is the second, and a deploy or
   * host refuses `?`.
   */
  readonly cron: string
  /**
   * The IANA time zone of the pattern. A fixed time that daylight saving time skips occurs right after the gap, and one
   * that it repeats occurs once. Times are fixed unless the second, minute or hour has a `*` or a step.
   * @defaultValue `'UTC'`
   */
  readonly timeZone?: string
  /**
   * What happens to an occurrence while an earlier run is open. `'queue'` lets one occurrence wait and skips the others.
   * `'allow'` runs up to 100 concurrently.
   * @defaultValue `'skip'`
   */
  readonly overlap?: 'skip' | 'queue' | 'allow'
  /**
   * Which occurrences run after an outage. `'all'` runs the last 100, one at a time unless `overlap` is `'allow'`.
   * `'none'` is like `'latest'`, but also skips the latest if it is more than a minute late.
   * @defaultValue `'latest'`
   */
  readonly catchUp?: 'latest' | 'all' | 'none'
  /**
   * The priority of its runs, from 1 (first) to 5 (last).
   * @defaultValue 3
   */
  readonly priority?: Priority
  /** The labels of its runs. */
  readonly labels?: Labels
}

/** The input of a scheduled run, unless its schedule has an `input`. */
export interface Occurrence {
  /** The name of the schedule. */
  readonly schedule: string
  /** The planned time in milliseconds since the epoch, however late the run starts. */
  readonly scheduledAt: number
}

/** A schedule definition, as returned by {@link schedule}. */
export interface Schedule
  extends Required<Omit<ScheduleOptions, 'priority' | 'labels'>>,
    Pick<ScheduleOptions, 'priority' | 'labels'> {
  /** The name, which is unique among the app's schedules. */
  readonly name: string
  /** The name of the workflow or function that it starts. */
  readonly workflow: string
  /** The input of every run. Without it, each run gets its {@link Occurrence}. */
  readonly input?: unknown
  /**
   * The version of the workflow that `input` was made for, and that its runs use. Without it, they use the newest.
   *
   * @diagnostic
   */
  readonly version?: number
  /**
   * The key of the queue that its runs join, if the workflow has the option `queue`.
   *
   * @diagnostic
   */
  readonly queue?: string
}

/** A run that a schedule has started. */
export interface ScheduledRun {
  /** The name of the workflow. */
  readonly workflow: string
  /** The id of the run. */
  readonly id: string
}

/** A schedule as it is stored. Times are milliseconds since the epoch. */
export interface ScheduleStatus extends Schedule {
  /** Whether an operator has paused it. */
  readonly isPaused: boolean
  /** The time of the next occurrence, or null while it is paused. */
  readonly nextAt: number | null
  /** How many runs it has started, including triggered ones. @diagnostic */
  readonly started: number
  /** How many occurrences it has skipped. @diagnostic */
  readonly skipped: number
  /** How many of its runs have ended without completing, or were refused by their workflow. @diagnostic */
  readonly failed: number
  /** Its open runs, oldest first. @diagnostic */
  readonly running: readonly ScheduledRun[]
  /** The times of the occurrences that wait for an open run to end. @diagnostic */
  readonly queued: readonly number[]
  /** The run that ended last. */
  readonly lastRun: (ScheduledRun & { readonly status: RunStatus; readonly error?: string }) | null
  /** When it last skipped an occurrence, and why. @diagnostic */
  readonly lastSkip: { readonly timestamp: number; readonly reason: string } | null
}

/**
 * Operates one schedule. `status` needs the permission `inspect`, and the other methods `repair`. All of them throw
 * RejectedError `NOT_FOUND` if the schedule does not exist.
 */
export interface ScheduleHandle {
  /** Reads the schedule from the store, without waking the app. */
  status(): Promise<ScheduleStatus>
  /**
   * Stops the schedule, also across deploys and rollbacks, even those that remove it for a while. Overdue and queued
   * occurrences are skipped, and open runs continue.
   */
  pause(): Promise<void>
  /** Continues with the next occurrence from now. */
  resume(): Promise<void>
  /**
   * Starts an extra run now, even if the schedule is paused.
   *
   * @throws RejectedError `ALREADY_RUNNING` if `overlap` allows no further run.
   */
  trigger(): Promise<ScheduledRun>
  /** Deletes the schedule. If it is still in the code, the next deploy or self-managed host creates it again. */
  delete(): Promise<void>
}
