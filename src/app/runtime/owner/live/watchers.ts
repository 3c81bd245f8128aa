import { evaluateLiveView } from '../../../model/entity/live/view.js'
import type { Outcome } from '../../../model/entity/outcome.js'
import { entityName } from '../../../model/entity/rows.js'
import { encode, NO_ARGUMENTS } from '../../../model/entity/values.js'
import { type LivePollRequest, type LiveUpdate, liveUpdateBytes, type Respond } from '../../base/messages.js'
import { LONG_POLL_MS } from '../feed.js'
import { LiveFeed } from './feed.js'
import type { LiveActivation } from './services.js'

interface Poll {
  readonly request: LivePollRequest
  readonly respond: Respond
  readonly startedMs: number
}

/** Serves the live views of one entity. A poll stands for all the watchers that one server has, and gets one reply. */
export class LiveWatchers {
  readonly #activation: LiveActivation
  readonly #feeds = new Map<string, LiveFeed>()
  #polls: Poll[] = []
  /** The newest state that watchers may see. */
  #state: object | null = null
  /** The revision that has last deleted the entity, if this activation has seen one. */
  #deletedRevision: number | null = null

  constructor(activation: LiveActivation) {
    this.#activation = activation
  }

  get isWatched(): boolean {
    return this.#polls.length > 0 || this.#feeds.size > 0
  }

  publish(state: object): void {
    this.#state = state
    this.#respondToPolls()
  }

  /** Tells the watchers that still show a value of a deleted entity, once the deletion is committed. */
  reportDeletion(): void {
    if (this.#isDeleted) this.#respondToPolls()
  }

  /** Withdraws the state of a deleted entity. The next value comes from new feeds, and so is marked as a reset. */
  clear(deletedRevision: number): void {
    this.#deletedRevision = deletedRevision
    this.#state = null
    this.#feeds.clear()
  }

  poll(request: LivePollRequest, respond: Respond): void {
    const poll = { request, respond, startedMs: this.#activation.shard.host.ports.clock.monotonicMs() }
    if (!this.#maybeRespond(poll)) this.#polls.push(poll)
  }

  /** Ends old polls, and drops the feeds that no poll has named for as long. */
  sweep(nowMs: number): void {
    for (const { request } of this.#polls) {
      for (const [view, viewer] of request.watches) {
        const feed = this.#feeds.get(this.#keyOf(view, viewer))
        if (feed !== undefined) feed.usedMs = nowMs
      }
    }
    const expired = this.#polls.filter(({ startedMs }) => nowMs - startedMs >= LONG_POLL_MS)
    this.#polls = this.#polls.filter(({ startedMs }) => nowMs - startedMs < LONG_POLL_MS)
    for (const { respond } of expired) respond({ type: 'live', updates: [] })
    for (const [key, feed] of this.#feeds) {
      feed.usedMs = Math.min(feed.usedMs, nowMs)
      if (nowMs - feed.usedMs >= LONG_POLL_MS) this.#feeds.delete(key)
    }
  }

  get #isDeleted(): boolean {
    const { committed, machine } = this.#activation
    if (this.#state !== null) return false
    return this.#deletedRevision === null ? machine?.exists === false : this.#deletedRevision <= committed
  }

  #respondToPolls(): void {
    if (this.#polls.length > 0) this.#polls = this.#polls.filter((poll) => !this.#maybeRespond(poll))
  }

  #maybeRespond({ request, respond }: Poll): boolean {
    const updates = this.#state === null ? this.#deletionFor(request) : this.#updatesFor(request, this.#state)
    if (updates.length === 0) return false
    const reply = { type: 'live', updates } as const
    // A new watcher may have seen a commit of a later owner, and must not be shown a state from before that.
    if (updates.some(({ isReset }) => isReset)) this.#activation.shard.confirmOwnership(() => respond(reply))
    else respond(reply)
    return true
  }

  /** Watchers without a value keep waiting, because a command may create the entity. */
  #deletionFor(request: LivePollRequest): LiveUpdate[] {
    const watches = this.#isDeleted ? request.watches.flatMap(([, , feed], at) => (feed === null ? [] : [at])) : []
    if (watches.length === 0) return []
    const message = `${entityName(this.#activation.key)} has been deleted`
    const outcome = encode({ failed: 'NOT_FOUND', message } satisfies Outcome)
    return [{ watches, feed: '', sequence: 0, isReset: true, outcome }]
  }

  /** Watchers at the same position of a feed share an update. Those that do not fit into the reply poll again. */
  #updatesFor({ watches }: LivePollRequest, state: object): LiveUpdate[] {
    const { limits } = this.#activation.shard.host.ports
    const updates = new Map<string, LiveUpdate>()
    let bytes = 0
    for (const [at, [view, viewer, feedName, sequence]] of watches.entries()) {
      const feed = this.#feedOf(view, viewer)
      feed?.refresh(state)
      const after = feed?.name === feedName ? sequence : null
      if (after === feed?.sequence) continue
      const key = `${after} ${feed?.name}`
      let update = updates.get(key)
      if (update === undefined) {
        if (limits.exceeds('messageBytesTarget', bytes)) continue
        update = feed === null ? this.#refusal() : updateOf(feed, after)
        updates.set(key, update)
        bytes += liveUpdateBytes(update)
      }
      update.watches.push(at)
    }
    return [...updates.values()]
  }

  #keyOf(view: string, viewer: string | null): string {
    // The name of a caller has no slash.
    return `${this.#viewerFor(view, viewer) ?? ''}/${view}`
  }

  /** A shared value is computed for nobody. So even a view that was wrongly taken for shared reveals nothing private. */
  #viewerFor(view: string, viewer: string | null): string | null {
    return this.#activation.shard.definition.live!.views.get(view)?.isPerCaller ? viewer : null
  }

  /** Returns null if the entity has too many feeds. */
  #feedOf(view: string, viewer: string | null): LiveFeed | null {
    const activation = this.#activation
    const feedKey = this.#keyOf(view, viewer)
    let feed = this.#feeds.get(feedKey)
    if (feed === undefined) {
      const { definition, host, ticker } = activation.shard
      if (host.ports.limits.exceeds('entityFeedsMax', this.#feeds.size + 1)) return null
      const target = { definition, key: activation.key, view, caller: viewer, args: NO_ARGUMENTS }
      const invocation = { handler: `the live view ${view}`, input: feedKey }
      feed = new LiveFeed(ticker.newFeedName(), host.ports.limits, (state, previous) =>
        activation.runUnlessQuarantined(() => evaluateLiveView(target, state, previous), invocation),
      )
      this.#feeds.set(feedKey, feed)
    }
    feed.usedMs = Number.POSITIVE_INFINITY
    return feed
  }

  #refusal(): LiveUpdate {
    const advice = 'let spectators watch a view that takes no viewer'
    const message = `${entityName(this.#activation.key)} has too many viewers with a live view of their own; ${advice}`
    const outcome = encode({ failed: 'OVERLOADED', message } satisfies Outcome)
    return { watches: [], feed: '', sequence: 0, isReset: false, outcome }
  }
}

function updateOf(feed: LiveFeed, after: number | null): LiveUpdate {
  return { watches: [], feed: feed.name, sequence: feed.sequence, isReset: after === null, ...feed.changeAfter(after) }
}
