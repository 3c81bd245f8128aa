/**
 * Groups move between living hosts one after the other. If all moved at once, each entity would wait for the loads of
 * all others. None of this is needed for safety: whenever it fails, the new host claims the group, which fences the old.
 */
import type { Clock } from '../../../common/base/ports.js'
import { type GroupKey, type Head, keys } from '../../entity/rows.js'
import { type Request, type Respond, unavailable } from '../messages.js'
import type { Link } from '../routing/link.js'
import type { Group, GroupHost } from './group.js'

/** The time that the next host gets for each entity of a group; it may have just started, and be slow. */
const MS_PER_ENTITY = 20
/** The time for all groups together. A host that stops has to be done before its supervisor kills it. */
const TOTAL_MS = { staying: 12_000, leaving: 5_000 }
const PAUSE_MS_MAX = 1_500
const LAST_BATCH_MS = 300
const READ_HEAD = { timeout: 500 }

/** The groups that this host is going to release. It serves each until its turn. */
export class Departures {
  readonly #clock: Clock
  readonly #hasSuccessor: (group: Group) => boolean
  /** With what waits for their turn. */
  readonly #queue = new Map<Group, (() => void)[]>()
  /** When the queue should be empty; null: nothing is being released. */
  #endMs: number | null = null

  constructor(clock: Clock, hasSuccessor: (group: Group) => boolean) {
    this.#hasSuccessor = hasSuccessor
    this.#clock = clock
  }

  /** Unless somebody waits for it, the group stays if its successor is gone by its turn. */
  add(group: Group, ...waiting: (() => void)[]): void {
    if (group.phase !== 'owned') return this.#release(group, waiting)
    this.#queue.set(group, [...(this.#queue.get(group) ?? []), ...waiting])
    if (this.#endMs !== null) return
    this.#endMs = this.#clock.monotonicMs() + TOTAL_MS.staying
    this.#clock.defer(() => this.#releaseNext())
  }

  /** Resolves once all these groups are released. */
  async leave(groups: readonly Group[]): Promise<void> {
    const released = groups.map((group) => new Promise<void>((resolve) => this.add(group, resolve)))
    if (this.#endMs !== null) this.#endMs = Math.min(this.#endMs, this.#clock.monotonicMs() + TOTAL_MS.leaving)
    await Promise.all(released)
  }

  #releaseNext(): void {
    const [next] = this.#queue
    if (next === undefined) {
      this.#endMs = null
      return
    }
    const [group, waiting] = next
    const leftMs = Math.max(0, this.#endMs! - this.#clock.monotonicMs())
    const goes = waiting.length > 0 || this.#hasSuccessor(group)
    const entities = goes && group.phase === 'owned' ? group.residents.size : 0
    const pauseMs = Math.min(entities * MS_PER_ENTITY, leftMs / this.#queue.size, PAUSE_MS_MAX)
    this.#queue.delete(group)
    if (goes) this.#release(group, waiting)
    this.#clock.setTimer(this.#queue.size === 0 ? 0 : pauseMs, () => this.#releaseNext())
  }

  /** Those who wait are told once the last batch is back, which their claim would else fence. */
  #release(group: Group, waiting: (() => void)[]): void {
    const tell = () => {
      cancel()
      for (const action of waiting.splice(0)) action()
    }
    const cancel = this.#clock.setTimer(group.phase === 'ended' ? 0 : LAST_BATCH_MS, tell)
    group.commits.afterAll(() => this.#clock.defer(tell))
    group.release()
  }
}

/** A group that this host is going to claim. As long as its owner answers and has not released it, requests go there. */
export class Arrival {
  readonly #claim: () => Group | null
  #owner: Link | null = null
  readonly #waiting: [Request, Respond][] = []
  #isOver = false

  /** `claim` is called once; it returns null if the group no longer belongs here. */
  constructor({ ports, router }: GroupHost, key: GroupKey, claim: () => Group | null) {
    this.#claim = claim
    ports.db.get<Head>(keys.head(key), READ_HEAD).then((head) => {
      this.#owner = head === undefined ? null : router.answering(head.by.slice(0, head.by.lastIndexOf('.')))
      if (this.#owner === null) return this.#end()
      this.#owner.askToRelease(key, this.#end)
      for (const [request, respond] of this.#waiting.splice(0)) this.serve(request, respond)
    }, this.#end)
  }

  serve(request: Request, respond: Respond): void {
    if (this.#owner === null) return void this.#waiting.push([request, respond])
    this.#owner.send(request, 'owned', (reply) => {
      if (reply.is === 'failure' && reply.code === 'UNAVAILABLE') this.#end()
      respond(reply)
    })
  }

  readonly #end = (): void => {
    if (this.#isOver) return
    this.#isOver = true
    const group = this.#claim()
    for (const [request, respond] of this.#waiting.splice(0)) {
      if (group === null || group.phase === 'ended') respond(unavailable('the group is moving to another host'))
      else group.serve(request, respond)
    }
  }
}
