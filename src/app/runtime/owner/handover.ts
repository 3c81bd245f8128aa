/**
 * Graceful handover of shards between live hosts. Shards move one at a time, because otherwise each entity would wait
 * behind the loads of all the others.
 *
 * Safety does not depend on any of this. If a handover fails, the new host claims the shard anyway, which fences the
 * old host.
 */

import type { Clock } from '../../../common/base/ports.js'
import type { ShardKey } from '../../model/entity/rows.js'
import { type HostRequest, type Respond, unavailable } from '../base/messages.js'
import type { AppPorts } from '../base/ports.js'
import type { HostLink } from '../routing/link.js'
import type { PreparedClaim } from './ownership-checker.js'
import type { Shard, ShardHost } from './shard.js'

/** The time allowed for the next host to load each entity. That host may have just started, and still be slow. */
const MS_PER_ENTITY = 20
/** The time budget for releasing all shards. A stopping host must finish before its supervisor kills it. */
const TOTAL_MS = { staying: 12_000, leaving: 5_000 }
/** The longest pause between the releases of two shards. */
const PAUSE_MS_MAX = 1_500
/** How long a release waits for the shard's last batch to commit. */
const LAST_BATCH_MS = 300
const READ_OPTIONS = { timeout: 500 }

/** The queue of shards that this host is going to release. The host keeps serving each shard until it is dequeued. */
export class OutgoingHandovers {
  readonly #clock: Clock
  readonly #pauseMsMax: number
  readonly #hasSuccessor: (shard: Shard) => boolean
  /** Maps each queued shard to the callbacks that wait for its release. */
  readonly #queue = new Map<Shard, (() => void)[]>()
  /** The monotonic time by which the queue should be empty. Null while nothing is being released. */
  #endMs: number | null = null

  constructor(
    { clock, handsOverAtOnce }: Pick<AppPorts, 'clock' | 'handsOverAtOnce'>,
    hasSuccessor: (shard: Shard) => boolean,
  ) {
    this.#hasSuccessor = hasSuccessor
    this.#clock = clock
    this.#pauseMsMax = handsOverAtOnce ? 0 : PAUSE_MS_MAX
  }

  /**
   * Queues a shard for its release, after which the `waiting` callbacks are called. Without callbacks, the shard stays
   * here after all if the host that was to take it has disappeared by its turn.
   */
  add(shard: Shard, ...waiting: (() => void)[]): void {
    if (shard.phase !== 'owned') return this.#release(shard, waiting)
    this.#queue.getOrInsert(shard, []).push(...waiting)
    if (this.#endMs !== null) return
    this.#endMs = this.#clock.monotonicMs() + TOTAL_MS.staying
    this.#clock.defer(() => this.#releaseNext())
  }

  /** Queues the shards of a stopping host, and resolves once all are released. */
  async releaseAll(shards: readonly Shard[]): Promise<void> {
    const released = shards.map((shard) => new Promise<void>((resolve) => this.add(shard, resolve)))
    if (this.#endMs !== null) this.#endMs = Math.min(this.#endMs, this.#clock.monotonicMs() + TOTAL_MS.leaving)
    await Promise.all(released)
  }

  #releaseNext(): void {
    const [next] = this.#queue
    if (next === undefined) {
      this.#endMs = null
      return
    }
    const [shard, waiting] = next
    const remainingMs = Math.max(0, this.#endMs! - this.#clock.monotonicMs())
    const shouldRelease = waiting.length > 0 || this.#hasSuccessor(shard)
    const entities = shouldRelease && shard.phase === 'owned' ? shard.activations.size : 0
    const pauseMs = Math.min(entities * MS_PER_ENTITY, remainingMs / this.#queue.size, this.#pauseMsMax)
    this.#queue.delete(shard)
    if (shouldRelease) this.#release(shard, waiting)
    this.#clock.setTimer(this.#queue.size === 0 ? 0 : pauseMs, () => this.#releaseNext())
  }

  /**
   * Releases a shard, and calls `waiting` once its last batch has committed, or after a timeout. If the next host
   * claimed the shard sooner, that batch would be rejected, and its calls would have to be retried.
   */
  #release(shard: Shard, waiting: (() => void)[]): void {
    const notify = () => {
      cancel()
      for (const action of waiting.splice(0)) action()
    }
    const cancel = this.#clock.setTimer(shard.phase === 'ended' ? 0 : LAST_BATCH_MS, notify)
    shard.release(() => this.#clock.defer(notify))
  }
}

/**
 * A shard that this host is about to claim. It asks the current owner to release the shard, and forwards requests to
 * that owner until it does so or stops responding.
 */
export class IncomingHandover {
  readonly #claim: (prepared: PreparedClaim | null) => Shard | null
  #owner: HostLink | null = null
  readonly #waiting: [HostRequest, Respond][] = []
  #isFinished = false
  /** Set only if there was no owner to wait for, so that what has been read is still current. */
  #prepared: PreparedClaim | null = null

  /** `claim` is called once. It returns null if the shard is no longer assigned to this host. */
  constructor(
    { ownership, router }: ShardHost,
    key: ShardKey,
    claim: (prepared: PreparedClaim | null) => Shard | null,
  ) {
    this.#claim = claim
    ownership.prepareClaim(key, READ_OPTIONS).then((prepared) => {
      const record = prepared.record?.value
      this.#owner = record === undefined ? null : router.responsiveLink(hostOfClaim(record.claimId))
      if (this.#owner === null) {
        this.#prepared = prepared
        return this.#finish()
      }
      this.#owner.requestRelease(key, this.#finish)
      for (const [request, respond] of this.#waiting.splice(0)) this.serve(request, respond)
    }, this.#finish)
  }

  serve(request: HostRequest, respond: Respond): void {
    if (this.#owner === null) return void this.#waiting.push([request, respond])
    this.#owner.send(request, 'owned', (reply) => {
      if (reply.type === 'failure' && reply.code === 'UNAVAILABLE') this.#finish()
      respond(reply)
    })
  }

  readonly #finish = (): void => {
    if (this.#isFinished) return
    this.#isFinished = true
    const shard = this.#claim(this.#prepared)
    for (const [request, respond] of this.#waiting.splice(0)) {
      if (shard === null || shard.phase === 'ended') respond(unavailable('the shard is moving to another host'))
      else shard.serve(request, respond)
    }
  }
}

/** The id of a claim has the form `hostName.counter`. */
function hostOfClaim(claimId: string): string {
  return claimId.slice(0, claimId.lastIndexOf('.'))
}
