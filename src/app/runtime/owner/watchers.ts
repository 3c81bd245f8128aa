import { invalidArgument } from '../../../common/base/arguments.js'
import type { EntityMachine, Step } from '../../model/entity/machine.js'
import { type Commit, entityName, startsLog } from '../../model/entity/rows.js'
import { decode, encode } from '../../model/entity/values.js'
import { rowsOldestFirst, trimmedError } from '../base/log.js'
import { failure, failureOf, type HostReply, type PollRequest, type Respond, type Update } from '../base/messages.js'
import { WatchFeed } from './feed.js'
import type { ActiveEntity } from './services.js'

const PAST_ROWS_MAX = 1_000

/** Serves the watchers of one entity. It keeps their feeds up to date, and reads older events from the log. */
export class EntityWatchers {
  readonly #activation: ActiveEntity
  readonly #feeds = new Map<string, WatchFeed>()
  readonly #anonymousKeys = new Set<string>()

  constructor(activation: ActiveEntity) {
    this.#activation = activation
  }

  poll(machine: EntityMachine, request: PollRequest, respond: Respond): void {
    const { shard, key, committed } = this.#activation
    const { after, view, isFirst } = request
    if (after !== null && after > 0 && after < machine.firstRevision) {
      // The watcher's revision is from a log that has been purged.
      if (view !== null) return this.poll(machine, { ...request, after: null, isFirst: true }, respond)
      return shard.confirmOwnership(() => respond(failure(trimmedError(key, after))))
    }
    if (after !== null && after > machine.revision) {
      // Confirm ownership before rejecting, because another host may have claimed the shard and added revisions.
      const expected = `at most ${machine.revision}, the latest revision of ${entityName(key)}`
      return shard.confirmOwnership(() => respond(failure(invalidArgument('from', after, expected))))
    }
    const feed = this.#feedOf(machine, request)
    if (feed === null) {
      const message = `${entityName(key)} is watched with too many different views and arguments; let watchers share some`
      return respond(failure({ code: 'OVERLOADED', message }))
    }
    feed.publish(committed)
    if (view === null && after !== null && after < feed.from) {
      const upTo = machine.revision
      const callbacks = { done: respond, failed: (error: unknown) => respond(failureOf(error)) }
      return shard.commits.afterCommit(() => shard.read(() => this.#readEvents(after, upTo), callbacks))
    }
    const confirmed: Respond = (reply) => shard.confirmOwnership(() => respond(reply))
    feed.poll(request, isFirst ? confirmed : respond, shard.host.ports.clock.monotonicMs())
  }

  record(machine: EntityMachine, { revision, commit }: Step): void {
    if (commit.events === undefined && !commit.rebuilt) return
    for (const feed of this.#feeds.values()) {
      const { view, args } = feed
      if (view === null && commit.rebuilt) continue
      feed.record(
        revision,
        view === null
          ? encodeEvents(commit)
          : this.#activation.evaluateView(machine, { view, caller: feed.caller, args }),
      )
    }
  }

  publish(): void {
    for (const feed of this.#feeds.values()) feed.publish(this.#activation.committed)
  }

  /** Drops unused feeds, and returns whether any remain. */
  sweep(nowMs: number, retained: { bytes: number }): boolean {
    for (const [key, feed] of this.#feeds) {
      if (feed.sweep(nowMs, retained)) this.#activation.shard.host.memory.feedBytes += key.length
      else {
        this.#feeds.delete(key)
        this.#anonymousKeys.delete(key)
      }
    }
    return this.#feeds.size > 0
  }

  #feedOf(machine: EntityMachine, request: PollRequest): WatchFeed | null {
    const { view, args } = request
    const caller = machine.definition.views.get(view ?? '')?.isPerCaller ? request.caller : null
    const key = view === null ? '' : `${args.join()} ${caller ?? ''}/${view}`
    let feed = this.#feeds.get(key)
    if (feed === undefined) {
      if (machine.limits.exceeds('entityFeedsMax', this.#feeds.size + 1)) return null
      const isAnonymous = request.caller === null && args.length > 1
      // Anonymous clients get half of the feeds, so that they cannot lock out named callers, through however many servers.
      if (isAnonymous && machine.limits.exceeds('entityFeedsMax', 2 * (this.#anonymousKeys.size + 1))) return null
      const { shard } = this.#activation
      // A feed outlives its polls, so the limit on waiting requests does not cover its arguments.
      if (machine.limits.exceeds('hostBytesMax', shard.host.memory.feedBytes)) return null
      shard.host.memory.feedBytes += key.length
      const bytes = view === null ? encode([]) : this.#activation.evaluateView(machine, { view, caller, args })
      feed = new WatchFeed(
        `${shard.fence.claimId}.${machine.revision}`,
        request,
        { revision: machine.revision, bytes },
        machine.limits,
      )
      this.#feeds.set(key, feed)
      if (isAnonymous) this.#anonymousKeys.add(key)
    }
    return feed
  }

  async #readEvents(after: number, last: number): Promise<HostReply> {
    const { shard, key } = this.#activation
    const { db, limits } = shard.host.ports
    const updates: Update[] = []
    let upTo = after
    let size = 0
    for await (const { rowType: type, revision, bytes } of rowsOldestFirst(db, key, {
      after,
      upTo: last,
      limit: PAST_ROWS_MAX,
    })) {
      if (type !== 'commit') continue
      const commit = decode<Commit>(bytes)
      const isNext = upTo === 0 ? startsLog(revision, commit) : revision === upTo + 1
      if (!isNext || limits.exceeds('messageBytesTarget', size)) break
      if (commit.events !== undefined) updates.push({ revision, bytes: encodeEvents(commit) })
      upTo = revision
      size += bytes.length
    }
    if (upTo === after) throw trimmedError(key, after + 1)
    return { type: 'updates', feed: '', updates, upTo }
  }
}

function encodeEvents({ events, deleted }: Commit): Uint8Array {
  return encode(deleted ? { events, deleted } : { events })
}
