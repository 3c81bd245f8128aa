import type { Span } from '../../../common/base/descriptor.js'
import type { HoldfastError } from '../../../common/base/errors.js'
import type { Key, Version } from '../../../common/base/ids.js'
import { isHeldByOldLock } from '../../../common/protocol/changes.js'
import { isRetried } from '../../errors.js'
import type { PolledPage } from '../complete-page.js'
import { Noise, naturalCut } from './cuts.js'
import { GroupMembers, type PollPlan } from './members.js'
import type { IdleWatchesDeps, ParkedSegment } from './types.js'

/** After a page of only unwatched keys, the next poll waits this long, so that it collects more of them. */
const PAUSE_MS = 20
/** A lock that holds the poll back for this long is isolated. */
const HELD_MS_MAX = 100
/** A cursor expires with the retained history, so an idle watch gets a fresh one this often per retention period. */
export const CURSORS_PER_RETENTION = 60
/** A large group refreshes its watches less often, but still this often per retention period. */
const CURSORS_PER_RETENTION_MIN = 10
const REFRESHES_PER_SECOND = 100
/** Groups that were cut try to join again this often per retention period. */
const JOINS_PER_RETENTION = 10

/** Why a group is cut. */
export interface CutCause {
  /** The user may not read the keys between the parts, so they must not be joined again. */
  readonly isDenied?: boolean
  /** The version at which a lock holds back one of the parts. */
  readonly heldAt?: Version | undefined
}

export interface PollGroupDeps extends IdleWatchesDeps {
  /** Replaces the group by one for the segments that start below `at`, and one for the others. */
  cut(group: PollGroup, at: Key, cause: CutCause): void
  /** Hands the group's segments to its left neighbour, if they can share a poll. */
  maybeJoin(group: PollGroup): void
  onEmpty(group: PollGroup): void
}

/**
 * Watches for changes on behalf of parked segments, with one keys-only long poll of the smallest span around them. That
 * span also has keys that nobody watches. If they are forbidden, locked or busy, the group is cut.
 */
export class PollGroup {
  /** The group takes the segments that start in this span. */
  territory: Span
  readonly cause: CutCause
  readonly #deps: PollGroupDeps
  readonly #members = new GroupMembers()
  /** Set while a poll is running that may wait for changes. */
  #longPoll: AbortController | null = null
  #isRunning = false
  #rotation = 0
  /** No higher than the timeout of any segment. */
  #timeoutMs: number
  #answeredAtMs: number
  #sweptAtMs: number
  #joinAtMs: number
  #noise = new Noise()
  /** The version at which the last page ended, if that was below the replica's, and since when pages end there. */
  #behind: { readonly at: Version; readonly sinceMs: number } | null

  constructor(deps: PollGroupDeps, territory: Span, cause: CutCause) {
    this.#deps = deps
    this.territory = territory
    this.cause = cause
    const nowMs = deps.clock.monotonicMs()
    this.#timeoutMs = deps.limits.defaultTimeoutMs
    this.#answeredAtMs = nowMs
    this.#sweptAtMs = nowMs
    this.#joinAtMs = nowMs + deps.limits.historyRetentionMs / JOINS_PER_RETENTION
    this.#behind = cause.heldAt === undefined ? null : { at: cause.heldAt, sinceMs: nowMs - HELD_MS_MAX }
  }

  add(segment: ParkedSegment): void {
    segment.group = this
    this.#members.add(segment)
    this.#timeoutMs = Math.min(this.#timeoutMs, segment.timeoutMs)
    if (this.#members.hasWaiting) this.#longPoll?.abort()
    if (this.#isRunning) return
    this.#isRunning = true
    this.#rotation = segment.rotation
    void this.#run()
  }

  leave(segment: ParkedSegment): void {
    this.#members.remove(segment)
    segment.group = null
    if (this.#members.size === 0) this.#longPoll?.abort()
  }

  /** Removes and returns all segments, which ends the group. */
  takeAll(): ParkedSegment[] {
    const segments = this.#members.all
    for (const segment of segments) this.leave(segment)
    return segments
  }

  async #run(): Promise<void> {
    const { clock } = this.#deps
    for (;;) {
      // Segments that arrive in this tick share the next poll.
      await new Promise<void>((resolve) => clock.defer(resolve))
      if (this.#members.size === 0) return this.#deps.onEmpty(this)
      const shouldPause = await this.#pollOnce()
      if (shouldPause && this.#members.size > 0) await new Promise<void>((resolve) => clock.setTimer(PAUSE_MS, resolve))
    }
  }

  /**
   * A new segment may interrupt a long poll. The poll that takes it in does not wait and is never interrupted, so a
   * stream of new segments cannot starve the others. Returns whether to pause before the next poll.
   */
  async #pollOnce(): Promise<boolean> {
    const plan = this.#members.plan()
    const abort = plan.newcomers.length === 0 && this.#behind === null ? new AbortController() : null
    this.#longPoll = abort
    const result = await this.#request(plan, abort?.signal).catch((error: HoldfastError) => error)
    this.#longPoll = null
    if (!(result instanceof Error)) return this.#onPage(plan, result)
    if (!abort?.signal.aborted) this.#onError(result)
    return !abort?.signal.aborted
  }

  async #request({ start, end, after, history, olderHistories }: PollPlan, signal?: AbortSignal): Promise<PolledPage> {
    const { changesPage, limits } = this.#deps
    const call = { timeout: this.#timeoutMs, signal }
    const body = {
      kind: 'changes',
      start,
      end,
      after,
      keysOnly: true,
      rotation: this.#rotation,
      isShared: true,
    } as const
    const waitMs = signal === undefined ? 0 : limits.changesWaitMs
    const [page] = await Promise.all([
      changesPage({ ...body, history, bytesMax: limits.changesBytesMax, waitMs }, call),
      ...olderHistories.map((older) => changesPage({ ...body, history: older, bytesMax: 0, waitMs: 0 }, call)),
    ])
    return page
  }

  #onPage(plan: PollPlan, page: PolledPage): boolean {
    const nowMs = this.#deps.clock.monotonicMs()
    this.#answeredAtMs = nowMs
    this.#rotation = page.rotation
    if (page.end < plan.end) {
      this.#onSplit(page.end)
      return false
    }
    const { woken, unwatched } = this.#members.receive(plan, page)
    for (const segment of woken) {
      segment.group = null
      segment.unpark('poll')
    }
    for (const key of unwatched) this.#noise.add(key)
    const isBehind = page.version < page.history.version
    const heldSinceMs = page.version === this.#behind?.at ? this.#behind.sinceMs : null
    this.#behind = isBehind ? { at: page.version, sinceMs: heldSinceMs ?? nowMs } : null
    if (isBehind && heldSinceMs !== null && nowMs - heldSinceMs >= HELD_MS_MAX) this.#narrow({ heldAt: page.version })
    else if (nowMs - this.#sweptAtMs >= this.#deps.limits.changesWaitMs / 2) this.#sweep(nowMs)
    return isBehind ? heldSinceMs !== null : woken.length === 0 && unwatched.length > 0
  }

  /** A segment across the new boundary has to learn of the split from a reply of its own. */
  #onSplit(boundary: Key): void {
    for (const segment of this.#members.all)
      if (segment.start < boundary && boundary < segment.end) segment.unpark('poll')
    this.#deps.cut(this, boundary, { isDenied: this.cause.isDenied === true })
  }

  #onError(error: HoldfastError): void {
    if (error.code === 'PERMISSION_DENIED') return this.#narrow({ isDenied: true })
    if (isHeldByOldLock(error)) return this.#narrow({})
    const isTransient = isRetried(error.code) || error.code === 'DEADLINE_EXCEEDED'
    const unansweredMs = this.#deps.clock.monotonicMs() - this.#answeredAtMs
    this.#rotation++
    this.#timeoutMs = this.#deps.limits.defaultTimeoutMs
    for (const segment of this.#members.all) {
      // A lasting error may not concern every segment, so each asks for itself.
      if (!isTransient) segment.unpark('poll')
      else if (unansweredMs >= segment.timeoutMs) segment.unpark(error)
      else this.#timeoutMs = Math.min(this.#timeoutMs, segment.timeoutMs)
    }
  }

  /** Isolates a problem somewhere in the span. If the group cannot be cut, its segments poll for themselves. */
  #narrow(cause: CutCause): void {
    const segments = this.#members.all
    const at = naturalCut(segments)
    if (at !== null) this.#deps.cut(this, at, { isDenied: this.cause.isDenied === true, ...cause })
    else for (const segment of segments) segment.unpark('poll')
  }

  /** Does the periodic work, whose cost must not depend on how often pages arrive. */
  #sweep(nowMs: number): void {
    const at = this.#noise.cutFor(this.#members.joined)
    this.#noise = new Noise()
    if (at !== null) return this.#deps.cut(this, at, { isDenied: this.cause.isDenied === true })
    this.#refresh(nowMs)
    this.#sweptAtMs = nowMs
    if (nowMs < this.#joinAtMs || this.#behind !== null) return
    this.#joinAtMs = nowMs + this.#deps.limits.historyRetentionMs / JOINS_PER_RETENTION
    this.#deps.maybeJoin(this)
  }

  /** Lets the segments that have been parked longest take a fresh cursor. A quota spreads them over time. */
  #refresh(nowMs: number): void {
    const { historyRetentionMs } = this.#deps.limits
    const { joined } = this.#members
    const perMs = Math.max(REFRESHES_PER_SECOND / 1_000, (joined.size * CURSORS_PER_RETENTION_MIN) / historyRetentionMs)
    let quota = perMs * (nowMs - this.#sweptAtMs)
    for (const segment of joined) {
      if (quota <= 0 || nowMs - segment.parkedAtMs < historyRetentionMs / CURSORS_PER_RETENTION) return
      quota--
      segment.unpark('refresh')
    }
  }
}
