import type { NodeId, ReplicaId } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Reply, ReplyError, ReplySink, TransferRequest } from '../../../common/protocol/requests.js'
import type { Routes } from '../index/routes.js'
import type { Queue } from '../queues.js'
import type { Replica } from '../replica.js'
import { errorReply, failure, overloaded } from '../replies.js'
import type { DiskRoom } from '../maintenance/disk-room.js'

/**
 * A voter that has missed this many heartbeats would probably not take over, and during the attempt the range accepts
 * no writes.
 */
const QUIET_BEATS_MAX = 3

interface Waiting {
  readonly replica: Replica
  readonly request: TransferRequest
  readonly sink: ReplySink
  /** In milliseconds of the monotonic clock. */
  readonly expiresAt: number
}

export interface TransferParts {
  readonly limits: Limits
  readonly routes: Routes
  readonly room: Pick<DiskRoom, 'isFull'>
  readonly outbox: { reply(sink: ReplySink, reply: Reply): void }
  /** Placement is to leave the lead on that node. */
  pin(replica: Replica, to: NodeId): void
  monotonicMs(): number
  touch(replica: Replica): void
}

/**
 * Leadership transfers requested by clients (thesis 3.10), and the callers that wait for the result. During a transfer
 * the range accepts no writes, for an election timeout at most. So a transfer is not started if the voter probably
 * can't take over.
 */
export class Transfers {
  readonly #parts: TransferParts
  #waiting: Waiting[] = []

  constructor(parts: TransferParts) {
    this.#parts = parts
  }

  get isWaiting(): boolean {
    return this.#waiting.length > 0
  }

  get queue(): Queue {
    return { name: 'transfers of leads', length: this.#waiting.length, bound: this.#parts.limits.transfersWaitingMax }
  }

  /** `replica` must lead. Answers at once if there is nothing to wait for. */
  begin(replica: Replica, request: TransferRequest, sink: ReplySink): void {
    const { monotonicMs, outbox, touch } = this.#parts
    this.#parts.pin(replica, request.to)
    if (replica.nodeOf(replica.id) === request.to) return outbox.reply(sink, done(request))
    const isFull = this.#parts.limits.exceeds('transfersWaitingMax', this.#waiting.length + 1)
    const refusal = isFull ? tooMany : this.hand(replica, request.to)
    if (refusal !== null) return outbox.reply(sink, errorReply(request.id, refusal))
    this.#waiting.push({ replica, request, sink, expiresAt: monotonicMs() + request.deadlineMs })
    touch(replica)
  }

  /** null: the transfer was started. */
  hand(replica: Replica, to: NodeId): ReplyError | null {
    const { range, raft } = replica
    const voters = raft.configuration.voters
    const target = voters.find((id) => replica.nodeOf(id) === to)
    if (target === undefined) {
      const nodes = voters.map((id) => replica.nodeOf(id)).join(', ')
      return failure('INVALID_ARGUMENT', `node ${to} holds no voter of range ${range}; those are on nodes ${nodes}`)
    }
    replica.takeTicks()
    if (!replica.leads) return this.#parts.routes.notLeader(replica)
    const lack = this.#parts.room.isFull(to)
      ? 'its disk is full'
      : lackOf(replica, target, QUIET_BEATS_MAX * this.#parts.limits.heartbeatTicks)
    if (lack !== null) return failure('UNAVAILABLE', `node ${to} can't lead range ${range} now: ${lack}`)
    if (raft.transferLead(target)) return null
    return failure('UNAVAILABLE', `the leadership of range ${range} is being transferred to another node`)
  }

  tick(): void {
    if (this.#waiting.length === 0) return
    const { monotonicMs, outbox } = this.#parts
    const nowMs = monotonicMs()
    this.#waiting = this.#waiting.filter((waiting) => {
      const answer = this.#answer(waiting, nowMs)
      if (answer !== null) outbox.reply(waiting.sink, answer)
      return answer === null
    })
  }

  /** null: the result is not known yet. */
  #answer({ replica, request, expiresAt }: Waiting, nowMs: number): Reply | null {
    const { leaderNode, leads, raft, range } = replica
    if (leaderNode === request.to) return done(request)
    if (!leads && leaderNode !== null) return errorReply(request.id, this.#parts.routes.notLeader(replica))
    if ((!leads || raft.isTransferring) && nowMs < expiresAt) return null
    const who = leads ? `node ${leaderNode} still leads` : 'its leader is unknown'
    // The request to campaign was sent: a voter that has received it campaigns without asking again.
    const message = `node ${request.to} has not become the leader of range ${range} in time: ${who}, but it may still be elected`
    return errorReply(request.id, failure('OUTCOME_UNKNOWN', message))
  }

  /** Removes and returns the transfers that wait at the replica. */
  takeAll(replica: Replica): readonly Waiting[] {
    const taken = this.#waiting.filter((waiting) => waiting.replica === replica)
    this.#waiting = this.#waiting.filter((waiting) => waiting.replica !== replica)
    return taken
  }
}

const tooMany = overloaded('too many transfers are waiting')

function done({ id }: TransferRequest): Reply {
  return { kind: 'transferred', id, version: NO_VERSION }
}

/** Why a voter can't take over leadership now; null if no reason is known. */
function lackOf(replica: Replica, target: ReplicaId, quietTicksMax: number): string | null {
  const progress = replica.raft.status().progress.find((each) => each.replica === target)
  if (progress === undefined || progress.quietTicks > quietTicksMax) return 'it does not answer'
  if (progress.forgotten) return 'its replica has lost data and is being replaced'
  return progress.state === 'replicate' ? null : 'it is still catching up'
}
