import type { BootId, NodeId, ReplicaId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Liveness } from '../../raft/types.js'
import type { BeatMessage } from '../ports.js'

/** A node that is heard of again after so many timeouts may have been on the other side of a partition. */
const PARTED_TIMEOUTS = 10
/** A node whose ticks are this many times too slow makes do with so many times fewer (decision 0045). */
const SLOWDOWN = 2

interface Beat {
  readonly boot: BootId
  readonly hears: readonly NodeId[]
  readonly tick: number
}

interface ContactsParts {
  readonly self: NodeId
  readonly limits: Pick<Limits, 'tickMs' | 'electionTicksMin'>
  tick(): number
  monotonicMs(): number
}

/**
 * Which nodes this one hears, and whom they hear. Two nodes are in contact while each hears the other. Silence is counted
 * in this node's ticks, so a node that stood still blames nobody. Methods return whether something has changed.
 */
export class Contacts {
  readonly #self: NodeId
  readonly #silentTicks: number
  readonly #silentMs: number
  readonly #tick: () => number
  readonly #nowMs: () => number
  /** When the last frame of each node arrived. A node is missing if no lease of it can depend on this one. */
  readonly #lastFrameMs = new Map<NodeId, number>()
  readonly #heard = new Map<NodeId, Beat>()
  readonly #lastContact = new Map<NodeId | null, number>()
  readonly #lastHeardOf = new Map<NodeId, number>()
  #rejoinedTick = 0
  /** Their last beats may still arrive. */
  readonly #disconnected = new Set<NodeId>()

  constructor({ self, limits, tick, monotonicMs }: ContactsParts) {
    this.#self = self
    this.#silentTicks = limits.electionTicksMin
    this.#silentMs = limits.electionTicksMin * limits.tickMs
    this.#tick = tick
    this.#nowMs = monotonicMs
  }

  get beat(): BeatMessage {
    return { type: 'beat', hears: [...this.#heard.keys()] }
  }

  /** Call this for every frame, before its messages are handled. */
  received(node: NodeId): void {
    this.#lastFrameMs.set(node, this.#nowMs())
  }

  heard(node: NodeId, boot: BootId, { hears }: BeatMessage): boolean {
    if (this.#disconnected.has(node)) return false
    const last = this.#heard.get(node)
    const tick = this.#tick()
    this.#heard.set(node, { boot, hears, tick })
    if (hears.includes(this.#self)) this.#lastContact.set(node, tick)
    this.#heardOf(node, tick)
    for (const other of hears) this.#heardOf(other, tick)
    return last?.boot !== boot || last.hears.length !== hears.length || hears.some((id) => !last.hears.includes(id))
  }

  #heardOf(node: NodeId, tick: number): void {
    if (tick - (this.#lastHeardOf.get(node) ?? 0) > PARTED_TIMEOUTS * this.#silentTicks) this.#rejoinedTick = tick
    this.#lastHeardOf.set(node, tick)
  }

  /** For how long no node has heard that one, as far as this node can be sure: it does not know what went on beyond a partition. */
  unheardTicks(node: NodeId): number {
    return this.#tick() - Math.max(this.#lastHeardOf.get(node) ?? 0, this.#rejoinedTick)
  }

  connected(node: NodeId): void {
    this.#disconnected.delete(node)
  }

  disconnected(node: NodeId): boolean {
    this.#disconnected.add(node)
    return this.#heard.delete(node)
  }

  /** Whether `dropSilent` must be called at that tick. */
  hasSilent(tick: number): boolean {
    for (const beat of this.#heard.values()) if (tick - beat.tick >= this.#silentTicks) return true
    return false
  }

  dropSilent(): boolean {
    const { size } = this.#heard
    for (const [node, beat] of this.#heard) {
      const isLong = this.#nowMs() - this.#lastFrameMs.get(node)! >= SLOWDOWN * this.#silentMs
      if (this.#tick() - beat.tick >= this.#silentTicks / (isLong ? SLOWDOWN : 1)) this.#heard.delete(node)
    }
    return this.#heard.size < size
  }

  /** Ends the leases of lost nodes that have sent nothing for an election timeout. */
  expireLeases(): boolean {
    const { size } = this.#lastFrameMs
    if (size === this.#heard.size) return false
    for (const [node, atMs] of this.#lastFrameMs) {
      if (!this.#heard.has(node) && this.#nowMs() - atMs >= this.#silentMs) this.#lastFrameMs.delete(node)
    }
    return this.#lastFrameMs.size < size
  }

  isLeaseOver(node: NodeId | null): boolean {
    return node !== null && !this.#lastFrameMs.has(node)
  }

  /** The node's last beat, if it is in contact. */
  with(node: NodeId | null): Beat | undefined {
    const beat = node === null ? undefined : this.#heard.get(node)
    return beat?.hears.includes(this.#self) ? beat : undefined
  }

  quietTicks(node: NodeId | null): number {
    return this.#tick() - (this.#lastContact.get(node) ?? 0)
  }
}

/** The contacts of a node, as one of its replicas sees them. */
export class RangeLiveness implements Liveness {
  readonly #contacts: Contacts
  readonly #book: { nodeOf(replica: ReplicaId): NodeId | null }

  constructor(contacts: Contacts, book: { nodeOf(replica: ReplicaId): NodeId | null }) {
    this.#contacts = contacts
    this.#book = book
  }

  bootOf(replica: ReplicaId): BootId | null {
    return this.#contacts.with(this.#book.nodeOf(replica))?.boot ?? null
  }

  quietTicks(replica: ReplicaId): number {
    return this.#contacts.quietTicks(this.#book.nodeOf(replica))
  }

  isLeaseOver(replica: ReplicaId): boolean {
    return this.#contacts.isLeaseOver(this.#book.nodeOf(replica))
  }

  hears(witness: ReplicaId, replica: ReplicaId): boolean {
    const node = this.#book.nodeOf(replica)
    return node !== null && this.#contacts.with(this.#book.nodeOf(witness))?.hears.includes(node) === true
  }
}
