import { invalidArgument } from '../../../common/base/arguments.js'
import type { Machine, Step } from '../../entity/machine.js'
import { type Commit, nameOf } from '../../entity/rows.js'
import { decode, encode } from '../../entity/values.js'
import { rowsOldestFirst, trimmed } from '../log.js'
import { failure, failureOf, type PollRequest, type Reply, type Respond, type Update } from '../messages.js'
import { Feed } from './feed.js'
import type { Resident } from './resident.js'

const PAST_COMMITS_MAX = 1_000

/** The feeds of one entity. */
export class Watchers {
  readonly #resident: Resident
  readonly #feeds = new Map<string, Feed>()

  constructor(resident: Resident) {
    this.#resident = resident
  }

  poll(machine: Machine, request: PollRequest, respond: Respond): void {
    const { group, key, committed } = this.#resident
    const { after, view, isFirst } = request
    if (after !== null && after > machine.n) {
      // Unless another host has gone on without this one knowing.
      const expected = `at most ${machine.n}, the last commit of ${nameOf(key)}`
      return group.confirm(() => respond(failure(invalidArgument('from', after, expected))))
    }
    const feed = this.#feedOf(machine, request)
    if (feed === null) {
      const message = `${nameOf(key)} is watched with too many different views and arguments; let watchers share some`
      return respond(failure({ code: 'OVERLOADED', message }))
    }
    feed.publish(committed)
    if (view === null && after !== null && after < feed.from) {
      const upTo = Math.min(machine.n, after + PAST_COMMITS_MAX)
      const then = { done: respond, failed: (error: unknown) => respond(failureOf(error)) }
      return group.commits.afterAll(() => group.read(() => this.#readEvents(after, upTo), then))
    }
    const confirmed: Respond = (reply) => group.confirm(() => respond(reply))
    feed.poll(request, isFirst ? confirmed : respond, group.host.ports.clock.monotonicMs())
  }

  record(machine: Machine, { n, commit }: Step): void {
    if (commit.events === undefined) return
    for (const feed of this.#feeds.values()) {
      const { view, args } = feed
      feed.record(n, view === null ? encode(commit.events) : this.#resident.guard(() => machine.view(view, args)))
    }
  }

  publish(): void {
    for (const feed of this.#feeds.values()) feed.publish(this.#resident.committed)
  }

  /** Returns whether somebody still watches. */
  sweep(nowMs: number, kept: { bytes: number }): boolean {
    for (const [key, feed] of this.#feeds) {
      if (feed.sweep(nowMs, kept)) this.#resident.group.host.memory.feedBytes += key.length
      else this.#feeds.delete(key)
    }
    return this.#feeds.size > 0
  }

  #feedOf(machine: Machine, request: PollRequest): Feed | null {
    const { view, args } = request
    const key = view === null ? '' : `${args.join()} ${view}`
    let feed = this.#feeds.get(key)
    if (feed === undefined) {
      if (machine.limits.exceeds('entityFeedsMax', this.#feeds.size + 1)) return null
      const { group } = this.#resident
      // A feed outlasts its polls, so the bound on what waits does not cover it.
      if (machine.limits.exceeds('hostBytesMax', group.host.memory.feedBytes)) return null
      group.host.memory.feedBytes += key.length
      const bytes = view === null ? encode([]) : this.#resident.guard(() => machine.view(view, args))
      feed = new Feed(`${group.fence.by}.${machine.n}`, request, { n: machine.n, bytes }, machine.limits)
      this.#feeds.set(key, feed)
    }
    return feed
  }

  async #readEvents(after: number, last: number): Promise<Reply> {
    const { group, key } = this.#resident
    const { db, limits } = group.host.ports
    const updates: Update[] = []
    let upTo = after
    let size = 0
    for await (const { kind, n, bytes } of rowsOldestFirst(db, key, { after, upTo: last })) {
      if (kind !== 'commit') continue
      if (n !== upTo + 1 || limits.exceeds('messageBytesTarget', size)) break
      const { events } = decode<Commit>(bytes)
      if (events !== undefined) updates.push({ n, bytes: encode(events) })
      upTo = n
      size += bytes.length
    }
    if (upTo === after) throw trimmed(key, after + 1)
    return { is: 'updates', feed: '', updates, upTo }
  }
}
