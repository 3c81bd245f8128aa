import type { ReplySink } from '../../../../common/protocol/requests.js'
import type { KeyVersion } from '../../../kv/types.js'
import type { ProposalResult } from '../../base/replies.js'
import { INTERNAL_PROPOSAL } from '../../replica/proposals.js'
import type { Replica } from '../../replica/replica.js'
import type { PendingWrite } from '../admission/write-admission.js'

/** After these outcomes, repeating a delete would change nothing. */
const FINAL: readonly ProposalResult['kind'][] = ['written', 'conditionFailed', 'lost']
const LOCK_WAIT_TIMEOUT_MS = 2_000
const NO_CLIENT: ReplySink = { replies() {}, isAwaited: () => true }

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
      pending--
      if (pending === 0) done(remaining)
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

/** The write that stands for these records' deletes in the range's lock queue. It is never proposed itself. */
export function lockQueueEntry(replica: Replica, records: readonly KeyVersion[], monotonicMs: number): PendingWrite {
  const { range, generation } = replica.descriptor
  const header = { id: 0, range, generation, seen: INTERNAL_PROPOSAL.seen, timeoutMs: LOCK_WAIT_TIMEOUT_MS }
  const deletes = records.map(({ key }) => ({ kind: 'delete', key }) as const)
  return {
    replica,
    request: { kind: 'write', ...header, origin: null, conditions: [], writes: deletes, returnCurrent: false },
    sink: NO_CLIENT,
    bytes: records.reduce((sum, { key }) => sum + key.length, 0),
    expiresAt: monotonicMs + LOCK_WAIT_TIMEOUT_MS,
    isCharged: false,
  }
}
