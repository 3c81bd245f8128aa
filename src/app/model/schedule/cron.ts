/** Computes the times of cron patterns. It never reads a clock, or uses the timers of `croner`. */
import { Cron } from 'croner'
import { invalidArgument } from '../../../common/base/arguments.js'
import type { Schedule } from './types.js'

type Timing = Pick<Schedule, 'cron' | 'timeZone'>

/** Returns a function that finds the first occurrence after a time, or null if there is none. */
export function nextTimeOf({ cron, timeZone }: Timing): (afterMs: number) => number | null {
  // A fixed offset avoids `Intl`, which is many times slower.
  const zone = timeZone === 'UTC' ? { utcOffset: 0 } : { timezone: timeZone }
  // By default, a list such as `30 2,14 * * *` would count as an interval, which daylight saving time skips and repeats.
  const pattern = new Cron(cron, { ...zone, fixedTimeRule: 'no-wildcard' })
  return (afterMs) => pattern.nextRun(new Date(afterMs))?.getTime() ?? null
}

/** @throws HoldfastError `INVALID_ARGUMENT` unless the time zone exists and the pattern recurs for ever. */
export function expectTiming({ cron, timeZone }: Timing): void {
  try {
    if (timeZone !== 'UTC') Intl.DateTimeFormat('en', { timeZone })
  } catch {
    throw invalidArgument('timeZone', timeZone, "an IANA time zone such as 'Europe/Berlin'")
  }
  const problem = problemOf(cron)
  if (problem !== null) throw invalidArgument('cron', cron, `a pattern such as '30 2 * * *' (${problem})`)
}

/**
 * Describes each pattern of six fields that has a `?`. Quartz and EventBridge both require one, but the first puts the
 * second in front, and the other the year at the end. `schedule` cannot refuse these, because a release that has one
 * must go on loading.
 */
export function ambiguousPatternsIn(schedules: readonly Schedule[]): string[] {
  return schedules.flatMap(({ name, cron }) => {
    const fields = cron.trim().replaceAll('?', '*').split(/\s+/)
    if (fields.length !== 6 || !cron.includes('?')) return []
    const [first, second, third] = fields
    return [
      `the pattern '${cron}' of the schedule ${name} has two readings. ` +
        `For second ${first}, minute ${second} and hour ${third}, as in Quartz, write '${fields.join(' ')}'. ` +
        `For minute ${first} and hour ${second}, as in EventBridge, write '${fields.slice(0, 5).join(' ')}'. ` +
        'Give weekdays by name, because both of those count Sunday as 1',
    ]
  })
}

function problemOf(cron: string): string | null {
  // Accept a nickname such as `@daily`, or five or six fields. `croner` also accepts a date or a year, but such a
  // pattern stops occurring, so a release that is valid today would become invalid.
  if (!/^(@\w+|([^\s:]+\s+){4,5}[^\s:]+)$/.test(cron.trim())) return 'it must have five or six fields'
  try {
    // A pattern without a year recurs for ever if it occurs at all, so any fixed starting date will do.
    return nextTimeOf({ cron, timeZone: 'UTC' })(Date.UTC(2000, 0)) === null ? 'it never occurs' : null
  } catch (error) {
    return (error as Error).message
  }
}
