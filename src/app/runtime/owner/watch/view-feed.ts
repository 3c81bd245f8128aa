/**
 * The successive values of one watched view.
 *
 * Each value has a *position*. For a view of the durable state, that is the entity's revision. For a view of the live
 * state, which a game loop changes in memory, it counts the published ticks. A value is first *recorded*, right after
 * the change. It is *published* to watchers only once that change is committed. Watchers then get it as a `FeedEntry`.
 */
import { bytesEqual } from '../../../../common/base/bytes.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import type { Outcome } from '../../../model/entity/calls/outcome.js'
import type { AppLimits } from '../../../model/entity/limits.js'
import { type EditWriter, NO_EDIT } from '../../../model/entity/patch/edit-writer.js'
import { encode, encodeChecked } from '../../../model/entity/values/values.js'
import type { ViewInvocation } from '../../../model/entity/views/view.js'
import { type FeedEntry, feedEntryBytes } from '../../base/messages.js'

/**
 * Each character of an edit adds at most this many bytes to the encoded value. For example, the three characters `0.1`
 * become a float of nine bytes, and `€€€` takes nine bytes in UTF-8.
 */
const GROWTH_PER_CHARACTER_MAX = 3
/**
 * Measuring a value means encoding it. The host's memory budget must see a value grow, so it is measured again once its
 * edits may have added more than `bytes + ratio * lastSize`.
 */
const UNMEASURED_MAX = { bytes: 64 * 1024, ratio: 16 }

/** Charges a feed's memory and CPU time to its creator. */
interface FeedAccounting {
  /** Called after `bytes` has changed. */
  onResized(growth: number): void
  meter(evaluate: () => Outcome): Outcome
}

const UNCOUNTED: FeedAccounting = { onResized: () => {}, meter: (evaluate) => evaluate() }

/**
 * A result that is recorded but not published. If too many results are waiting, a new one replaces the last. `since` is
 * the position of the earliest result that this one has replaced, or else it equals `position`.
 */
interface PendingResult {
  readonly since: number
  readonly position: number
  readonly outcome: Outcome
}

/**
 * The results of one durable or live view, for all watchers with the same arguments. A `perCaller` view has a feed for
 * each caller. It keeps the newest value as frozen objects, and the edits that have led to it. Each value is diffed
 * once, and is encoded only if a watcher needs all of it, or it may have become too large.
 */
export class ViewFeed {
  /**
   * Distinguishes this feed from all others, on any host. A watcher that got its value from another feed needs a whole
   * new value, because that feed may have run another version of the view.
   */
  readonly name: string
  readonly invocation: ViewInvocation
  /** The position of the last result that was recorded, or -1. */
  recordedPosition = -1
  readonly #limits: AppLimits
  readonly #accounting: FeedAccounting
  readonly #pending: PendingResult[] = []
  /** The newest published result. */
  #outcome: Outcome = {}
  #encoded: Uint8Array | null = null
  /** The size of the value when it was last encoded, and an upper bound on its growth since. */
  #size = { measured: 0, added: 0 }
  /**
   * The published changes after the value at `#basePosition`, oldest first. `#basePosition` is -1 until there is a
   * value.
   */
  readonly #entries: FeedEntry[] = []
  #basePosition = -1
  #entryBytes = 0

  constructor(name: string, invocation: ViewInvocation, limits: AppLimits, accounting = UNCOUNTED) {
    this.name = name
    // Copy the arguments, because they point into a whole network frame, which would otherwise stay in memory.
    this.invocation = { ...invocation, args: new Uint8Array(invocation.args) }
    this.#limits = limits
    this.#accounting = accounting
  }

  /** Whether the newest result is an error other than a rejection. */
  get hasFailed(): boolean {
    return this.#pending.length === 0 && 'failed' in this.#outcome
  }

  /** The newest published result. */
  get outcome(): Outcome {
    return this.#outcome
  }

  /** The position of the newest published change, or -1. */
  get position(): number {
    return this.#entries.at(-1)?.position ?? this.#basePosition
  }

  /** An estimate of the encoded size of the arguments and the value, which may share most of it with the state. */
  get bytes(): number {
    return this.invocation.args.length + this.#size.measured
  }

  /** The memory that is held only for watchers that lag. */
  get historyBytes(): number {
    return this.#entryBytes
  }

  /** Whether there is a value, and everything up to this position has been published. */
  hasPublished(position: number): boolean {
    return this.position !== -1 && (this.#pending.length === 0 || this.#pending[0]!.since > position)
  }

  /** Computes the result at a new position. `evaluate` returns a frozen value, which shares what it can with `previous`. */
  record(position: number, evaluate: (invocation: ViewInvocation, previous: unknown) => Outcome): void {
    const last = this.#pending.at(-1)?.outcome ?? this.#outcome
    const outcome = this.#accounting.meter(() => evaluate(this.invocation, 'reply' in last ? last.reply : undefined))
    this.recordedPosition = position
    if ('reply' in last && 'reply' in outcome && Object.is(last.reply, outcome.reply)) return
    const count = this.#pending.length
    const isFull = count > 1 && this.#exceedsLimits(count, count * this.#size.measured)
    const skipped = isFull ? this.#pending.pop() : undefined
    this.#pending.push({ since: skipped?.since ?? position, position, outcome })
  }

  /** Lets watchers see the results up to a position. Returns whether there were any. */
  maybePublish(upTo: number, writer: EditWriter): boolean {
    const count = this.#pending.findLastIndex(({ position }) => position <= upTo) + 1
    if (count === 0) return false
    for (const result of this.#pending.splice(0, count)) this.#advance(result, writer)
    while (this.#entries.length > 1 && this.#exceedsLimits(this.#entries.length - 1, this.#entryBytes))
      this.#dropOldestEntry()
    return true
  }

  /** Returns the changes for a watcher that has this feed's value at a position. Null if they are no longer kept. */
  entriesAfter(position: number): FeedEntry[] | null {
    if (position < this.#basePosition) return null
    return this.#entries.slice(this.#entries.findLastIndex((entry) => entry.position <= position) + 1)
  }

  /** Returns the newest published `Outcome`. A value that is too large turns into an error here. */
  encoded(): Uint8Array {
    const what = `the value of the view ${this.invocation.view}`
    try {
      this.#encoded ??= encodeChecked(what, this.#outcome, this.#limits, encode).slice()
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error
      this.#outcome = { failed: error.code, message: error.message }
      this.#encoded = encode(this.#outcome).slice()
    }
    const growth = this.#encoded.length - this.#size.measured
    this.#size = { measured: this.#encoded.length, added: 0 }
    if (growth !== 0) this.#accounting.onResized(growth)
    return this.#encoded
  }

  /** Keeps at most this many changes. */
  trim(entriesMax: number): void {
    while (this.#entries.length > entriesMax) this.#dropOldestEntry()
  }

  #advance({ position, outcome }: PendingResult, writer: EditWriter): void {
    const before = this.#outcome
    const encodedBefore = this.#encoded
    const edit = 'reply' in before && 'reply' in outcome ? writer.between(before.reply, outcome.reply) : null
    this.#outcome = outcome
    if (edit === NO_EDIT) return
    this.#encoded = null
    if (edit !== null && this.#admitEdit(edit)) return this.#addEntry({ position, edit })
    const encoded = this.encoded()
    if (this.#basePosition === -1) this.#basePosition = position
    else if (encodedBefore === null || !bytesEqual(encodedBefore, encoded))
      this.#addEntry({ position, outcome: encoded })
  }

  /** Returns whether both the edit and the value after it are within the size limit. */
  #admitEdit(edit: string): boolean {
    const { rowBytesMax } = this.#limits
    const bytes = GROWTH_PER_CHARACTER_MAX * edit.length
    this.#size.added += bytes
    const { measured, added } = this.#size
    const isOutdated = added > UNMEASURED_MAX.bytes + UNMEASURED_MAX.ratio * measured
    if (isOutdated || measured + added > rowBytesMax) this.encoded()
    return 'reply' in this.#outcome && bytes <= rowBytesMax
  }

  #addEntry(entry: FeedEntry): void {
    this.#entries.push(entry)
    this.#entryBytes += feedEntryBytes(entry)
  }

  #dropOldestEntry(): void {
    const entry = this.#entries.shift()!
    this.#basePosition = entry.position
    this.#entryBytes -= feedEntryBytes(entry)
  }

  #exceedsLimits(count: number, bytes: number): boolean {
    return this.#limits.exceeds('feedStepsMax', count) || this.#limits.exceeds('feedBytesMax', bytes)
  }
}
