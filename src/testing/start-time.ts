import { invalidArgument } from '../common/base/arguments.js'
import { epochMsOf, type Instant } from '../common/base/instant.js'
import { EPOCH_MS } from './simulator/world/process.js'

/** Generated idempotency keys have times of 13 digits, and versions have room for times until 2109. */
const YEARS = { first: 2002, last: 2099 }

/** Validates the option `startAt` of `simulate` and `testEntity`, and returns it in milliseconds since the Unix epoch. */
export function startTimeOf(startAt: Instant | number = EPOCH_MS): number {
  const date = new Date(epochMsOf(startAt))
  const year = date.getUTCFullYear()
  if (year >= YEARS.first && year <= YEARS.last) return date.getTime()
  throw invalidArgument(
    'startAt',
    startAt,
    `a Date or milliseconds since the Unix epoch, from ${YEARS.first} to ${YEARS.last}`,
  )
}
