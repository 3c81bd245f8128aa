import type { Key } from '../../common/base/ids.js'
import type { WriteOrder } from '../../common/protocol/write.js'
import { contains } from '../../common/range/span.js'
import type { Body, Call } from './call.js'

/** A write's position in the list of this client's writes to one key, in the order in which they were called. */
export interface Place {
  readonly call: Call
  readonly key: Key
  earlier: Place | null
  later: Place | null
}

const NOBODY: readonly Call[] = []
const FORGOTTEN: Body = { kind: 'write', origin: null, conditions: [], writes: [], returnCurrent: false }

/**
 * Keeps the calls of this client for one key in the order in which they were made.
 *
 * Writes to a key are sent in that order, without waiting for replies, and retried in that order. Each lists the
 * earlier ones that may still be in flight, and the range executes it after them or refuses it (`RangeMachine`). So a
 * request can be lost, refused or delayed without another one overtaking it. A write that was given up is listed until
 * it is certain that it will never be executed.
 *
 * A read is sent once the earlier writes to its keys have ended. Nothing waits for a read: it may see writes that were
 * called after it.
 */
export class CallOrder {
  readonly #newest = new Map<Key, Place>()
  /** Writes that have ended, but must still be listed by later ones. */
  readonly #lingering = new Set<Call>()
  #departures = 0
  #lowest = 0

  /** Number of ended writes of which copies may still be executed. */
  get lingering(): number {
    return this.#lingering.size
  }

  /**
   * Drops ended writes below the lowest open sequence: every request carries that number, so ranges refuse older ones.
   */
  discardBelow(lowest: number): void {
    if (lowest === this.#lowest) return
    this.#lowest = lowest
    for (const each of this.#lingering) if (each.sequence < lowest) this.#remove(each)
  }

  /** Registers a new call. */
  enter(call: Call): void {
    const { body } = call
    if (body.kind === 'write') {
      const places: Place[] = []
      for (const { key } of body.writes) this.#append(call, key, places)
      for (const { key } of body.conditions) this.#append(call, key, places)
      call.places = places
    } else if (this.#newest.size > 0) {
      for (const write of this.#writesFor(body)) awaitWrite(call, write)
    }
  }

  /** Whether the call must wait for an earlier one. If so, `left` or `ended` returns it once that has changed. */
  holds(call: Call): boolean {
    if (call.awaited > 0) return true
    for (const place of call.places) {
      const before = openFrom(place.earlier)
      if (before === null || (isOut(before) && before.leftAt > call.leftAt)) continue
      before.followers ??= []
      before.followers.push(call)
      return true
    }
    return false
  }

  /** The latest earlier write that has not ended. */
  ahead(call: Call): Call | null {
    for (const place of call.places) {
      const before = openFrom(place.earlier)
      if (before !== null) return before
    }
    return null
  }

  /** Marks the call as sent, or sent again. Returns the calls that may be sent after it. */
  left(call: Call): readonly Call[] {
    call.leftAt = ++this.#departures
    return takeFollowers(call)
  }

  /**
   * The list of earlier writes in a write's request. `lowest`: the value in the same request; sequences below it can't
   * be executed any more.
   */
  orderOf(call: Call, lowest: number, sequenceOf: (write: Call) => number): WriteOrder | undefined {
    if (call.places.every(({ earlier }) => earlier === null)) return undefined
    const after = new Set<number>()
    const overtakes = new Set<number>()
    for (const place of call.places) {
      let before = place.earlier
      for (; before?.call.isDone === true; before = before.earlier) {
        if (before.call.sequence >= lowest) overtakes.add(before.call.sequence)
      }
      if (before !== null) after.add(sequenceOf(before.call))
    }
    return after.size + overtakes.size === 0 ? undefined : { after: [...after], overtakes: [...overtakes] }
  }

  /**
   * `isKnown`: the write was executed, hence also the earlier ones that it listed. Returns the calls that may be sent
   * now.
   */
  ended(call: Call, isKnown: boolean): readonly Call[] {
    if (call.places.length === 0) return NOBODY
    const readers = call.readers === null ? NOBODY : this.#free(call, isKnown)
    if (isKnown || call.unanswered === 0) this.settled(call, isKnown)
    else this.#linger(call)
    const followers = takeFollowers(call)
    return readers.length === 0 ? followers : [...followers, ...readers]
  }

  /**
   * Returns the reads that waited for this write only. If its outcome is unknown, its reads now wait for the writes
   * before it.
   */
  #free(call: Call, isKnown: boolean): readonly Call[] {
    const before = isKnown ? NOBODY : distinct(call.places.map((place) => openFrom(place.earlier)))
    const readers = [...call.readers!]
    call.readers = null
    for (const reader of readers) {
      reader.awaited--
      for (const write of before) awaitWrite(reader, write)
    }
    return readers.filter(({ awaited }) => awaited === 0)
  }

  /** Called when no copy of the write can be executed any more. */
  settled(call: Call, isKnown: boolean): void {
    if (isKnown && this.#lingering.size > 0) {
      for (const { earlier } of call.places) {
        for (let place = earlier; place?.call.isDone === true; place = place.earlier) this.#remove(place.call)
      }
    }
    this.#remove(call)
  }

  #append(call: Call, key: Key, places: Place[]): void {
    const newest = this.#newest.get(key) ?? null
    if (newest?.call === call) return
    const place = { call, key, earlier: newest, later: null }
    if (newest !== null) newest.later = place
    this.#newest.set(key, place)
    places.push(place)
  }

  /** The writes that a read must see. */
  #writesFor(body: Body): readonly Call[] {
    if ((body.kind !== 'get' && body.kind !== 'scan') || body.weak?.kind === 'stale') return []
    if (body.kind === 'get') return distinct(body.keys.map((key) => openFrom(this.#newest.get(key) ?? null)))
    // Later pages of a scan are read at the version of the first.
    if (body.at !== null && body.at !== undefined) return []
    return distinct([...this.#newest.values()].filter(({ key }) => contains(body, key)).map(openFrom))
  }

  #linger(call: Call): void {
    call.body = FORGOTTEN
    this.#lingering.add(call)
  }

  #remove(call: Call): void {
    this.#lingering.delete(call)
    const { places } = call
    call.places = []
    for (const { key, earlier, later } of places) {
      if (earlier !== null) earlier.later = later
      if (later !== null) later.earlier = earlier
      else if (earlier !== null) this.#newest.set(key, earlier)
      else this.#newest.delete(key)
    }
  }
}

/** Counts each write once per read: batches that share keys can lead to the same write in many ways. */
function awaitWrite(reader: Call, write: Call): void {
  write.readers ??= new Set()
  if (write.readers.has(reader)) return
  write.readers.add(reader)
  reader.awaited++
}

/** The write at this position, or the latest one before it that has not ended. */
function openFrom(place: Place | null): Call | null {
  let open = place
  while (open?.call.isDone === true) open = open.earlier
  return open?.call ?? null
}

function takeFollowers(call: Call): readonly Call[] {
  const followers = call.followers ?? NOBODY
  call.followers = null
  return followers
}

function isOut({ state }: Call): boolean {
  return state === 'queued' || state === 'sent'
}

function distinct(calls: readonly (Call | null)[]): readonly Call[] {
  return [...new Set(calls)].filter((call) => call !== null)
}
