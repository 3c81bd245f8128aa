import type { KeyVersion } from '../../kv/types.js'
import type { Replica } from '../replica.js'
import type { ProposalResult } from '../replies.js'
import { INTERNAL_PROPOSAL } from '../writes/proposals.js'

/** After these outcomes, repeating a delete would change nothing. */
const FINAL: readonly ProposalResult['kind'][] = ['written', 'conditionFailed', 'lost']

/**
 * Proposes a delete for each overdue record. The caller must mark the replica active. `done` gets the records that may
 * still exist, for example because a transaction has locked them.
 *
 * Each delete is conditional on the record's version, because a renewal may already be in the log. They are separate
 * commands, so that one renewed key does not keep the others alive, but they share Raft entries.
 */
export function proposeExpiry(
  replica: Replica,
  records: readonly KeyVersion[],
  done: (remaining: readonly KeyVersion[]) => void = () => {},
): void {
  if (!replica.isLeader || records.length === 0) return done(records)
  const { generation } = replica.descriptor
  const remaining: KeyVersion[] = []
  let pending = records.length
  for (const record of records) {
    const { key } = record
    const conditions = [{ kind: 'version', key, version: record.version }] as const
    const writes = [{ kind: 'delete', key }] as const
    const finish = (isFinal: boolean): void => {
      if (!isFinal) remaining.push(record)
      if (--pending === 0) done(remaining)
    }
    const accepted = replica.proposals.offer({
      ...INTERNAL_PROPOSAL,
      bytes: INTERNAL_PROPOSAL.bytes + 2 * key.length,
      make: (version) => ({
        kind: 'write',
        version,
        origin: null,
        generation,
        conditions,
        writes,
        returnCurrent: false,
      }),
      settle: ({ kind }) => finish(FINAL.includes(kind)),
    })
    if (!accepted) finish(false)
  }
}
