/** The state and events of an app's scheduler. The limits keep that state within one row. */
import { invalidArgument } from '../../../common/base/arguments.js'
import { RejectedError } from '../entity/calls/outcome.js'
import type { EntityContext } from '../entity/types.js'
import type { Schedule, ScheduledRun, ScheduleStatus } from './types.js'

const SCHEDULES_MAX = 100
export const INPUT_BYTES_MAX = 2_048
/** A schedule queues at most this many occurrences, and drops the oldest. */
export const QUEUED_MAX = 100
export const RUNNING_MAX = { schedule: 100, app: 1_000 }
export const ERROR_LENGTH_MAX = 300
/** Beyond this many, the schedule that was removed first is forgotten. */
const REMOVED_MAX = 3 * SCHEDULES_MAX

/** What a schedule gets back if it is defined again after its removal, as by a deploy that follows a rollback. */
type RemovedSchedule = Pick<ScheduleStatus, 'isPaused' | 'running'>

export interface SchedulerState {
  /**
   * The generation, or rising number, of the last deploy whose schedules were stored. It is 0 if the app was never
   * deployed.
   */
  generation: number
  readonly schedules: Map<string, ScheduleStatus>
  /** The removed schedules that were paused or still have open runs, oldest first. */
  removed?: Map<string, RemovedSchedule>
}

export type SchedulerContext = EntityContext<SchedulerState, typeof reducers>

export interface Skip {
  readonly name: string
  readonly count: number
  readonly timestamp: number
  readonly reason: string
}

const INITIAL = {
  isPaused: false,
  nextAt: null,
  started: 0,
  skipped: 0,
  failed: 0,
  running: [],
  queued: [],
  lastRun: null,
  lastSkip: null,
}

export const reducers = {
  deployed(state: SchedulerState, generation: number) {
    state.generation = generation
  },
  /**
   * Adds or replaces a definition, and keeps the schedule's progress. The optional fields of the old definition are
   * removed, because the new one may lack them. `queued` replaces the queue.
   */
  defined({ schedules, removed }: SchedulerState, definition: Schedule & { readonly queued?: readonly number[] }) {
    const {
      input: _input,
      version: _version,
      priority: _priority,
      labels: _labels,
      ...kept
    } = { ...INITIAL, ...removed?.get(definition.name), ...schedules.get(definition.name) }
    schedules.set(definition.name, { ...kept, ...definition })
    removed?.delete(definition.name)
  },
  /** Stores what is left of a removed schedule. */
  remembered(state: SchedulerState, { name, isPaused, running }: RemovedSchedule & { readonly name: string }) {
    state.removed ??= new Map()
    const { removed } = state
    if (isPaused || running.length > 0) removed.set(name, { isPaused, running })
    else removed.delete(name)
    if (removed.size > REMOVED_MAX) removed.delete(removed.keys().next().value!)
  },
  deleted: ({ schedules }: SchedulerState, name: string) => void schedules.delete(name),
  paused: updating(() => ({ isPaused: true, nextAt: null, queued: [] })),
  /** The next occurrence has been chosen. This also resumes a paused schedule. */
  planned: updating<{ nextAt: number | null }>((_, { nextAt }) => ({ isPaused: false, nextAt })),
  queued: updating<{ times: number[] }>(({ queued }, { times }) => ({
    queued: [...queued, ...times].slice(-QUEUED_MAX),
  })),
  skipped: updating<Skip>(({ skipped }, { count, timestamp, reason }) => ({
    skipped: skipped + count,
    lastSkip: { timestamp, reason },
  })),
  /**
   * A run was started for the oldest queued occurrence, or, if `isTriggered`, for an operator and outside the queue.
   */
  started: updating<{ run: ScheduledRun; isTriggered: boolean }>(
    ({ started, running, queued }, { run, isTriggered }) => ({
      started: started + 1,
      running: [...running, run],
      queued: isTriggered ? queued : queued.slice(1),
    }),
  ),
  ended: updating<{ run: NonNullable<ScheduleStatus['lastRun']> }>(({ running, failed }, { run }) => ({
    running: running.filter(({ id }) => id !== run.id),
    failed: failed + Number(run.status !== 'completed'),
    lastRun: run,
  })),
}

/** Makes the reducer of an event that changes one schedule. */
function updating<Event>(change: (schedule: ScheduleStatus, event: Event) => Partial<ScheduleStatus>) {
  return ({ schedules }: SchedulerState, event: Event & { name: string }): void => {
    const schedule = schedules.get(event.name)!
    schedules.set(event.name, { ...schedule, ...change(schedule, event) })
  }
}

/** @throws RejectedError `NOT_FOUND` */
export function requireSchedule(
  { schedules }: { readonly schedules: ReadonlyMap<string, ScheduleStatus> },
  name: string,
): ScheduleStatus {
  const schedule = schedules.get(name)
  if (schedule !== undefined) return schedule
  throw new RejectedError('NOT_FOUND', `there is no schedule ${name}; see \`holdfast schedule list\``)
}

export function expectScheduleCount(count: number): void {
  if (count > SCHEDULES_MAX)
    throw invalidArgument(
      'the number of schedules',
      count,
      `at most ${SCHEDULES_MAX} per app; use entity timers for more`,
    )
}
