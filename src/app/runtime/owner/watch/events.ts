/**
 * Watchers follow an entity's events by long polling. Each poll names the last revision that the watcher has seen. It
 * is answered with the events of later commits, once those are durable.
 */
import { type Commit, decodeCommit, startsLog } from '../../../model/entity/log/commit.js'
import type { EntityMachine, Transition } from '../../../model/entity/machine.js'
import { encode } from '../../../model/entity/values/values.js'
import { rowsOldestFirst, trimmedError, WHY_TRIMMED } from '../../base/log.js'
import {
  type EventsRequest,
  type EventsUpdate,
  failure,
  failureOf,
  type HostReply,
  LONG_POLL_MS,
  type Respond,
} from '../../base/messages.js'
import type { ActiveEntity } from '../active-entity.js'
import { futureRevisionError } from './durable-views.js'

/** A poll for older events reads at most this many rows of the log. */
const PAST_ROWS_MAX = 1_000
/** The estimated memory overhead of an update. */
const UPDATE_BYTES = 256

interface Poll {
  readonly after: number
  readonly respond: Respond
  readonly startedMs: number
}

/** Serves the watchers of an entity's events: recent ones from memory, and older ones from the log. */
export class EventWatchers {
  readonly #entity: ActiveEntity
  /** The events of all commits after the revision `#from`. The last ones may not be durable yet. */
  readonly #updates: EventsUpdate[] = []
  #from: number
  #bytes = 0
  #polls: Poll[] = []
  #usedMs = 0

  constructor(entity: ActiveEntity, { revision }: EntityMachine) {
    this.#entity = entity
    this.#from = revision
  }

  poll({ revision, firstRevision }: EntityMachine, { after, isFirst }: EventsRequest, respond: Respond): void {
    const { shard, key, committed } = this.#entity
    const confirmed: Respond = (reply) => shard.confirmOwnership(() => respond(reply))
    this.#usedMs = shard.host.ports.clock.monotonicMs()
    // A watcher without a revision starts from now, and only needs to learn the current one.
    if (after === null) return confirmed({ type: 'events', updates: [], upTo: committed })
    // The watcher's revision may be from a log that has been purged.
    if (after > 0 && after < firstRevision) return confirmed(failure(trimmedError(key, after)))
    if (after > revision) return confirmed(failure(futureRevisionError(key, { from: after, revision })))
    if (after < this.#from) {
      const callbacks = { done: respond, failed: (error: unknown) => respond(failureOf(error)) }
      return shard.commits.afterCommit(() => shard.read(() => this.#readEvents(after, revision), callbacks))
    }
    // Before a watcher's first reply, confirm that this host still owns the shard, and so is not out of date.
    const poll = { after, respond: isFirst ? confirmed : respond, startedMs: this.#usedMs }
    if (!this.#maybeRespond(poll, isFirst)) this.#polls.push(poll)
  }

  record({ revision, commit }: Transition): void {
    if (commit.events === undefined) return
    // Copy the bytes, so that they do not keep the encoder's whole buffer alive.
    const bytes = encodeEvents(commit).slice()
    this.#updates.push({ revision, bytes })
    this.#bytes += bytes.length
  }

  publish(): void {
    const { limits } = this.#entity.shard.host.ports
    this.#polls = this.#polls.filter((poll) => !this.#maybeRespond(poll, false))
    this.#dropWhile(
      () => limits.exceeds('feedStepsMax', this.#updates.length) || limits.exceeds('feedBytesMax', this.#bytes),
    )
  }

  /** Drops the committed events from memory, once the waiting polls have them. */
  clear(): void {
    this.publish()
    this.#dropWhile(() => true)
  }

  onPurged(): void {
    this.clear()
    this.#from = 0
  }

  /**
   * Replies to expired polls, and returns whether anybody still watches. `retained` adds up the bytes that all entities
   * of the host keep for watchers that lag. Beyond the host's limit, the events in memory are dropped.
   */
  sweep(nowMs: number, retained: { bytes: number }): boolean {
    if (this.#polls.length > 0) this.#usedMs = nowMs
    this.#polls = this.#polls.filter((poll) => !this.#maybeRespond(poll, nowMs - poll.startedMs >= LONG_POLL_MS))
    retained.bytes += this.#bytes + UPDATE_BYTES * this.#updates.length
    this.#dropWhile(() => this.#entity.shard.host.ports.limits.exceeds('hostBytesMax', retained.bytes))
    return nowMs - this.#usedMs < LONG_POLL_MS
  }

  /** Drops the oldest committed events. Waiting polls must have been answered first, or they would miss them. */
  #dropWhile(isFull: () => boolean): void {
    while (this.#updates.length > 0 && this.#updates[0]!.revision <= this.#entity.committed && isFull()) {
      const { revision, bytes } = this.#updates.shift()!
      this.#from = revision
      this.#bytes -= bytes.length
    }
  }

  #maybeRespond({ after, respond }: Poll, evenIfEmpty: boolean): boolean {
    const { committed, shard } = this.#entity
    const updates: EventsUpdate[] = []
    let size = 0
    for (const update of this.#updates) {
      if (update.revision <= after) continue
      if (update.revision > committed || shard.host.ports.limits.exceeds('messageBytesTarget', size)) break
      updates.push(update)
      size += update.bytes.length
    }
    if (updates.length === 0 && !evenIfEmpty) return false
    // Advance the watcher past commits without events, so that its position does not fall into trimmed history.
    respond({ type: 'events', updates, upTo: updates.at(-1)?.revision ?? Math.max(after, committed) })
    return true
  }

  async #readEvents(after: number, last: number): Promise<HostReply> {
    const { shard, key } = this.#entity
    const { db, limits } = shard.host.ports
    const updates: EventsUpdate[] = []
    let upTo = after
    let size = 0
    let advice: string | undefined
    for await (const { rowType: type, revision, bytes } of rowsOldestFirst(db, key, {
      after,
      upTo: last,
      limit: PAST_ROWS_MAX,
    })) {
      if (type !== 'commit') continue
      const commit = decodeCommit(bytes)
      const isNext = upTo === 0 ? startsLog(revision, commit) : revision === upTo + 1
      const isErased = commit.cause.kind === 'erasure'
      if (!isNext || isErased) {
        // `from` is exclusive. If the entity was created again, the revision before its first belongs to the deleted one, so name 0.
        const from = isErased ? revision : startsLog(revision, commit) ? 0 : revision - 1
        advice = `${WHY_TRIMMED}. For the events that are left, pass from: ${from}`
        break
      }
      if (limits.exceeds('messageBytesTarget', size)) break
      if (commit.events !== undefined) updates.push({ revision, bytes: encodeEvents(commit) })
      upTo = revision
      size += bytes.length
    }
    if (upTo === after) throw trimmedError(key, after + 1, advice)
    return { type: 'events', updates, upTo }
  }
}

function encodeEvents({ events, deleted, cause }: Commit): Uint8Array {
  return encode({ events, ...(deleted && { deleted }), ...(cause.kind === 'restore' && { restored: true }) })
}
