import type { RangeId, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { LAST_VERSION } from '../../../common/base/version.js'
import type { Bookkeeping, Lineage } from '../../kv/types.js'
import { overlaps } from '../../../common/range/span.js'
import type { StateStore } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import type { Lifecycle } from '../state/lifecycle.js'
import { type SweepParts, type Swept, sweep } from './sweep.js'

/**
 * A large range rests after each collection. Reading through a range takes about 9 us of the event loop per record, and
 * its collection floor rises every minute while it is written to, so a node with ten million keys would do little else.
 * Per pass, which reads 2,048 records, the rest is three times the processor time of a pass. The measured duration is
 * not used, as it includes waiting for the disk.
 */
const REST_MS_PER_PASS = 60

interface Done {
  readonly incarnation: number
  readonly floor: Version
  readonly restsUntilMs: number
  readonly swept: Swept | null
}

interface JournalPass {
  readonly range: RangeId
  readonly from: Version
  readonly upTo: Version
}

/** Somebody needs the journals of a range and of its ancestors, except up to `below`. */
interface Need {
  readonly range: RangeId
  readonly lineage: Lineage | null
  readonly below: Version
}

interface CollectorParts extends SweepParts {
  readonly state: SweepParts['state'] & Pick<StateStore, 'gcChangeLog' | 'discoverChangeLogs' | 'changeLogs'>
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly lifecycle: Pick<Lifecycle, 'all' | 'isUnborn' | 'arrivals'>
  /** Calls `done` after a complete state sync that starts after this call. */
  sync(done: () => void): void
  /** The bookkeeping of snapshots being sent or received: what they need must be kept, as for replicas here. */
  snapshots(): readonly Bookkeeping[]
  monotonicMs(): number
}

/**
 * Deletes versions and journal records that no read may need any more, in the background: range by range, in passes of
 * limited size. It uses the floor of the last durable checkpoint, so that replay still finds what it needs. The floor
 * of a snapshot being sent is the one at its start: only versions above that are kept for it, and collection otherwise
 * continues.
 */
export class Collector {
  readonly #parts: CollectorParts
  /**
   * The floor up to which each replica's records were collected since the start. A newly installed state has old
   * versions again.
   */
  readonly #done = new WeakMap<Replica, Done>()
  /** The same for each range's journal. */
  readonly #journalDone = new Map<RangeId, Version>()
  /** What the replicas need of the journals. That only gets less until another one arrives. */
  #needed: { readonly arrivals: number; readonly upTo: ReadonlyMap<RangeId, Version> } | null = null
  /** Journals that the next round must go through again. */
  readonly #again = new Set<RangeId>()
  /** Replicas for which a pass had to leave some records until the next sync. */
  readonly #left = new Set<Replica>()
  #running = false
  #hasFound = false

  constructor(parts: CollectorParts) {
    this.#parts = parts
  }

  /**
   * Starts a round through all ranges, unless one is in progress. Each has one turn in it, as floors may rise faster than
   * a round takes (test: 'the journals are reached although the floors rise all the time').
   */
  look(): void {
    if (this.#running) return
    this.#running = true
    for (const range of this.#again) this.#journalDone.delete(range)
    this.#again.clear()
    const begin = () => this.#nextRecords([...this.#parts.replicas.values()].reverse())
    if (this.#hasFound) return begin()
    this.#hasFound = true
    this.#parts.state.discoverChangeLogs(begin)
  }

  #nextRecords(rest: Replica[]): void {
    while (rest.length > 0) if (this.#maybeSweep(rest.pop()!, () => this.#nextRecords(rest))) return
    this.#needed = null
    const ranges = new Set([...this.#ofReplicas().keys(), ...this.#ofSnapshots().keys(), ...this.#parts.state.changeLogs])
    this.#nextJournal([...ranges].reverse())
  }

  #maybeSweep(replica: Replica, then: () => void): boolean {
    const { durable, incarnation } = replica
    if (durable === null || !replica.hasState) return false
    const { monotonicMs } = this.#parts
    const done = this.#doneOf(replica)
    const doneUpTo = done?.floor ?? NO_VERSION
    if (durable.collectionFloor <= doneUpTo || (done !== null && monotonicMs() < done.restsUntilMs)) return false
    const floor = this.#floorOf(durable)
    if (floor <= doneUpTo) return false
    sweep(this.#parts, { replica, durable, floor, last: done?.swept ?? null }, ({ passes, isLeft, swept }) => {
      if (isLeft) this.#left.add(replica)
      this.#done.set(replica, { incarnation, floor, swept, restsUntilMs: monotonicMs() + passes * REST_MS_PER_PASS })
      then()
    })
    return true
  }

  #doneOf(replica: Replica): Done | null {
    const done = this.#done.get(replica)
    return done?.incarnation === replica.incarnation ? done : null
  }

  #nextJournal(rest: RangeId[]): void {
    const upToOf = this.#deletable()
    while (rest.length > 0) {
      const range = rest.pop()!
      const upTo = upToOf(range)
      if ((this.#journalDone.get(range) ?? 0) >= upTo) continue
      this.#journalDone.set(range, upTo)
      return this.#collectJournal({ range, from: NO_VERSION, upTo }, () => this.#nextJournal(rest))
    }
    this.#running = false
    const left = [...this.#left]
    this.#left.clear()
    if (left.length > 0) this.#parts.sync(() => left.forEach((replica) => void this.#comeBack(replica)))
  }

  #comeBack(replica: Replica): void {
    this.#done.set(replica, { ...this.#done.get(replica)!, floor: NO_VERSION })
  }

  /** The range may have been created by a split after a snapshot began: its records are part of that snapshot too. */
  #floorOf({ descriptor, collectionFloor }: Bookkeeping): Version {
    const sent = this.#parts.snapshots().filter((each) => overlaps(each.descriptor.span, descriptor.span))
    return Math.min(collectionFloor, ...sent.map((each) => each.collectionFloor)) as Version
  }

  /** `may` is checked again, as a replica that was created meanwhile may need records that were not reached yet. */
  #collectJournal({ range, from, upTo }: JournalPass, then: () => void): void {
    const canDelete = () => this.#deletable()(range) >= upTo
    this.#parts.state.gcChangeLog({ range, from, upTo, canDelete }, (deleted, more, last = from) => {
      if (deleted > 0 && more && canDelete()) return this.#collectJournal({ range, from: last, upTo }, then)
      // The whole journal was deleted: if a replica of the range is created later, start again.
      if (more || upTo === LAST_VERSION) this.#again.add(range)
      then()
    })
  }

  /** Up to which version the journal of a range may be deleted now. One that nobody needs is deleted as a whole. */
  #deletable(): (range: RangeId) => Version {
    const [ofReplicas, ofSnapshots] = [this.#ofReplicas(), this.#ofSnapshots()]
    return (range) => {
      const upTo = Math.min(ofReplicas.get(range) ?? LAST_VERSION, ofSnapshots.get(range) ?? LAST_VERSION) as Version
      return upTo === LAST_VERSION && this.#parts.lifecycle.isUnborn(range) ? NO_VERSION : upTo
    }
  }

  #ofReplicas(): ReadonlyMap<RangeId, Version> {
    const { lifecycle } = this.#parts
    const { arrivals } = lifecycle
    if (this.#needed?.arrivals !== arrivals)
      this.#needed = { arrivals, upTo: lowestOf(lifecycle.all.flatMap((each) => this.#needsOf(each))) }
    return this.#needed.upTo
  }

  /** To rebuild its sessions, and for its next sweep. */
  #needsOf(replica: Replica): readonly Need[] {
    const { range, durable, lineage } = replica
    const own = { range, lineage, below: durable === null ? NO_VERSION : collectable(durable) }
    const swept = this.#doneOf(replica)?.swept?.at
    return swept === undefined ? [own] : [own, { range, lineage: swept.lineage, below: swept.collectionFloor }]
  }

  #ofSnapshots(): ReadonlyMap<RangeId, Version> {
    const all = this.#parts.snapshots()
    return lowestOf(
      all.map((each) => ({ range: each.descriptor.range, lineage: each.lineage, below: collectable(each) })),
    )
  }
}

/** For each journal that is needed. The lowest come first, so each part of a lineage is handled once. */
function lowestOf(needs: Need[]): ReadonlyMap<RangeId, Version> {
  const upTo = new Map<RangeId, Version>()
  const seen = new Set<Lineage>()
  for (const { range, lineage, below } of needs.sort((a, b) => a.below - b.below)) {
    if (!upTo.has(range)) upTo.set(range, below)
    for (let piece = lineage; piece !== null && !seen.has(piece); piece = piece.before) {
      seen.add(piece)
      if (piece.to > below && !upTo.has(piece.range)) upTo.set(piece.range, below)
    }
  }
  return upTo
}

/** The version up to which a range no longer needs its journal. */
function collectable({ sessionFloor, collectionFloor }: Bookkeeping): Version {
  return Math.max(NO_VERSION, Math.min(sessionFloor, collectionFloor) - 1) as Version
}
