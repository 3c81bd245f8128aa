import type { Version } from '../../common/base/ids.js'
import { type Random, randomBelow } from '../../common/base/ports.js'
import type { Priority } from '../../common/protocol/transactions.js'

/** From this attempt on, reads reserve their keys, so that a stream of writes cannot starve the transaction. */
const FIRST_RESERVING_ATTEMPT = 3

export function reservesReads({ attempt }: Pick<Priority, 'attempt'>): boolean {
  return attempt >= FIRST_RESERVING_ATTEMPT
}

/** Creates the priority of a transaction. Retries keep it, so that every transaction eventually is the oldest. */
export function newPriority(seen: Version, random: Random): Priority {
  return { since: seen, tiebreak: randomBelow(random, 2 ** 48), attempt: 1 }
}
