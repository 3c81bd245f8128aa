import type { Key } from '../../common/base/ids.js'
import { InFlightMap } from '../../common/base/in-flight-map.js'
import { contains } from '../../common/base/span.js'
import { requestKeys } from '../../common/protocol/operations.js'
import type { WriteOrder } from '../../common/protocol/write.js'
import type { Call, CallBody, WritePosition } from './call.js'

const NO_CALLS: readonly Call[] = []
const EMPTY_BODY: CallBody = { kind: 'write', origin: null, conditions: [], writes: [], returnCurrent: false }

/**
 * Makes one client's calls on a key take effect in the order in which they were made (decision 0022).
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
 * A batch across ranges is not pipelined, because each of its attempts has new sequence numbers. It begins when the
 * earlier writes have ended, and later writes wait for its end.
 */
export class CallOrder {
  readonly #newestWriteByKey = new InFlightMap<Key, WritePosition>()
  /** Writes that ended with an unknown outcome, and that later writes must still list. */
  readonly #abandoned = new Set<Call>()
  #sendCount = 0
  #lowest = 0

  /** The number of abandoned writes that a range may still execute. */
  get abandonedCount(): number {
    return this.#abandoned.size
  }

  /**
   * Forgets the abandoned writes below `lowest`, the lowest sequence number that the client still waits for. Every
   * request carries that number, and ranges reject writes below it, so these need not be listed any more.
   */
  discardBelow(lowest: number): void {
    if (lowest === this.#lowest) return
    this.#lowest = lowest
    for (const each of this.#abandoned) if (each.sequence < lowest) this.#remove(each)
  }

  /** Registers a new call. */
  enter(call: Call): void {
    const { body } = call
    if (body.kind === 'write' && body.transaction === undefined) {
      const positions: WritePosition[] = []
      for (const { key } of body.writes) this.#append(call, key, positions)
      for (const { key } of body.conditions) this.#append(call, key, positions)
      call.positions = positions
    } else if (this.#newestWriteByKey.size > 0) {
      for (const write of this.#writesFor(body)) awaitWrite(call, write)
    }
  }

  /**
   * Whether the call must wait for an earlier one. If so, `markSent` or `markEnded` returns it when it should be
   * retried.
   */
  mustWait(call: Call): boolean {
    if (call.blockerCount > 0) return true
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
    if (call.positions.length === 0 && call.coordinator === null) return NO_CALLS
    const readers = call.blockedReads === null ? NO_CALLS : this.#unblockReads(call, wasExecuted)
    if (wasExecuted || call.unanswered === 0) this.markSettled(call, wasExecuted)
    else this.#abandon(call)
    const blockedWrites = takeBlockedWrites(call)
    return readers.length === 0 ? blockedWrites : [...blockedWrites, ...readers]
  }

  /**
   * Puts the unanswered commit of a batch across ranges in the batch's place on the keys of its home range, so that
   * later writes there list it as abandoned. In the other ranges, they wait for its locks.
   */
  abandonCommit(batch: Call, commit: Call): void {
    if (batch.positions.length === 0 || commit.body.kind !== 'write') return
    const homeKeys = new Set(requestKeys(commit.body))
    commit.positions = batch.positions.filter(({ key }) => homeKeys.has(key))
    batch.positions = batch.positions.filter(({ key }) => !homeKeys.has(key))
    for (const position of commit.positions) position.call = commit
    this.#abandon(commit)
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

  /** Forgets a write once no attempt of it can be executed any more. */
  markSettled(call: Call, wasExecuted: boolean): void {
    if (wasExecuted && this.#abandoned.size > 0) {
      // By executing this write, the range has also ruled out the abandoned writes that it listed.
      for (const { earlier } of call.positions) {
        for (let position = earlier; position?.call.isDone === true; position = position.earlier)
          this.#remove(position.call)
      }
    }
    this.#remove(call)
  }

  #append(call: Call, key: Key, positions: WritePosition[]): void {
    const newest = this.#newestWriteByKey.get(key) ?? null
    if (newest?.call === call) return
    const position = { call, key, earlier: newest, later: null }
    if (newest !== null) newest.later = position
    this.#newestWriteByKey.set(key, position)
    positions.push(position)
  }

  /** The writes that a read must see. */
  #writesFor(body: CallBody): readonly Call[] {
    if (body.kind === 'write') return this.#writesTo(requestKeys(body))
    if ((body.kind !== 'get' && body.kind !== 'scan') || body.weak?.kind === 'stale') return []
    if (body.kind === 'get') return this.#writesTo(body.keys)
    // Later pages of a scan are read at the version of the first.
    if (body.at !== null && body.at !== undefined) return []
    return distinct(
      this.#newestWriteByKey
        .values()
        .filter(({ key }) => contains(body, key))
        .map(latestOpenWrite),
    )
  }

  #writesTo(keys: readonly Key[]): readonly Call[] {
    return distinct(keys.map((key) => latestOpenWrite(this.#newestWriteByKey.get(key) ?? null)))
  }

  #abandon(call: Call): void {
    // Only the sequence number and positions are still needed, so release the values.
    call.body = EMPTY_BODY
    this.#abandoned.add(call)
  }

  #remove(call: Call): void {
    this.#abandoned.delete(call)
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

/** Counts each write once per read: batches that share keys can lead to the same write in many ways. */
function awaitWrite(reader: Call, write: Call): void {
  write.blockedReads ??= new Set()
  if (write.blockedReads.has(reader)) return
  write.blockedReads.add(reader)
  reader.blockerCount++
}

/** The write at this position, or the latest one before it that has not ended. */
function latestOpenWrite(position: WritePosition | null): Call | null {
  let open = position
  while (open?.call.isDone === true) open = open.earlier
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
