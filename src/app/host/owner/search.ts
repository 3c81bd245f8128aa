import type { Call } from '../../entity/machine.js'
import type { Outcome } from '../../entity/outcome.js'
import { type Commit, type EntityKey, nameOf } from '../../entity/rows.js'
import { decode, encode } from '../../entity/values.js'
import { rowsNewestFirst } from '../log.js'
import { KEYED, type Respond } from '../messages.js'
import type { AppPorts } from '../ports.js'

/** The calls of one request, and what the log has said about them. */
export interface OpenCalls {
  readonly calls: readonly Call[]
  readonly respond: Respond
  /** Calls that are not in `found` are in no commit up to this one. */
  searched: number
  /** Encoded outcomes by id. */
  found: Map<string, Uint8Array> | null
}

/** Searches the commits up to `upTo` for the calls of several requests in one pass, and notes the result in them. */
export async function searchLog(
  { db, limits }: AppPorts,
  entity: EntityKey,
  upTo: number,
  requests: readonly OpenCalls[],
): Promise<void> {
  const calls = requests.flatMap((request) => request.calls)
  const sinceMin = earliest(calls)
  // Anybody can make up an old idempotency key. Other calls are searched for however far back they lie.
  const trustedSinceMin = earliest(calls.filter(({ id }) => !id.startsWith(KEYED)))
  const searchedMin = requests.reduce((min, { searched }) => Math.min(min, searched), upTo)
  const wanted = new Set(calls.map(({ id }) => id))
  const outcomes = new Map<string, Uint8Array>()
  let oldest = { n: upTo + 1, at: Number.POSITIVE_INFINITY }
  for await (const { kind, n, bytes } of rowsNewestFirst(db, entity, upTo)) {
    if (kind !== 'commit') continue
    const { at, call, outcome } = decode<Commit>(bytes)
    oldest = { n, at }
    if (call !== undefined && wanted.delete(call.id)) outcomes.set(call.id, encode(outcome))
    if (wanted.size === 0 || at < sinceMin || n <= searchedMin + 1) break
    if (at < trustedSinceMin && limits.exceeds('keySearchCommitsMax', upTo - n + 2)) break
  }
  for (const request of requests) {
    request.found ??= new Map()
    for (const { id, since } of request.calls) {
      const isCovered = oldest.at < since || oldest.n <= request.searched + 1
      const outcome = request.found.get(id) ?? outcomes.get(id) ?? (isCovered ? null : tooOld(entity))
      if (outcome !== null) request.found.set(id, outcome)
    }
    request.searched = upTo
  }
}

function earliest(calls: readonly Call[]): number {
  return calls.reduce((min, { since }) => Math.min(min, since), Number.POSITIVE_INFINITY)
}

export function tooOld(entity: EntityKey): Uint8Array {
  const problem = `the call is older than the history that ${nameOf(entity)} keeps or searches, and may have run`
  const message = `${problem}; look at the state before you make a new one`
  return encode({ failed: 'OUTCOME_UNKNOWN', message } satisfies Outcome)
}
