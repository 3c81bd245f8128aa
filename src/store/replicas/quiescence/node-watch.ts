import type { NodeId } from '../../../common/base/ids.js'
import type { Outbox } from '../outbox.js'
import type { PeerFrame } from '../ports.js'
import { Contacts } from './contacts.js'
import { Waking, type WakingParts } from './waking.js'

const ROLL_CALL_TICKS = 250

export interface NodeWatchParts extends WakingParts {
  readonly self: NodeId
  readonly outbox: Pick<Outbox, 'message'>
  others(): readonly NodeId[]
  monotonicMs(): number
}

/** Sends this node's beats, and wakes the resting replicas that have lost or gained a node (decision 0033). */
export class NodeWatch {
  readonly contacts: Contacts
  readonly waking: Waking
  readonly #parts: NodeWatchParts
  #beatAtMs = 0
  #hasNews = false

  constructor(parts: NodeWatchParts) {
    this.#parts = parts
    this.contacts = new Contacts(parts)
    this.waking = new Waking(parts, this.contacts)
  }

  /** Takes the beats of a frame at once; a merged one has several. Returns whether there is more, which needs a turn. */
  received({ from, boot, messages }: PeerFrame): boolean {
    this.contacts.received(from)
    let hasMore = false
    for (const message of messages) {
      if (message.type !== 'beat') hasMore = true
      else if (this.contacts.heard(from, boot, message)) this.#changed()
    }
    return hasMore
  }

  disconnected(node: NodeId): void {
    if (this.contacts.disconnected(node)) this.#changed()
  }

  #changed(): void {
    this.waking.review()
    this.#hasNews = true
    this.#beatAtMs = 0
    this.#parts.wake()
  }

  isDue(tick: number): boolean {
    const { limits, monotonicMs } = this.#parts
    return tick % limits.heartbeatTicks === 0 || monotonicMs() >= this.#beatAtMs || this.contacts.hasSilent(tick)
  }

  tick(tick: number): void {
    if (tick % this.#parts.limits.heartbeatTicks === 0) {
      // In one frame with the heartbeats of the ranges that are awake.
      this.#beatAtMs = 0
      this.waking.closeDone()
    }
    if (this.contacts.dropSilent()) this.#changed()
    if (tick % ROLL_CALL_TICKS === 0) this.waking.callRoll()
  }

  /** Call this before the frames of a turn, which may ask for votes. */
  expireLeases(): void {
    if (this.contacts.expireLeases()) this.waking.lineUpOrphans()
  }

  /** Call this in every turn: long turns slow the ticks down, but the other nodes expect beats in their own time. */
  turn(): void {
    const { limits, monotonicMs, others, outbox, wake } = this.#parts
    // The other followers of a lost leader wait for the beat that tells of it, so that goes before the review.
    if (this.#hasNews) wake()
    else this.waking.turn()
    this.#hasNews = false
    const nowMs = monotonicMs()
    if (nowMs < this.#beatAtMs) return
    this.#beatAtMs = nowMs + 1.5 * limits.heartbeatTicks * limits.tickMs
    const { beat } = this.contacts
    for (const node of others()) outbox.message(node, beat)
  }
}
