import type { Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { LimitName, Limits } from '../../../common/base/limits.js'
import type { Command } from '../../kv/types.js'
import type { Replica } from '../replica.js'
import type { DiskRoom } from './disk-room.js'

const FLOOR_COMMAND_BYTES = 64
/** If a range has too many outcomes, they are reduced to this part of the maximum. */
const KEPT_OF_TOO_MANY = 0.75

type Kind = 'sessionFloor' | 'collectionFloor'

export interface FloorParts {
  readonly replicas: { values(): Iterable<Replica> }
  readonly limits: Limits
  touch(replica: Replica): void
  readonly room: Pick<DiskRoom, 'isFullHere'>
  /** Tells the range's leader that somebody reads it here at a version. */
  tellLeader(replica: Replica, version: Version): void
}

/**
 * Raises the floors of the ranges that this node leads, below which old data is dropped: outcomes of requests after
 * `sessionKeptMs`, or the oldest ones if there are too many; replaced versions after `historyKeptMs`, but not while
 * somebody reads at them. A floor is raised by a command, so that all replicas drop the same data. A request that may
 * depend on dropped data is refused.
 *
 * A floor follows the time, not the data that is still there: a session that never pauses has only recent outcomes, and
 * the journal of older ones would be kept for ever (test: 'the journal goes while a session never pauses').
 */
export class Floors {
  readonly #parts: FloorParts
  /** Replicas whose floor command is in flight. */
  readonly #moving: Readonly<Record<Kind, Set<Replica>>> = { sessionFloor: new Set(), collectionFloor: new Set() }

  constructor(parts: FloorParts) {
    this.#parts = parts
  }

  look(): void {
    for (const replica of this.#parts.replicas.values()) {
      if (!replica.hasState) continue
      const { retention } = replica
      retention.look()
      if (replica.leads) {
        this.#lookSessions(replica)
        this.#lookHistory(replica)
      } else this.#reportReaders(replica)
    }
  }

  /**
   * Reports reads at old versions, which any replica can answer, to the leader, long before it would drop the history
   * they need.
   */
  #reportReaders(replica: Replica): void {
    const { oldRead } = replica.retention
    if (oldRead === null || oldRead < replica.machine.bookkeeping.collectionFloor) return
    this.#parts.tellLeader(replica, oldRead)
  }

  #lookSessions(replica: Replica): void {
    const { sessionOutcomesMax } = this.#parts.limits
    const { sessions } = replica.machine
    if (sessions.size > sessionOutcomesMax) {
      const floor = sessions.floorToKeep(Math.ceil(sessionOutcomesMax * KEPT_OF_TOO_MANY))
      if (floor !== null) return this.#move(replica, { kind: 'sessionFloor', floor, because: 'sessionOutcomesMax' })
    }
    const floor = replica.retention.sessionsFrom
    if (floor > sessions.floor) this.#move(replica, { kind: 'sessionFloor', floor, because: 'sessionKeptMs' })
  }

  #lookHistory(replica: Replica): void {
    const { retention, machine } = replica
    const floor = this.#parts.room.isFullHere ? retention.historyFrom : retention.readHistoryFrom
    if (floor <= machine.bookkeeping.collectionFloor) return
    this.#move(replica, { kind: 'collectionFloor', floor, because: 'historyKeptMs' })
  }

  #move(replica: Replica, { kind, floor, because }: { kind: Kind; floor: Version; because: LimitName }): void {
    const moving = this.#moving[kind]
    if (moving.has(replica)) return
    moving.add(replica)
    const taken = replica.proposals.offer({
      make: (version): Command => ({ kind, version, floor }),
      settle: () => void moving.delete(replica),
      bytes: FLOOR_COMMAND_BYTES,
      seen: NO_VERSION,
      expiresAt: Number.POSITIVE_INFINITY,
      endsEntry: false,
    })
    if (!taken) return void moving.delete(replica)
    this.#parts.limits.met(because)
    this.#parts.touch(replica)
  }
}

/** Whether the floors have risen since the last durable checkpoint, whose floors this node uses for collection. */
export function isBehindItsFloors({ durable, machine }: Pick<Replica, 'durable' | 'machine'>): boolean {
  if (durable === null) return false
  const { collectionFloor, sessionFloor } = machine.bookkeeping
  return collectionFloor > durable.collectionFloor || sessionFloor > durable.sessionFloor
}
