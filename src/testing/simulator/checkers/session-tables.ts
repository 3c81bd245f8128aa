import type { LogIndex, NodeId, RangeId, SessionId, Version } from '../../../common/base/ids.js'
import type { SessionTable } from '../../../store/kv/sessions.js'
import type { AppliedEntry } from '../../../store/kv/state-machine.js'
import type { Violations } from './violations.js'

/** A request that was executed by a range, or by one that it was split from. */
interface ExecutedRequest {
  /** Index of the entry; 0 if an ancestor has executed it. */
  readonly index: LogIndex
  readonly session: SessionId
  readonly sequence: number
  readonly lowestPending: number
  readonly version: Version
}

/** The part of a replica that is checked. */
interface CheckedReplica {
  readonly range: RangeId
  readonly applied: LogIndex
  readonly stateEpoch: number
  readonly machine: { readonly sessions: Pick<SessionTable, 'dump' | 'threshold'> }
}

/**
 * Checks each replica's session table, which deduplicates retries by remembering the outcomes of executed requests. It
 * must hold exactly the requests that a client may still retry: those from the session's `lowestPending` sequence
 * number on, unless they have expired. This must hold whether the table was built by applying entries, by replay, from
 * a snapshot or by a split.
 */
export class SessionTableChecker {
  readonly #violations: Violations
  readonly #executed = new Map<RangeId, ExecutedRequest[]>()
  /** Session tables that were already checked since they were created. */
  readonly #checked = new Set<string>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  /** Records the requests of an entry that was applied for the first time. */
  onApplied({ range, index }: { range: RangeId; index: LogIndex }, { changeLog, split }: AppliedEntry): void {
    const executed = this.#executed.getOrInsert(range, [])
    for (const { origin, outcome } of changeLog?.outcomes ?? []) {
      const { session, sequence, lowestPending } = origin
      // Only requests that were executed have a version.
      if ('version' in outcome) executed.push({ index, session, sequence, lowestPending, version: outcome.version })
    }
    if (split === null) return
    const child = split.bookkeeping.descriptor.range
    const inherited = executed.map((each) => ({ ...each, index: 0 as LogIndex }))
    if (!this.#executed.has(child)) this.#executed.set(child, inherited)
  }

  /** The node's session tables were recreated. */
  onRestart(node: NodeId, only?: RangeId): void {
    const prefix = only === undefined ? `${node}/` : `${node}/${only}/`
    for (const table of [...this.#checked]) if (table.startsWith(prefix)) this.#checked.delete(table)
  }

  /** Checks the replica's session table, unless it has already been checked since it was created. */
  checkIfNew(node: NodeId, replica: CheckedReplica): void {
    const table = `${node}/${replica.range}/${replica.stateEpoch}`
    if (this.#checked.has(table)) return
    this.#checked.add(table)
    this.check(node, replica)
  }

  check(node: NodeId, { range, applied, machine }: CheckedReplica): void {
    const { sessions } = machine
    const expected = this.#expected(range, applied, sessions.threshold)
    const actual = new Map(
      sessions.dump().map(({ session, lowestPending, outcomes }) => [session, { lowestPending, outcomes }]),
    )
    for (const session of new Set([...expected.keys(), ...actual.keys()])) {
      const expectedText = describe(expected.get(session))
      const actualText = describe(actual.get(session))
      this.#violations.require(
        expectedText === actualText,
        () =>
          `node ${node} at entry ${applied} of range ${range} has ${actualText} for session ${session}; expected ${expectedText}`,
      )
    }
  }

  #expected(
    range: RangeId,
    upTo: LogIndex,
    expiryThreshold: Version,
  ): Map<SessionId, { lowestPending: number; outcomes: ExecutedRequest[] }> {
    const expected = new Map<SessionId, { lowestPending: number; outcomes: ExecutedRequest[] }>()
    for (const executed of this.#executed.get(range) ?? []) {
      if (executed.index > upTo || executed.version < expiryThreshold) continue
      const { session, lowestPending } = executed
      const known = expected.getOrInsert(session, { lowestPending: 0, outcomes: [] })
      known.lowestPending = Math.max(known.lowestPending, lowestPending)
      known.outcomes.push(executed)
    }
    for (const each of expected.values()) {
      each.outcomes = each.outcomes.filter(({ sequence }) => sequence >= each.lowestPending)
    }
    return expected
  }
}

function describe(table: { lowestPending: number; outcomes: readonly { sequence: number }[] } | undefined): string {
  if (table === undefined) return 'nothing'
  const sequences = table.outcomes.map(({ sequence }) => sequence).sort((a, b) => a - b)
  return `outcomes ${sequences.join(', ')} (lowestPending ${table.lowestPending})`
}
