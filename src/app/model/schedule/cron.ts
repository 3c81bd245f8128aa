/** Computes the times of cron patterns. It never reads a clock, or uses the timers of `croner`. */
import { Cron } from 'croner'
import { invalidArgument } from '../../../common/base/arguments.js'
import type { Schedule } from './types.js'

type Timing = Pick<Schedule, 'cron' | 'timeZone'>

/** Returns a function that finds the first occurrence after a time, or null if there is none. */
export function nextTimeOf({ cron, timeZone }: Timing): (afterMs: number) => number | null {
  // A fixed offset avoids `Intl`, which is many times slower.
  const pattern = new Cron(cron, timeZone === 'UTC' ? { utcOffset: 0 } : { timezone: timeZone })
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
