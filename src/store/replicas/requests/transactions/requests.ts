import type { RangeId } from '../../../../common/base/ids.js'
import type { Metrics } from '../../../../common/base/ports.js'
import { contains } from '../../../../common/base/span.js'
import type { PushRequest, ReplyError, WriteRequest } from '../../../../common/protocol/requests.js'
import type { TransactionStatus } from '../../../../common/protocol/status.js'
import { anchorOf, isCommit } from '../../../../common/protocol/write.js'
import { failed, failure, type ProposalResult } from '../../base/replies.js'
import type { Replica } from '../../replica/replica.js'
import type { Resolver } from './resolver.js'

const ABORTED = failed(
  failure('CONFLICT', 'the transaction was aborted, because it blocked an older one or held its locks for too long'),
)

interface TransactionRequestsDeps {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly resolver: Resolver
  readonly metrics: Pick<Metrics, 'count'>
}

/** Connects the requests of clients' transactions to the resolver, and counts their conflicts. */
export class TransactionRequests {
  readonly #deps: TransactionRequestsDeps
  #conflicts = 0

  constructor(deps: TransactionRequestsDeps) {
    this.#deps = deps
  }

  get status(): TransactionStatus {
    return { ...this.#deps.resolver.status, conflicts: this.#conflicts }
  }

  push(
    replica: Replica,
    { transactionId: id, anchor, participants }: PushRequest,
    done: (result: ProposalResult) => void,
  ): void {
    this.#deps.resolver.push(replica, { id, anchor, participants }, done)
  }

  /** Returns the result to reply with. If a commit has failed for good, its participants are unlocked at once. */
  onResult(request: WriteRequest, result: ProposalResult): ProposalResult {
    const { origin, transaction } = request
    const { kind } = result
    if (transaction === undefined || (kind !== 'conditionFailed' && kind !== 'overtaken' && kind !== 'tooLate'))
      return result
    // A client can list any request as abandoned in any range, so only a mark in the current home proves an abort.
    if (kind === 'overtaken' && isCommit(request) && !this.#holdsAnchor(request)) return { kind: 'rangeMoved' }
    this.#conflicts++
    this.#deps.metrics.count('transaction_conflicts_total', 1, kind === 'overtaken' ? 'aborted' : 'validation')
    if (origin !== null) {
      const id = { session: origin.session, sequence: origin.sequence, firstSent: origin.firstSent }
      this.#deps.resolver.resolve({ id, anchor: anchorOf(request), participants: transaction.participants }, null)
    }
    return kind === 'overtaken' ? ABORTED : result
  }

  #holdsAnchor(commit: WriteRequest): boolean {
    const replica = this.#deps.replicas.get(commit.range)
    return replica !== undefined && contains(replica.descriptor.span, anchorOf(commit))
  }
}

/** The error of a range whose transaction table is incomplete. Any of its keys may lack a committed write. */
export function unknownLocksError({ range, machine }: Replica): ReplyError {
  if (machine.lostTransactions.length === 0) return failure('UNAVAILABLE', `range ${range} is still being recovered`)
  const problem = `range ${range} has lost open transactions to corruption, and has no other copy`
  return failure('DATA_LOSS', `${problem}: restore a backup, or run \`holdfast range discard-lost ${range}\``)
}
