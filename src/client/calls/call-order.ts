import type { Span } from '../../common/base/descriptor.js'
import type { Key, SessionId } from '../../common/base/ids.js'
import { InFlightMap } from '../../common/base/in-flight-map.js'
import { contains } from '../../common/base/span.js'
import { requestKeys } from '../../common/protocol/operations.js'
import { anchorOf, type WriteBody, type WriteOrder } from '../../common/protocol/write.js'
import type { Call, CallBody, WritePosition } from './call.js'
import type { Fence, WriteFences } from './write-fences.js'

const NO_CALLS: readonly Call[] = []
const EMPTY_BODY: CallBody = { kind: 'write', origin: null, conditions: [], writes: [], returnCurrent: false }

/**
 * Makes one client's calls on a key take effect in the order in which they were made (decision 0069).
 *
 * Suppose that a caller starts `put(k, 1)` and `put(k, 2)` without awaiting them. If the first is delayed or retried,
 * it could overwrite the second. Waiting for each reply would be slow, so writes are pipelined, and each request lists
 * the sequence numbers of the earlier writes that it depends on:
 *
 * - `after` lists writes that are still open (have not ended). Until they are executed, the range rejects the request
 *   with OUT_OF_ORDER.
 * - `abandoned` lists writes that ended with an unknown outcome, and may still be in flight. The range makes sure that
 *   they are not executed later.
 *
 * To build these lists, this class keeps a linked list of writes for each key.
 *
 * A read is sent once the earlier writes to its keys have ended. Nothing waits for a read, so it may see writes that
 * were called after it. The commit of a transaction is treated like a read.
 *
 * Reads and commits have no list of abandoned writes, so they also wait until those are fenced (see `WriteFences`). A
 * commit that is abandoned joins the lists of its keys at that moment.
 *
 * A batch across ranges is not pipelined, because each of its attempts has new sequence numbers. It begins when the
 * earlier writes have ended, and later writes wait for its end.
 *
 * A write that lists a cancelled write in `after` is still rejected. Suppose that put A goes to `x`, batch B to `x` and
 * `y`, and put C to `x`. C waits only for B, so if cancelling B released C, then C could overtake A.
 */
export class CallOrder {
  readonly #newestWriteByKey = new InFlightMap<Key, WritePosition>()
  readonly #session: SessionId
  readonly #fences: WriteFences
  #sendCount = 0
  #serial = 0

  constructor(session: SessionId, fences: WriteFences) {
    this.#session = session
    this.#fences = fences
  }

  /** The `serial` of the latest call. */
  get serial(): number {
    return this.#serial
  }

  /** Registers a new call. A read or commit does not wait for open writes whose `serial` is above `orderedAfter`. */
  enter(call: Call, orderedAfter = this.#serial): void {
    this.enterUnordered(call)
    const { body } = call
    if (body.kind === 'write' && body.transaction === undefined) {
      call.positions = this.#appendAll(call, body)
      call.listsEarlierWrites = true
      return
    }
    call.mustAwaitFences = true
    if (this.#newestWriteByKey.size === 0) return
    const keys = keysToAwait(body, (span) => this.#writtenKeysIn(span))
    const writes = keys.map((key) => latestOpenWrite(this.#newestWriteByKey.get(key) ?? null, orderedAfter))
    for (const write of distinct(writes)) awaitWrite(call, write)
  }

  /** Registers a call that waits for no other. If it is a write and is abandoned, it is fenced like any other. */
  enterUnordered(call: Call): void {
    this.#serial++
    call.serial = this.#serial
  }

  /**
   * Whether the call must wait for an earlier one. If so, `markSent` or `markEnded` returns it when it should be
   * retried.
   */
  mustWait(call: Call): boolean {
    if (call.blockerCount > 0) return true
    if (call.mustAwaitFences) return this.#maybeAwaitFence(call)
    for (const position of call.positions) {
      const before = latestOpenWrite(position.earlier)
      if (before === null) continue
      // A write may go out only behind its predecessor. For a retry, the predecessor must have been sent again since
      // this write's last attempt. Otherwise the retry would probably arrive out of order.
      if (call.coordinator === null && isQueuedOrSent(before) && before.sendOrder > call.sendOrder) continue
      before.blockedWrites ??= []
      before.blockedWrites.push(call)
      return true
    }
    return false
  }

  /** The latest earlier write that has not ended. */
  predecessor(call: Call): Call | null {
    for (const position of call.positions) {
      const before = latestOpenWrite(position.earlier)
      if (before !== null) return before
    }
    return null
  }

  /** Marks the call as sent, or sent again. Returns the calls that may be sent after it. */
  markSent(call: Call): readonly Call[] {
    call.sendOrder = ++this.#sendCount
    return takeBlockedWrites(call)
  }

  /**
   * Builds the list of earlier writes for a write's request. `lowest` is the lowest open sequence in the same request;
   * writes below it can no longer be executed and need no listing.
   */
  orderOf(call: Call, lowest: number, sequenceOf: (write: Call) => number): WriteOrder | undefined {
    const positions = positionsOf(call)
    if (positions.every(({ earlier }) => earlier === null)) return undefined
    const after = new Set<number>()
    const abandonedSequences = new Set<number>()
    for (const position of positions) {
      let before = position.earlier
      for (; before?.call.isDone === true; before = before.earlier) {
        if (before.call.sequence >= lowest) abandonedSequences.add(before.call.sequence)
      }
      if (before !== null) after.add(sequenceOf(before.call))
    }
    return after.size + abandonedSequences.size === 0
      ? undefined
      : { after: [...after], abandoned: [...abandonedSequences] }
  }

  /**
   * Records the end of a call, and returns the calls that may now be sent. `wasExecuted` means that the range executed
   * the write, which also settles the earlier writes that it listed.
   */
  markEnded(call: Call, wasExecuted: boolean): readonly Call[] {
    call.awaitedFence?.waiters.delete(call)
    const isInDoubt = !wasExecuted && call.unanswered > 0 && changesData(call)
    if (!call.listsEarlierWrites && !isInDoubt) return NO_CALLS
    const readers = call.blockedReads === null ? NO_CALLS : this.#unblockReads(call, wasExecuted)
    let fenceWaiters = NO_CALLS
    if (isInDoubt) this.#abandon(call, call.body as WriteBody)
    else fenceWaiters = this.markSettled(call, wasExecuted)
    const blockedWrites = takeBlockedWrites(call)
    if (readers.length + fenceWaiters.length === 0) return blockedWrites
    return [...blockedWrites, ...readers, ...fenceWaiters]
  }

  /**
   * Releases the reads that waited for this write, and returns those that wait for nothing else. An executed write
   * proves that the writes before it are finished. Any other ending does not, so the reads then wait for those writes.
   */
  #unblockReads(call: Call, wasExecuted: boolean): readonly Call[] {
    const before = wasExecuted
      ? NO_CALLS
      : distinct(call.positions.map((position) => latestOpenWrite(position.earlier)))
    const readers = [...call.blockedReads!]
    call.blockedReads = null
    for (const reader of readers) {
      reader.blockerCount--
      for (const write of before) awaitWrite(reader, write)
    }
    return readers.filter(({ blockerCount }) => blockerCount === 0)
  }

  /** Forgets a write once no attempt of it can be executed any more, and returns the calls that may now be sent. */
  markSettled(call: Call, wasExecuted: boolean): readonly Call[] {
    if (this.#fences.size === 0) {
      this.#remove(call)
      return NO_CALLS
    }
    const settled = new Set([call])
    if (wasExecuted && call.listsEarlierWrites) {
      // By executing this write, the range has also ruled out the abandoned writes that it listed.
      for (const { earlier } of call.positions) {
        for (let position = earlier; position?.call.isDone === true; position = position.earlier)
          settled.add(position.call)
      }
    }
    for (const write of settled) this.#remove(write)
    return [...settled].flatMap((write) => this.#fences.remove(write))
  }

  /** Makes a read or commit wait for one abandoned write to its keys, if any is left. Returns whether it did. */
  #maybeAwaitFence(call: Call): boolean {
    const fence = this.#findFence(call)
    fence?.waiters.add(call)
    call.awaitedFence = fence
    call.mustAwaitFences = fence !== null
    return fence !== null
  }

  #findFence(call: Call): Fence | null {
    if (this.#fences.size === 0) return null
    const keys = keysToAwait(call.body, (span) => this.#fences.keysIn(span))
    return this.#fences.find(keys, call)
  }

  #appendAll(call: Call, { writes, conditions }: WriteBody): readonly WritePosition[] {
    const positions: WritePosition[] = []
    for (const { key } of writes) this.#append(call, key, positions)
    for (const { key } of conditions) this.#append(call, key, positions)
    return positions
  }

  #append(call: Call, key: Key, positions: WritePosition[]): void {
    const newest = this.#newestWriteByKey.get(key) ?? null
    if (newest?.call === call) return
    const position = { call, key, earlier: newest, later: null }
    if (newest !== null) newest.later = position
    this.#newestWriteByKey.set(key, position)
    positions.push(position)
  }

  #writtenKeysIn(span: Span): Key[] {
    const keys: Key[] = []
    for (const key of this.#newestWriteByKey.keys()) if (contains(span, key)) keys.push(key)
    return keys
  }

  /** Fences a write of unknown outcome. Until that is done, later writes list it as abandoned. */
  #abandon(call: Call, body: WriteBody): void {
    const { stepOf, sequence, firstSent } = call
    if (stepOf?.listsEarlierWrites) takeHomePositions(call, stepOf, body)
    else if (!call.listsEarlierWrites) call.positions = this.#appendAll(call, body)
    const { writes } = (stepOf?.body ?? body) as WriteBody
    const transactionId = { session: this.#session, sequence, firstSent }
    this.#fences.add({
      write: call,
      push: { kind: 'push', transactionId, anchor: anchorOf(body), participants: [] },
      range: call.route!.descriptor,
      keys: [...new Set(writes.map(({ key }) => key))],
    })
    // Only the sequence number and positions are still needed, so release the values.
    call.body = EMPTY_BODY
    call.stepOf = null
  }

  #remove(call: Call): void {
    const { positions } = call
    call.positions = []
    for (const { key, earlier, later } of positions) {
      if (earlier !== null) earlier.later = later
      if (later !== null) later.earlier = earlier
      else if (earlier !== null) this.#newestWriteByKey.set(key, earlier)
      else this.#newestWriteByKey.delete(key)
    }
  }
}

/**
 * A step of a two-phase commit has its batch's positions, but only on its own keys. Otherwise its range would record a
 * write as overtaken that another range can still execute.
 */
function positionsOf({ positions, stepOf, body }: Call): readonly WritePosition[] {
  if (stepOf === null || body.kind !== 'write') return positions
  const keys = new Set(requestKeys(body))
  return stepOf.positions.filter(({ key }) => keys.has(key))
}

/**
 * Puts the unanswered commit of a batch across ranges in the batch's place on the keys of its home range, so that later
 * writes there list it as abandoned. In the other ranges, they wait for its locks.
 */
function takeHomePositions(commit: Call, batch: Call, body: WriteBody): void {
  const homeKeys = new Set(requestKeys(body))
  commit.positions = batch.positions.filter(({ key }) => homeKeys.has(key))
  commit.listsEarlierWrites = true
  batch.positions = batch.positions.filter(({ key }) => !homeKeys.has(key))
  for (const position of commit.positions) position.call = commit
}

/** Whether this is a registered call that changes data when it is executed. A prepare alone changes nothing. */
function changesData({ serial, body }: Call): boolean {
  return serial > 0 && body.kind === 'write' && body.writes.length > 0 && !body.transaction?.prepare
}

/** The keys whose earlier writes a read or commit must see. `keysIn` lists the candidates in the span of a scan. */
function keysToAwait(body: CallBody, keysIn: (span: Span) => readonly Key[]): readonly Key[] {
  if (body.kind === 'write') return requestKeys(body)
  if ((body.kind !== 'get' && body.kind !== 'scan') || body.weak?.kind === 'stale') return []
  if (body.kind === 'get') return body.keys
  // Later pages of a scan are read at the version of the first.
  return body.at === null || body.at === undefined ? keysIn(body) : []
}

/** Counts each write once per read: batches that share keys can lead to the same write in many ways. */
function awaitWrite(reader: Call, write: Call): void {
  write.blockedReads ??= new Set()
  if (write.blockedReads.has(reader)) return
  write.blockedReads.add(reader)
  reader.blockerCount++
}

/** The write at this position, or the latest one before it that has not ended and is not after `serialMax`. */
function latestOpenWrite(position: WritePosition | null, serialMax = Number.POSITIVE_INFINITY): Call | null {
  let open = position
  while (open !== null && (open.call.isDone || open.call.serial > serialMax)) open = open.earlier
  return open?.call ?? null
}

function takeBlockedWrites(call: Call): readonly Call[] {
  const blockedWrites = call.blockedWrites ?? NO_CALLS
  call.blockedWrites = null
  return blockedWrites
}

function isQueuedOrSent({ state }: Call): boolean {
  return state === 'queued' || state === 'sent'
}

function distinct(calls: readonly (Call | null)[]): readonly Call[] {
  return [...new Set(calls)].filter((call) => call !== null)
}
