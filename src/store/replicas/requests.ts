import { assertNever } from '../../common/base/assert.js'
import { isJoint } from '../../common/base/descriptor.js'
import { splitPoint } from '../../common/base/group.js'
import type { RangeId, Version } from '../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Buggify } from '../../common/base/ports.js'
import { maxVersion, versionAt } from '../../common/base/version.js'
import { requestBytes, requestKeys } from '../../common/protocol/operations.js'
import type {
  ChangesRequest,
  ConfigureRequest,
  GetRequest,
  PlacementRequest,
  RangeRequest,
  RecoverRequest,
  Reply,
  ReplyError,
  ReplySink,
  Request,
  RoutesRequest,
  ScanRequest,
  SplitRequest,
  TransferRequest,
  WriteRequest,
} from '../../common/protocol/requests.js'
import type { WeakRead } from '../../common/protocol/weak-read.js'
import { writeKind } from '../../common/protocol/writes.js'
import type { StateStore } from '../storage/types.js'
import type { Watches } from './changes/watches.js'
import type { Routes } from './index/routes.js'
import { isCurrent } from './is-current.js'
import type { Outbox } from './outbox.js'
import type { Queue } from './queues.js'
import { ReadAnswers } from './reads/read-answers.js'
import type { PendingRead } from './reads/reads.js'
import type { VersionReads } from './reads/version-reads.js'
import type { Replica } from './replica.js'
import { errorReply, failed, failure, outcomeReply, overloaded, type Settled } from './replies.js'
import type { Pace } from './snapshots/pace.js'
import { stateless } from './state/lost-state.js'
import type { DiskRoom } from './maintenance/disk-room.js'
import { refusalOfPolicy } from './maintenance/range-versions.js'
import type { IdPool } from './writes/id-pool.js'
import type { Proposal } from './writes/proposals.js'
import type { Transfers } from './writes/transfers.js'

export interface RequestParts {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly routes: Routes
  readonly ids: IdPool
  readonly pace: Pick<Pace, 'called'>
  readonly state: StateStore
  readonly outbox: Outbox
  readonly buggify: Buggify
  monotonicMs(): number
  readonly room: Pick<DiskRoom, 'isFullHere' | 'isThereFor'>
  /** The version is further ahead of the cluster's clocks than a client may ask for, and no log here has reached it. */
  isAhead(version: Version): boolean
  /** The cluster's current time in milliseconds since the epoch; null if too few clocks are known. */
  clusterMs(): number | null
  /** The nodes' clocks have been known for a while. */
  isSureOfTime(): boolean
  readonly versionReads: Pick<VersionReads, 'arrive' | 'takeAll'>
  readonly watches: Pick<Watches, 'arrive' | 'takeAll'>
  readonly transfers: Pick<Transfers, 'begin' | 'takeAll'>
  /** Includes the replica in this turn or the next. */
  touch(replica: Replica): void
  recover(request: RecoverRequest): Reply
  status(id: number): Reply
  arrange(request: PlacementRequest | ConfigureRequest, sink: ReplySink): void
}

/** Checks client requests against the ranges that this node has, and queues them at the replica. */
export class Requests {
  readonly #parts: RequestParts
  readonly #served: ReadAnswers

  constructor(parts: RequestParts) {
    this.#parts = parts
    this.#served = new ReadAnswers(parts)
  }

  /** Reads that wait for the disk. */
  get coldReads(): number {
    return this.#served.waiting
  }

  get coldQueues(): readonly Queue[] {
    return this.#served.queues
  }

  take(request: Request, sink: ReplySink): void {
    switch (request.kind) {
      case 'status':
        return this.#parts.outbox.reply(sink, this.#parts.status(request.id))
      case 'recover':
        return this.#parts.outbox.reply(sink, this.#parts.recover(request))
      case 'routes':
        return this.#routes(request, sink)
      case 'get':
      case 'scan':
        return this.#read(request, sink)
      case 'changes':
        return this.#changes(request, sink)
      case 'write':
        return this.#write(request, sink)
      case 'split':
        return this.#split(request, sink)
      case 'transfer':
        return this.#transfer(request, sink)
      case 'placement':
      case 'configure':
        return this.#arrange(request, sink)
      default:
        return assertNever(request)
    }
  }

  #routes(request: RoutesRequest, sink: ReplySink): void {
    this.#parts.outbox.reply(sink, this.#parts.routes.reply(request))
  }

  /** The replica lost leadership. Waiting commands were never proposed, but those in flight may still be applied. */
  leadLost(replica: Replica): void {
    const { range, proposals } = replica
    if (proposals.isEmpty) return
    const routes = this.#parts.routes.of(replica)
    proposals.leadLost(
      failed(failure('NOT_LEADER', `range ${range} has another leader`, { routes })),
      failed(failure('OUTCOME_UNKNOWN', `range ${range} lost its leader while the write was on its way`, { routes })),
    )
  }

  /** Refuses everything that waits at the replica, including reads. */
  refuseAll(replica: Replica, error: ReplyError): void {
    const unknown = failure('OUTCOME_UNKNOWN', `${error.message}, before the outcome was known`)
    replica.proposals.leadLost(failed(error), failed(unknown))
    const { transfers, versionReads, watches } = this.#parts
    const others = [
      ...replica.reads.takeAll(),
      ...versionReads.takeAll(replica),
      ...transfers.takeAll(replica),
      ...watches.takeAll(replica),
    ]
    for (const { request, sink } of others) this.refuse(request, sink, error)
  }

  refuse(request: { readonly id: number }, sink: ReplySink, error: ReplyError): void {
    this.#parts.outbox.reply(sink, errorReply(request.id, error))
  }

  /** The replica of the requested range, leading or not; null after a refusal. */
  #present(request: RangeRequest, sink: ReplySink): Replica | null {
    const replica = this.#parts.replicas.get(request.range)
    if (replica !== undefined && isCurrent(replica, request)) {
      if (replica.hasState) return replica
      this.refuse(request, sink, stateless(replica, this.#parts.routes))
      return null
    }
    const message = `range ${request.range} at generation ${request.generation} is not here for these keys`
    const routes = this.#parts.routes.forKeys(requestKeys(request))
    this.refuse(request, sink, failure('RANGE_MOVED', message, { routes }))
    return null
  }

  /** The replica that may execute the request; null after a refusal. All of this is checked again at execution. */
  #admit(request: RangeRequest, sink: ReplySink): Replica | null {
    const replica = this.#present(request, sink)
    if (replica === null) return null
    if (!replica.leads) {
      this.refuse(request, sink, this.#parts.routes.notLeader(replica))
      return null
    }
    return this.#isTooFar(request, request.seen, sink) ? null : replica
  }

  /**
   * Refuses a version that is too far in the future. A node that has just started can't decide that: it may know only
   * the clocks that are wrong.
   */
  #isTooFar(request: RangeRequest, version: Version, sink: ReplySink): boolean {
    if (!this.#parts.isAhead(version)) return false
    if (!this.#parts.isSureOfTime()) {
      this.refuse(
        request,
        sink,
        failure('UNAVAILABLE', 'this node does not know enough clocks yet to check the version of the request'),
      )
      return true
    }
    this.#parts.limits.met('versionAheadMsMax')
    const message = `version ${version} lies more than ${this.#parts.limits.versionAheadMsMax} ms ahead of this cluster's clocks`
    this.refuse(request, sink, failure('VERSION_TOO_FAR', message))
    return true
  }

  #read(request: GetRequest | ScanRequest, sink: ReplySink): void {
    this.#parts.pace.called(1)
    const { weak } = request
    const isForAnyReplica = weak !== undefined && weak.kind !== 'leaderLease'
    const replica = isForAnyReplica ? this.#present(request, sink) : this.#admit(request, sink)
    if (replica === null) return
    const expiresAt = this.#parts.monotonicMs() + request.deadlineMs
    const read = { request, sink, bytes: requestBytes(request), expiresAt }
    if (isForAnyReplica) return this.#readByVersion(replica, read, weak)
    replica.load.add(request, read.bytes)
    const isFull = this.#parts.buggify('reads full')
    if (!isFull && replica.reads.arrive(read)) return this.#parts.touch(replica)
    this.#overloaded(request, sink, `too many reads are waiting for range ${replica.range}`)
  }

  /**
   * Needs no leader and no read round, only that the replica has applied the version. Later pages of a scan need the
   * version of the first.
   */
  #readByVersion(replica: Replica, read: PendingRead, weak: Exclude<WeakRead, { kind: 'leaderLease' }>): void {
    const { request, sink } = read
    let needs = request.kind === 'scan' && request.at !== null ? request.at : NO_VERSION
    if (weak.kind === 'follower') needs = maxVersion(needs, request.seen)
    // Such a version would never be reached. Accepted, it would also block the reads that wait with it, as the highest
    // version is requested.
    if (this.#isTooFar(request, needs, sink)) return
    if (weak.kind === 'stale') {
      const nowMs = this.#parts.clusterMs()
      if (nowMs === null) {
        const message = 'this node does not know the clocks of a majority yet, so it can not tell how old its data is'
        return this.refuse(request, sink, failure('UNAVAILABLE', message))
      }
      needs = maxVersion(needs, versionAt(Math.max(0, Math.floor(nowMs) - weak.maxStaleMs)))
    }
    if (this.#parts.versionReads.arrive(replica, read, needs)) return this.#parts.touch(replica)
    this.#overloaded(request, sink, `too many reads are waiting for range ${replica.range}`)
  }

  /** Only the leader judges the version: another replica may merely lag behind it. */
  #changes(request: ChangesRequest, sink: ReplySink): void {
    const replica = this.#present(request, sink)
    if (replica === null || (replica.leads && this.#isTooFar(request, request.after, sink))) return
    this.#parts.watches.arrive(replica, request, sink)
  }

  #overloaded(request: RangeRequest, sink: ReplySink, message: string): void {
    this.refuse(request, sink, overloaded(message))
  }

  #write(request: WriteRequest, sink: ReplySink): void {
    const replica = this.#admitWrite(request, sink)
    if (replica === null) return
    if (this.#isRefusedForSpace(replica, request, sink)) return
    const refusal = replica.range === META_RANGE && request.writes.length > 0 ? refusalOfPolicy(replica) : null
    if (refusal !== null) return this.refuse(request, sink, refusal)
    const { origin, order, generation, conditions, writes, returnCurrent } = request
    const bytes = requestBytes(request)
    replica.load.add(request, bytes)
    this.#offer(replica, request, sink, {
      make: (version) => ({ kind: 'write', version, origin, order, generation, conditions, writes, returnCurrent }),
      bytes,
      expiresAt: this.#parts.monotonicMs() + request.deadlineMs,
      endsEntry: false,
    })
  }

  /**
   * Refuses writes if the disk is full, but not deletes, as they free space. If other nodes have room, one of them is
   * about to lead, and the client retries by itself.
   */
  #isRefusedForSpace(replica: Replica, request: WriteRequest, sink: ReplySink): boolean {
    const { room } = this.#parts
    const isThere = room.isThereFor(replica)
    if ((isThere && !room.isFullHere) || request.writes.every((write) => writeKind(write).freesSpace)) return false
    const error = isThere
      ? failure(
          'UNAVAILABLE',
          `the disk of the node that leads range ${replica.range} is full: another node will lead it`,
        )
      : failure('DISK_FULL', `the disks of too many nodes with range ${replica.range} are full`)
    this.refuse(request, sink, error)
    return true
  }

  #split(request: SplitRequest, sink: ReplySink): void {
    const replica = this.#admitWrite(request, sink)
    if (replica === null) return
    // The core uses a membership change as soon as it is in the log, and a split after it would be refused when
    // applied.
    if (isJoint(replica.descriptor) || replica.raft.configuration.outgoing.length > 0) {
      const message = `the voters of range ${replica.range} are changing: it is split once they have`
      return this.refuse(request, sink, failure('UNAVAILABLE', message))
    }
    const { origin, generation } = request
    const at = splitPoint(request.at, replica.descriptor.span)
    if (at === null) {
      const message = `range ${replica.range} has room for one group of keys only, and a group is never split`
      return this.refuse(request, sink, failure('INVALID_ARGUMENT', message))
    }
    const expiresAt = this.#parts.monotonicMs() + request.deadlineMs
    const taken = this.#parts.ids.take({
      expiresAt,
      use: (child) =>
        this.#offer(replica, request, sink, {
          make: (version) => ({ kind: 'split', version, origin, generation, at, child }),
          bytes: requestBytes(request),
          expiresAt,
          endsEntry: true,
        }),
      refuse: (error) => this.refuse(request, sink, error),
    })
    if (!taken) this.#overloaded(request, sink, 'as many splits wait for a range id as may')
  }

  #arrange(request: PlacementRequest | ConfigureRequest, sink: ReplySink): void {
    if (this.#admit(request, sink) !== null) this.#parts.arrange(request, sink)
  }

  #transfer(request: TransferRequest, sink: ReplySink): void {
    const replica = this.#admit(request, sink)
    if (replica !== null) this.#parts.transfers.begin(replica, request, sink)
  }

  /** Checks the session table first: a repeated request gets its first answer, even if the key has moved to another range. */
  #admitWrite(request: WriteRequest | SplitRequest, sink: ReplySink): Replica | null {
    const holder = this.#parts.replicas.get(request.range)
    const isAsked = request.origin !== null && holder?.hasState === true
    const known = isAsked ? holder.machine.sessions.known(request.origin) : null
    if (known !== null) {
      this.#settle(request, sink, known)
      return null
    }
    const replica = this.#admit(request, sink)
    if (replica === null || request.origin === null) return replica
    return this.#isTooFar(request, request.origin.firstSent, sink) ? null : replica
  }

  #offer(
    replica: Replica,
    request: WriteRequest | SplitRequest,
    sink: ReplySink,
    what: Pick<Proposal, 'make' | 'bytes' | 'expiresAt' | 'endsEntry'>,
  ): void {
    if (!replica.leads) {
      this.#settle(
        request,
        sink,
        failed(failure('NOT_LEADER', 'the leader has changed', { routes: this.#parts.routes.of(replica) })),
      )
      return
    }
    const overlayFull = this.#parts.limits.exceeds('overlayBytesMax', this.#parts.state.writeBufferBytes)
    const taken =
      !overlayFull &&
      !this.#parts.buggify('proposals full') &&
      replica.proposals.offer({
        make: what.make,
        bytes: what.bytes,
        endsEntry: what.endsEntry,
        seen: request.seen,
        expiresAt: what.expiresAt,
        settle: (settled) => this.#settle(request, sink, settled),
      })
    if (taken) return this.#parts.touch(replica)
    const message = overlayFull
      ? 'the state store is too slow for the writes'
      : `too many proposals are waiting for range ${replica.range}`
    this.#overloaded(request, sink, message)
  }

  #settle(request: WriteRequest | SplitRequest, sink: ReplySink, settled: Settled): void {
    this.#parts.outbox.reply(
      sink,
      outcomeReply(request.id, settled, () => this.#parts.routes.forKeys(requestKeys(request))),
    )
  }

  /** Answers a read whose index is applied. */
  serve(replica: Replica, read: PendingRead): void {
    this.#served.serve(replica, read)
  }

  refuseReads(reads: readonly PendingRead[], replica: Replica): void {
    if (reads.length === 0) return
    const error = failure('NOT_LEADER', `range ${replica.range} lost its leader`, {
      routes: this.#parts.routes.of(replica),
    })
    for (const { request, sink } of reads) this.refuse(request, sink, error)
  }
}
