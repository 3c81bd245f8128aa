import type { IncarnationId, Key, NodeId, RangeId, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Logger } from '../../../common/base/ports.js'
import { compareEnds, contains } from '../../../common/base/span.js'
import { LAST_VERSION, maxVersion } from '../../../common/base/version.js'
import { comesFrom } from '../../kv/lineage.js'
import type { Bookkeeping } from '../../kv/types.js'
import type { Checkpoint, SnapshotPosition, StateChunk, StateSlice, StateStore } from '../../storage/types.js'
import type { FetchedRecordsMessage, FetchRecordsMessage, FoundRecords, PeerMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { changeLogStart, NO_PROGRESS } from '../snapshots/plan.js'
import { type RepairFinalizer, sharesKeys } from '../state/repair-finalizer.js'
import { repairSources } from './entry-repair.js'

/** If a replica does not answer within this time, the next one is asked, and gets twice as long. */
const FETCH_TIMEOUT_MS = 500

export interface StateRepairDeps {
  readonly incarnation: IncarnationId
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'gaps' | 'ingest' | 'readSnapshot' | 'readChangeLog'>
  readonly finalizer: Pick<RepairFinalizer, 'missing' | 'requiresSnapshot' | 'finalize'>
  encodeChunk(chunk: StateChunk): Uint8Array
  /** Null: damaged on the way, or not a chunk. */
  decodeChunk(bytes: Uint8Array): StateChunk | null
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  markActive(replica: Replica): void
  readonly logger: Logger
}

interface Repair {
  readonly replica: Replica
  readonly storages: Checkpoint['storages']
  /** What was missing at the beginning. Null: not determined yet. */
  pieces: readonly StateSlice[] | null
  /** The piece that is being fetched, and the place behind what has come of it. */
  pieceIndex: number
  after: SnapshotPosition
  /** The highest collection floor of those that sent records. */
  gcThreshold: Version
  phase: 'fetching' | 'writing' | 'ending'
  /** Names the place in requests. So a late answer counts too, whoever sends it, as long as nothing else has come. */
  id: number
  /** When the last request was sent, and how long its answer may take. Null: it was answered. */
  request: { readonly atMs: number; readonly timeoutMs: number } | null
  /** Number of replicas that did not answer in time or could not help, and of the latter since something came. */
  failures: number
  rejections: number
  progressMs: number
}

/**
 * Fetches the records that a damaged state lacks from other replicas, and only those. So damage costs no more than what
 * it hit, also if all replicas of a range have some, at different places: each gets its missing records from the others.
 *
 * The replica has given up its state, so the state stays as of one entry, with the replica's clock C, until it is
 * complete. This is why the result is what it was before the damage:
 *
 * - A record never changes, and nothing up to C is written any more. So every replica whose clock is at least C has all
 *   records up to C, except those that it has collected. It may have given up its own state too, if that lacks other
 *   records.
 * - With collection floor F it still has what reads at versions from F on need. If F is at most C, that includes the
 *   newest record of every key as of C, on which the following entries depend. The replica takes over F as its own
 *   floor, and refuses reads below it.
 * - Records of the same keys that the sender does not have are deleted: if it has collected a tombstone, a value that
 *   this one hid would return.
 * - The same holds for a journal, which is complete above both floors.
 *
 * Among replicas with different clocks, the one with the highest can be repaired only by those that have caught up with
 * it. That is no deadlock: the others can be repaired first, then one of them leads and applies all committed entries.
 *
 * Requests are independent of each other and name the place where they begin, so each may go to another replica. If
 * nobody can help for `repairIdleMs`, the replica also asks for a snapshot, and takes what comes first.
 */
export class StateRepair {
  readonly #deps: StateRepairDeps
  readonly #repairs = new Map<RangeId, Repair>()
  /** Starts at another number after each restart, as answers to earlier questions may still come. */
  #nextId: number

  constructor(deps: StateRepairDeps) {
    this.#deps = deps
    this.#nextId = (deps.incarnation % 2 ** 32) * 2 ** 16 + 1
  }

  get isWaiting(): boolean {
    return this.#repairs.size > 0
  }

  /** The storages that are being written. They must be kept even if their replicas are gone. */
  get storages(): Checkpoint['storages'] {
    return [...this.#repairs.values()].flatMap(({ storages }) => storages)
  }

  /** Call this when the replica may have a state that lacks records. */
  watch(replica: Replica): void {
    if (!replica.isRepairable) return
    this.#repairs.set(replica.range, {
      replica,
      storages: replica.readableStorages,
      pieces: null,
      pieceIndex: 0,
      after: { key: '' as Key, version: NO_VERSION },
      gcThreshold: NO_VERSION,
      phase: 'fetching',
      id: this.#nextId++,
      request: null,
      failures: 0,
      rejections: 0,
      progressMs: this.#deps.monotonicMs(),
    })
  }

  /** Call this regularly. */
  poll(): void {
    const { limits, finalizer, monotonicMs } = this.#deps
    const nowMs = monotonicMs()
    let open = 0
    for (const [range, repair] of [...this.#repairs]) {
      const { replica, phase, request } = repair
      if (phase === 'writing') open++
      else if (!this.#isCurrent(repair)) this.#repairs.delete(range)
      else if (limits.exceeds('repairsMax', ++open)) repair.progressMs = nowMs
      // Compares it with all replicas, so this is not checked for those that wait.
      else if (finalizer.requiresSnapshot(replica)) {
        this.#repairs.delete(range)
        this.#fallBackToSnapshot(replica)
      } else if (phase === 'ending' || !replica.isCheckpointed) continue
      else if (limits.exceeds('repairIdleMs', nowMs - repair.progressMs)) this.#postpone(repair, nowMs)
      else if (request === null) this.#fetchNext(repair)
      else if (nowMs - request.atMs >= request.timeoutMs) {
        repair.failures++
        this.#fetchNext(repair, 2 * request.timeoutMs)
      }
    }
  }

  #isCurrent({ replica, storages }: Repair): boolean {
    return this.#deps.replicas.get(replica.range) === replica && replica.isRepairable && replica.readableStorages === storages
  }

  #fallBackToSnapshot(replica: Replica): void {
    replica.isBeingRepaired = false
    this.#deps.markActive(replica)
  }

  /** Lets other replicas have their turn. */
  #postpone(repair: Repair, nowMs: number): void {
    const { replica } = repair
    this.#repairs.delete(replica.range)
    this.#repairs.set(replica.range, repair)
    repair.progressMs = nowMs
    if (replica.isBeingRepaired) this.#fallBackToSnapshot(replica)
  }

  #fetchNext(repair: Repair, timeoutMs = FETCH_TIMEOUT_MS): void {
    if (repair.pieces === null) {
      repair.pieces = this.#deps.finalizer.missing(repair.replica)
      repair.pieceIndex = 0
      repair.after = startOf(repair.pieces[0])
    }
    const piece = repair.pieces[repair.pieceIndex]
    if (piece === undefined) this.#end(repair, repair.pieces)
    else this.#sendFetch(repair, piece, timeoutMs)
  }

  #sendFetch(repair: Repair, piece: StateSlice, timeoutMs: number): void {
    const { replica, after, id } = repair
    const others = repairSources(replica)
    const other = others[repair.failures % others.length]
    if (other === undefined) return
    repair.request = { atMs: this.#deps.monotonicMs(), timeoutMs }
    const { range, clock } = replica
    const what =
      piece.kind === 'records'
        ? { journal: null, end: piece.span.end, upTo: clock }
        : { journal: piece.range, end: null, upTo: piece.to }
    this.#deps.send(other.node, {
      type: 'fetchRecords',
      range,
      from: replica.id,
      to: other.replica,
      id,
      after,
      ...what,
    })
  }

  /** Another replica lacks records. */
  asked(node: NodeId, message: FetchRecordsMessage): void {
    const { range, from: to, to: from, id, journal, after, end, upTo } = message
    const answer = (found: FoundRecords | null): void =>
      this.#deps.send(node, { type: 'fetchedRecords', range, from, to, id, found })
    const source = this.#sourceOf(message)
    if (source === null) return answer(null)
    const { replica, storage, span } = source
    const { stateEpoch } = replica
    const { state, replicas, limits, encodeChunk } = this.#deps
    const isUnchanged = (): boolean => replicas.get(replica.range) === replica && replica.stateEpoch === stateEpoch
    const bytesMax = limits.snapshotChunkBytes
    if (journal !== null) {
      const part = state.gaps.readablePrefix({ kind: 'changeLog', range: journal, from: after.version, to: upTo })
      if (part === null) return answer(null)
      return state.readChangeLog({ ...part, bytesMax }, (found, more) => {
        if (found === null || !isUnchanged()) return answer(null)
        const end = more ? found.at(-1)!.timestamp : part.to
        const next = end === upTo ? null : { key: '' as Key, version: end }
        const changeLogs = found.map((record) => ({ range: journal, record }))
        const gcThreshold = changeLogStart(thresholdsOf(replica), NO_PROGRESS)
        answer({ floor: gcThreshold, next, bytes: encodeChunk({ records: [], changeLogs }) })
      })
    }
    // The range may have been split since: another replica here has the rest.
    const own = { start: after.key, end: compareEnds(span.end, end) < 0 ? span.end : end }
    const part = state.gaps.readablePrefix({ kind: 'records', storage, span: own })
    if (part === null) return answer(null)
    state.readSnapshot({ ...part, after, upTo, bytesMax }, (records, more) => {
      if (records === null || !isUnchanged()) return answer(null)
      const last = records.at(-1)
      const rest = part.span.end === end ? null : { key: part.span.end!, version: LAST_VERSION }
      const next = more && last !== undefined ? { key: last.key, version: last.version } : rest
      // As of now: what was deleted during the read was below this floor.
      const gcThreshold = thresholdsOf(replica).collectionFloor
      answer({ floor: gcThreshold, next, bytes: encodeChunk({ records, changeLogs: [] }) })
    })
  }

  /** A replica here that has these records, except those that it lacks itself. */
  #sourceOf({ range, journal, after, upTo }: FetchRecordsMessage) {
    const { replicas } = this.#deps
    for (const replica of replicas.values()) {
      const isRelated = replica.range === range || (journal === null && comesFrom(replica.lineage, range))
      if (!isRelated || replica.clock < upTo) continue
      const piece = replica.readableStorages.find(({ span }) => journal !== null || contains(span, after.key))
      if (piece !== undefined && !sharesKeys(replica, replicas.values())) return { replica, ...piece }
    }
    return null
  }

  onFetched({ range, id, found }: FetchedRecordsMessage): void {
    const repair = this.#repairs.get(range)
    if (repair?.id !== id || repair.phase !== 'fetching' || !this.#isCurrent(repair)) return
    const piece = repair.pieces![repair.pieceIndex]!
    const chunk = found === null ? null : this.#deps.decodeChunk(found.bytes)
    if (found === null || chunk === null || !isEnough(found, repair, piece)) {
      repair.failures++
      // After all of them, the next round waits for the next call of look().
      if (++repair.rejections % repairSources(repair.replica).length !== 0) this.#fetchNext(repair, repair.request?.timeoutMs)
      else repair.request = null
      return
    }
    repair.phase = 'writing'
    this.#write(repair, { piece, chunk, next: found.next }, () => {
      repair.phase = 'fetching'
      repair.id = this.#nextId++
      repair.request = null
      repair.rejections = 0
      repair.progressMs = this.#deps.monotonicMs()
      if (piece.kind === 'records') repair.gcThreshold = maxVersion(repair.gcThreshold, found.floor)
      if (found.next === null) repair.after = startOf(repair.pieces![++repair.pieceIndex])
      else repair.after = found.next
      if (this.#isCurrent(repair)) this.#fetchNext(repair)
    })
  }

  #write(
    { replica, after }: Repair,
    { piece, chunk, next }: { piece: StateSlice; chunk: StateChunk; next: SnapshotPosition | null },
    done: () => void,
  ): void {
    const { state } = this.#deps
    if (piece.kind === 'changeLog') return state.ingest({ records: [], changeLogs: chunk.changeLogs }, done)
    const { storage, span } = piece
    state.gaps.fill({ storage, span, after, next, upTo: replica.clock, records: chunk.records }, done)
  }

  #end(repair: Repair, pieces: readonly StateSlice[]): void {
    const { replica, gcThreshold } = repair
    repair.phase = 'ending'
    const done = (isRepaired: boolean): void => {
      repair.phase = 'fetching'
      repair.id = this.#nextId++
      repair.request = null
      repair.pieces = null
      if (!isRepaired) return
      this.#repairs.delete(replica.range)
      this.#deps.logger.log('info', 'state repaired', { range: replica.range, gaps: pieces.length })
      this.#deps.markActive(replica)
    }
    this.#deps.finalizer.finalize({ replica, pieces, gcThreshold, done })
  }
}

/** A state that was just repaired has its higher collection floor only in our log until it is used again. */
function thresholdsOf({ machine, durable }: Replica): Pick<Bookkeeping, 'sessionFloor' | 'collectionFloor'> {
  const { sessionFloor, collectionFloor } = machine.bookkeeping
  return { sessionFloor, collectionFloor: maxVersion(collectionFloor, durable?.collectionFloor ?? NO_VERSION) }
}

/** Whether the sender had everything that the replica needs. */
function isEnough({ floor: gcThreshold }: FoundRecords, { replica, after }: Repair, { kind }: StateSlice): boolean {
  return gcThreshold <= (kind === 'records' ? replica.clock : after.version)
}

function startOf(piece: StateSlice | undefined): SnapshotPosition {
  if (piece?.kind === 'records') return { key: piece.span.start, version: LAST_VERSION }
  return { key: '' as Key, version: piece?.from ?? NO_VERSION }
}
