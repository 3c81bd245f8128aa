import { nominalBackoffMs } from '../../../../common/base/backoff.js'
import type { Span } from '../../../../common/base/descriptor.js'
import { type Key, NO_VERSION, type NodeId, type RangeId, type Version } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { type Random, randomBelow } from '../../../../common/base/ports.js'
import { contains, difference, keySpan, mergeSpans } from '../../../../common/base/span.js'
import type { Route } from '../../../../common/protocol/routes.js'
import type { TransactionStatus } from '../../../../common/protocol/status.js'
import type { TransactionId } from '../../../../common/protocol/transactions.js'
import { bytesOfTransaction, type Lock, transactionName } from '../../../kv/transactions/table.js'
import type { CommitRecord, TransactionPointer } from '../../../kv/types.js'
import { failed, overloaded, type ProposalResult } from '../../base/replies.js'
import type { ResolveMessage, ResolverMessage } from '../../base/resolver-messages.js'
import type { Routes } from '../../node/index/routes.js'
import { INTERNAL_PROPOSAL, type Proposal } from '../../replica/proposals.js'
import type { Replica } from '../../replica/replica.js'

/** A lock is pushed at this age. The time doubles with each attempt of its transaction, so that a slow one can finish. */
const PUSH_AFTER = { initialMs: 1_000, maxMs: 8_000 }
const RETRY_MS = 300
/** How long a resolved commit record waits for another command to share an entry with. */
const FORGET_AFTER_MS = 1_000
/** Ends the loops that stale routes can form. */
const HOPS_MAX = 4

interface ResolverDeps {
  readonly self: NodeId
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly routes: Pick<Routes, 'forKeys'>
  readonly random: Random
  send(to: NodeId, message: ResolverMessage): void
  /** Whether this node and the other receive each other's heartbeats. */
  isInContact(node: NodeId): boolean
  monotonicMs(): number
  markActive(replica: Replica): void
}

/** A transaction, and the spans in which it may hold locks. */
interface Participation {
  readonly id: TransactionId
  readonly anchor: Key
  readonly participants: readonly Span[]
}

interface LockTimes {
  readonly seenMs: number
  pushedMs: number | null
}

interface CommitProgress {
  /** Counted in keys and not in ranges, because a participant may have split since it prepared. */
  unresolved: readonly Span[]
  dueMs: number
}

/**
 * Finishes the open transactions of the ranges that this node leads (decision 0067). It resolves the participants of
 * each commit record, and then forgets the record. It pushes locks that have grown old, whether or not anyone waits.
 *
 * Every step is idempotent and is repeated until the range's state shows its effect. A new leader therefore needs
 * nothing from the old one, and recovery runs the same code as every commit.
 */
export class Resolver {
  readonly #deps: ResolverDeps
  /** The leaders with open transactions, and those transactions as of the last look. */
  readonly #leaders = new Map<Replica, readonly TransactionPointer[]>()
  readonly #locks = new WeakMap<Lock, LockTimes>()
  readonly #commits = new WeakMap<CommitRecord, CommitProgress>()
  /** The versions of the commit records that are resolved everywhere. */
  readonly #forgettable = new Map<Replica, Set<Version>>()
  /** The messages whose commands are being replicated. Their repetitions are ignored. */
  readonly #inFlight = new Set<string>()
  #dueTick = 0

  constructor(deps: ResolverDeps) {
    this.#deps = deps
  }

  afterApply(replica: Replica): void {
    const { open } = replica.machine.bookkeeping
    if (open.length === 0 || !replica.isLeader || this.#leaders.get(replica) === open) return
    this.#leaders.set(replica, open)
    this.#advance(replica)
  }

  /** Adds a `forget` to the entry that is about to be proposed. */
  beforePropose(replica: Replica): void {
    if (this.#forgettable.size > 0 && (replica.proposals.waiting > 0 || this.#isShortOfRoom(replica)))
      this.#forget(replica)
  }

  /** Whether a `forget` must not wait for other commands. It would follow them, too late to make room for commits. */
  #isShortOfRoom({ machine }: Replica): boolean {
    return machine.transactions.commits.size > this.#deps.limits.openTransactionsMax / 4
  }

  isDue(tick: number): boolean {
    return this.#leaders.size > 0 && tick >= this.#dueTick
  }

  tick(tick: number): void {
    this.#dueTick = tick + this.#deps.limits.heartbeatTicks
    for (const replica of this.#leaders.keys()) {
      if (replica.isLeader && replica.machine.bookkeeping.open.length > 0) this.#advance(replica)
      else {
        this.#leaders.delete(replica)
        this.#forgettable.delete(replica)
      }
    }
  }

  /** For how long this node has known the lock. */
  ageMs(lock: Lock): number {
    const { seenMs } = this.#timesOf(lock)
    return this.#deps.monotonicMs() - seenMs
  }

  get status(): Pick<TransactionStatus, 'open' | 'oldestLock'> {
    let open = 0
    let oldestLock: TransactionStatus['oldestLock'] = null
    for (const { range, machine } of this.#leaders.keys()) {
      open += machine.bookkeeping.open.length
      const [lock] = machine.transactions.locks.values()
      if (lock === undefined || (oldestLock !== null && this.ageMs(lock) <= oldestLock.ageMs)) continue
      oldestLock = { range, home: this.homeOf(lock), ageMs: Math.round(this.ageMs(lock)) }
    }
    return { open, oldestLock }
  }

  homeOf({ anchor }: Lock): RangeId | null {
    return this.#deps.routes.forKeys([anchor])[0]?.descriptor.range ?? null
  }

  /** Pushes the lock's transaction without waiting for it to grow old. */
  wound(lock: Lock): void {
    if (this.#timesOf(lock).pushedMs === null) this.#sendPush(lock)
  }

  /** Decides a transaction in its home range, which `replica` must lead, and then resolves the participants. */
  push(replica: Replica, transaction: Participation, done: (result: ProposalResult) => void): void {
    const { id } = transaction
    const { generation } = replica.descriptor
    this.#propose(replica, {
      make: (version) => ({ kind: 'push', version, generation, id }),
      seen: id.firstSent,
      settle: (result) => {
        if (result.kind === 'pushed') this.resolve(transaction, result.commit)
        done(result)
      },
    })
  }

  /** Tells the participants what the home range has decided. */
  resolve({ id, anchor, participants }: Participation, commit: Version | null): void {
    for (const span of this.#joinByRange(participants))
      this.deliver({ type: 'resolve', id, anchor, span, commit, hops: 0 })
  }

  /** A resolve unlocks its whole range, so one message is enough however many spans a client has listed there. */
  #joinByRange(spans: readonly Span[]): readonly Span[] {
    if (spans.length <= 1) return spans
    const joined: Span[] = []
    let range: Span | undefined
    for (const span of mergeSpans(spans)) {
      if (range !== undefined && contains(range, span.start)) joined.push({ start: joined.pop()!.start, end: span.end })
      else {
        joined.push(span)
        range = this.#deps.routes.forKeys([span.start])[0]?.descriptor.span
      }
    }
    return joined
  }

  /** Handles a message if this node leads the range of its key, and otherwise passes it on. */
  deliver(message: ResolverMessage): void {
    const { routes, replicas } = this.#deps
    const key = message.type === 'resolve' ? message.span.start : message.anchor
    const [route] = routes.forKeys([key])
    if (route === undefined || message.hops > HOPS_MAX) return
    const replica = replicas.get(route.descriptor.range)
    if (replica?.isLeader && contains(replica.descriptor.span, key)) return this.#handle(replica, message)
    const to = this.#nextHop(route)
    if (to !== undefined) this.#deps.send(to, { ...message, hops: message.hops + 1 })
  }

  /** Avoids nodes that are down, and reaches a leader behind a broken link through one of its followers. */
  #nextHop({ leader, descriptor }: Route): NodeId | undefined {
    const { self, random, isInContact } = this.#deps
    if (leader !== null && isInContact(leader)) return leader
    const others = descriptor.replicas.map(({ node }) => node).filter((node) => node !== self)
    const candidates = others.some(isInContact) ? others.filter(isInContact) : others
    return candidates[randomBelow(random, candidates.length)]
  }

  #handle(replica: Replica, message: ResolverMessage): void {
    const { transactions } = replica.machine
    const { id, anchor, span } = message
    if (!transactions.isComplete) return
    if (message.type === 'resolve') return this.#onResolve(replica, message)
    const record = transactions.commits.get(transactionName(id))
    const transaction = { id, anchor, participants: [span] }
    if (message.type === 'resolved') {
      if (record !== undefined) this.#onResolved(replica, record, span)
    } else if (record !== undefined) this.resolve(transaction, record.version)
    else
      this.#unlessInFlight(`push ${transactionName(id)} ${span.start}`, (end) => this.push(replica, transaction, end))
  }

  #onResolve(replica: Replica, message: ResolveMessage): void {
    const { id, anchor, commit, hops } = message
    for (const span of difference(message.span, [replica.descriptor.span]))
      this.deliver({ ...message, span, hops: hops + 1 })
    const name = transactionName(id)
    const lock = replica.machine.transactions.locks.get(name)
    // A commit always goes through the log, because a new or deposed leader may not have applied the prepare.
    if (commit === null && lock === undefined && replica.proposals.isEmpty) return
    this.#unlessInFlight(`resolve ${name} ${replica.range}`, (end) =>
      this.#propose(replica, {
        make: (version) => ({ kind: 'resolve', version, id, commit }),
        seen: commit ?? NO_VERSION,
        // The command is small, but applying it writes the prepared records.
        bytes: INTERNAL_PROPOSAL.bytes + Math.min(lock ? bytesOfTransaction(lock) : 0, this.#deps.limits.batchBytesMax),
        settle: ({ kind }) => {
          end()
          // The span is taken only now, because a split before the resolve has moved some of the locks away.
          const { span } = replica.descriptor
          if (kind === 'done' && commit !== null) this.deliver({ type: 'resolved', id, anchor, span, hops: 0 })
        },
      }),
    )
  }

  #onResolved(replica: Replica, record: CommitRecord, span: Span): void {
    const progress = this.#commits.get(record)
    if (progress === undefined || progress.unresolved.length === 0) return
    progress.unresolved = progress.unresolved.flatMap((each) => difference(each, [span]))
    if (progress.unresolved.length > 0) return
    progress.dueMs = this.#deps.monotonicMs() + FORGET_AFTER_MS
    this.#markForgettable(replica, record)
    if (this.#isShortOfRoom(replica)) this.#deps.markActive(replica)
  }

  /** Takes every step that is due in the range. */
  #advance(replica: Replica): void {
    const { commits, locks } = replica.machine.transactions
    const nowMs = this.#deps.monotonicMs()
    let mustForget = false
    for (const record of commits.values()) {
      const progress = this.#commits.get(record) ?? { unresolved: record.participants, dueMs: nowMs }
      if (nowMs < progress.dueMs) continue
      progress.dueMs = nowMs + RETRY_MS
      this.#commits.set(record, progress)
      if (progress.unresolved.length > 0) this.resolve({ ...record, participants: progress.unresolved }, record.version)
      else {
        this.#markForgettable(replica, record)
        mustForget = true
      }
    }
    if (mustForget) this.#forget(replica)
    for (const lock of locks.values()) {
      const { seenMs, pushedMs } = this.#timesOf(lock)
      const patienceMs = nominalBackoffMs(lock.priority.attempt - 1, PUSH_AFTER)
      if (nowMs >= (pushedMs === null ? seenMs + patienceMs : pushedMs + RETRY_MS)) this.#sendPush(lock)
    }
  }

  #sendPush(lock: Lock): void {
    const { id, anchor, writes, reads } = lock
    this.#timesOf(lock).pushedMs = this.#deps.monotonicMs()
    // Any locked key will do, because a resolve unlocks its whole range.
    this.deliver({ type: 'push', id, anchor, span: keySpan((writes[0] ?? reads[0]!).start), hops: 0 })
  }

  #timesOf(lock: Lock): LockTimes {
    return this.#locks.getOrInsertComputed(lock, () => ({ seenMs: this.#deps.monotonicMs(), pushedMs: null }))
  }

  #markForgettable(replica: Replica, { version }: CommitRecord): void {
    this.#forgettable.getOrInsertComputed(replica, () => new Set()).add(version)
  }

  #forget(replica: Replica): void {
    const versions = [...(this.#forgettable.get(replica) ?? [])]
    this.#forgettable.delete(replica)
    if (versions.length === 0 || !replica.isLeader) return
    this.#propose(replica, {
      make: (version) => ({ kind: 'forget', version, versions }),
      bytes: INTERNAL_PROPOSAL.bytes + 8 * versions.length,
      settle: () => {},
    })
  }

  #unlessInFlight(name: string, start: (end: () => void) => void): void {
    if (this.#inFlight.has(name)) return
    this.#inFlight.add(name)
    start(() => this.#inFlight.delete(name))
  }

  #propose(replica: Replica, proposal: Pick<Proposal, 'make' | 'settle'> & Partial<Proposal>): void {
    if (replica.proposals.offerUrgent({ ...INTERNAL_PROPOSAL, ...proposal })) this.#deps.markActive(replica)
    else proposal.settle(failed(overloaded(`too many proposals are waiting for range ${replica.range}`)))
  }
}
