import type { LogIndex, NodeId, ReplicaId } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Reply, ReplyError, ReplySink, TransferRequest } from '../../../common/protocol/requests.js'
import type { QueueUsage } from '../base/queue-usage.js'
import { errorReply, failure, overloaded } from '../base/replies.js'
import type { DiskSpace } from '../node/disk-space.js'
import type { Routes } from '../node/index/routes.js'
import type { Replica } from '../replica/replica.js'

/**
 * A voter that has missed this many heartbeats would probably not take over, and during the attempt the range accepts
 * no writes.
 */
const MISSED_HEARTBEATS_MAX = 3

interface PendingTransfer {
  readonly replica: Replica
  readonly request: TransferRequest
  readonly sink: ReplySink
  /** In milliseconds of the monotonic clock. */
  readonly expiresAt: number
}

/** A transfer for the allocator, which starts if the target reaches the index `commit` in time. */
interface DeferredTransfer {
  readonly to: NodeId
  readonly commit: LogIndex
  readonly untilMs: number
}

export interface LeaderTransfersDeps {
  readonly limits: Limits
  readonly routes: Routes
  readonly diskSpace: Pick<DiskSpace, 'isFull' | 'hasLostFiles'>
  readonly outbox: { reply(sink: ReplySink, reply: Reply): void }
  /** Tells the allocator to leave the range's leadership on node `to`. */
  pin(replica: Replica, to: NodeId): void
  monotonicMs(): number
  markActive(replica: Replica): void
}

/**
 * Starts leadership transfers (thesis 3.10) for clients and the allocator, and replies to a client once the result is
 * known. A range accepts no writes during a transfer, for up to an election timeout. So a transfer is refused if the
 * target is unresponsive, lagging or out of disk space.
 */
export class LeaderTransfers {
  readonly #deps: LeaderTransfersDeps
  #waiting: PendingTransfer[] = []
  readonly #deferred = new Map<Replica, DeferredTransfer>()

  constructor(deps: LeaderTransfersDeps) {
    this.#deps = deps
  }

  get isWaiting(): boolean {
    return this.#waiting.length + this.#deferred.size > 0
  }

  get queue(): QueueUsage {
    return { name: 'leadership transfers', length: this.#waiting.length, bound: this.#deps.limits.transfersWaitingMax }
  }

  /**
   * Handles a client's transfer request. `replica` must be the leader. Replies immediately if there is nothing to wait
   * for.
   */
  begin(replica: Replica, request: TransferRequest, sink: ReplySink): void {
    const { monotonicMs, outbox, markActive } = this.#deps
    if (replica.nodeOf(replica.id) === request.to) {
      this.#deps.pin(replica, request.to)
      return outbox.reply(sink, transferredReply(request))
    }
    const isFull = this.#deps.limits.exceeds('transfersWaitingMax', this.#waiting.length + 1)
    const rejection = isFull ? TOO_MANY_TRANSFERS : this.#tryTransfer(replica, request.to)
    if (rejection !== null) return outbox.reply(sink, errorReply(request.id, rejection))
    this.#deps.pin(replica, request.to)
    this.#waiting.push({ replica, request, sink, expiresAt: monotonicMs() + request.timeoutMs })
    markActive(replica)
  }

  /**
   * Handles the allocator's request, unless the target lags by more than half an election timeout. The allocator repeats
   * its requests, and each attempt to transfer to such a voter would block the range's writes in vain.
   */
  transferOnceCurrent(replica: Replica, to: NodeId): void {
    const { limits, monotonicMs } = this.#deps
    const untilMs = monotonicMs() + (limits.electionTicksMin * limits.tickMs) / 2
    const transfer = { to, commit: replica.raft.commit, untilMs }
    this.#deferred.set(replica, transfer)
    this.#advance(replica, transfer)
  }

  #advance(replica: Replica, { to, commit, untilMs }: DeferredTransfer): void {
    if (!replica.isLeader || this.#deps.monotonicMs() > untilMs) return void this.#deferred.delete(replica)
    const { progress } = replica.raft.status()
    if (!progress.some((each) => replica.nodeOf(each.replica) === to && each.match >= commit)) return
    this.#deferred.delete(replica)
    this.#tryTransfer(replica, to)
    this.#deps.markActive(replica)
  }

  /** Starts a transfer to node `to`. Returns null if it was started, and otherwise the reason why not. */
  #tryTransfer(replica: Replica, to: NodeId): ReplyError | null {
    const { range, raft } = replica
    const voters = raft.configuration.voters
    const target = voters.find((id) => replica.nodeOf(id) === to)
    if (target === undefined) {
      const nodes = voters.map((id) => replica.nodeOf(id)).join(', ')
      return failure(
        'FAILED_PRECONDITION',
        `node ${to} holds no voter of range ${range}; its voters are on nodes ${nodes}`,
      )
    }
    replica.syncTicks()
    if (!replica.isLeader) return this.#deps.routes.notLeader(replica)
    const { diskSpace } = this.#deps
    const diskProblem = diskSpace.hasLostFiles(to) ? 'it has lost data files' : 'its disk is full'
    const obstacle = diskSpace.isFull(to)
      ? diskProblem
      : whyCannotTransfer(replica, target, MISSED_HEARTBEATS_MAX * this.#deps.limits.heartbeatTicks)
    if (obstacle !== null) return failure('UNAVAILABLE', `node ${to} can't lead range ${range} now: ${obstacle}`)
    if (raft.transferLeadership(target)) return null
    return failure('UNAVAILABLE', `the leadership of range ${range} is being transferred to another node`)
  }

  tick(): void {
    for (const [replica, transfer] of this.#deferred) this.#advance(replica, transfer)
    if (this.#waiting.length === 0) return
    const { monotonicMs, outbox } = this.#deps
    const nowMs = monotonicMs()
    this.#waiting = this.#waiting.filter((waiting) => {
      const answer = this.#replyIfFinished(waiting, nowMs)
      if (answer !== null) outbox.reply(waiting.sink, answer)
      return answer === null
    })
  }

  /** The reply to a pending transfer, or null if its result is not known yet. */
  #replyIfFinished({ replica, request, expiresAt }: PendingTransfer, nowMs: number): Reply | null {
    const { leaderNode, isLeader, raft, range } = replica
    if (leaderNode === request.to) return transferredReply(request)
    if (!isLeader && leaderNode !== null) return errorReply(request.id, this.#deps.routes.notLeader(replica))
    if ((!isLeader || raft.isTransferring) && nowMs < expiresAt) return null
    const leaderStatus = isLeader ? `node ${leaderNode} still leads` : 'its leader is unknown'
    // The outcome is unknown because the target may already have been told to campaign, and that cannot be revoked.
    const message = `node ${request.to} has not become the leader of range ${range} in time: ${leaderStatus}, but it may still be elected`
    return errorReply(request.id, failure('OUTCOME_UNKNOWN', message))
  }

  /** Removes and returns the transfers that wait at the replica. */
  takeAll(replica: Replica): readonly PendingTransfer[] {
    this.#deferred.delete(replica)
    const taken = this.#waiting.filter((waiting) => waiting.replica === replica)
    this.#waiting = this.#waiting.filter((waiting) => waiting.replica !== replica)
    return taken
  }
}

const TOO_MANY_TRANSFERS = overloaded('too many transfers are waiting')

function transferredReply({ id }: TransferRequest): Reply {
  return { kind: 'transferred', id, version: NO_VERSION }
}

/** Why a voter can't take over leadership now; null if no reason is known. */
function whyCannotTransfer(replica: Replica, target: ReplicaId, silentTicksMax: number): string | null {
  const progress = replica.raft.status().progress.find((each) => each.replica === target)
  if (progress === undefined || progress.silentTicks > silentTicksMax) return 'it is not responding'
  if (progress.hasLostEntries) return 'its replica has lost data and is being replaced'
  return progress.state === 'replicate' ? null : 'it is still catching up'
}
