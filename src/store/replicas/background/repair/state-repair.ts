import type { IncarnationId, Key, NodeId, RangeId, Version } from '../../../../common/base/ids.js'
import { NO_VERSION } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Logger } from '../../../../common/base/ports.js'
import { compareEnds, contains } from '../../../../common/base/span.js'
import { LAST_VERSION, maxVersion } from '../../../../common/base/version.js'
import { descendsFrom } from '../../../kv/lineage.js'
import { mergeStateOf } from '../../../kv/merge.js'
import { capAtOldest } from '../../../kv/transactions/table.js'
import type { RangeMetadata } from '../../../kv/types.js'
import type { Checkpoint, SnapshotPosition, StateChunk, StateSlice, StateStore } from '../../../storage/types.js'
import type { FetchedRecordsMessage, FetchRecordsMessage, FoundRecords, PeerMessage } from '../../base/ports.js'
import { changeLogStart, NO_PROGRESS } from '../../base/state/slices.js'
import type { Replica } from '../../replica/replica.js'
import { repairSources } from './entry-repair.js'
import { type RepairFinalizer, sharesKeys } from './repair-finalizer.js'

/** If a replica does not answer within this time, the next one is asked, and gets twice as long. */
const FETCH_TIMEOUT_MS = 500

export interface StateRepairDeps {
  readonly incarnation: IncarnationId
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'gaps' | 'ingest' | 'readSnapshot' | 'readChangeLog'>
  readonly finalizer: Pick<RepairFinalizer, 'missing' | 'requiresSnapshot' | 'finalize'>
  encodeChunk(chunk: StateChunk): Uint8Array
  /** Returns null if the bytes are corrupt or are not a chunk. */
  decodeChunk(bytes: Uint8Array): StateChunk | null
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  markActive(replica: Replica): void
  readonly logger: Logger
}

interface Repair {
  readonly replica: Replica
  readonly storages: Checkpoint['storages']
  /** The slices that were missing when the repair began, or null if they are not determined yet. */
  slices: readonly StateSlice[] | null
  /** The index of the slice being fetched. `after` is the position reached within it. */
  sliceIndex: number
  after: SnapshotPosition
  /** The highest GC threshold among the replicas that supplied records. */
  gcThreshold: Version
  phase: 'fetching' | 'writing' | 'ending'
  /** The request id. It changes only when the position does, so a late reply from any replica is still usable. */
  id: number
  /** The outstanding request, or null if there is none. */
  request: { readonly atMs: number; readonly timeoutMs: number } | null
  /**
   * Counts timeouts and negative replies, and selects the next replica to ask. `rejections` counts only the negative
   * replies since the last progress.
   */
  failures: number
  rejections: number
  progressMs: number
}

/**
 * Repairs a replica's corrupt state by fetching only the missing records (its "gaps") from other replicas. The cost is
 * proportional to the corruption, and a range recovers even if all its replicas are corrupt in different places. The
 * work is divided into slices. A slice is either the MVCC records of a key span or a version interval of a change log.
 *
 * The replica applies nothing during the repair, so its clock, the version of its last applied entry, stays at some
 * value C. The replica that supplies the records may differ from it in three ways:
 *
 * - It may be further ahead. That is harmless: records are immutable and no more are written at or below C, so any
 *   replica whose clock is at least C can supply them. It may even have other gaps of its own. The exception is a
 *   transaction that it has resolved since, but a lock still hides those records here.
 * - It may have garbage collected more, up to a threshold T. T must be at most C, so that it still has each key's
 *   newest record as of C, on which later entries depend. The repaired replica adopts T as its own threshold, and
 *   rejects reads below it. Likewise, a change log is complete only above the source's thresholds. T must not pass an
 *   open transaction either, whose change log record would then be deleted.
 * - It may have collected a tombstone that was lost here, while the value beneath still exists here. That value would
 *   reappear, so local records of the fetched keys are deleted unless the source has them too.
 *
 * The replica with the highest clock can be repaired only by replicas that have caught up with it. This cannot
 * deadlock: the others are repaired first, and then one of them becomes the leader and applies all committed entries.
 *
 * Each request carries its start position, so each may go to a different replica. After `repairIdleMs` without
 * progress, the replica also requests a snapshot and uses whichever completes first.
 */
export class StateRepair {
  readonly #deps: StateRepairDeps
  readonly #repairs = new Map<RangeId, Repair>()
  /**
   * The next request id. It is seeded from the incarnation (the id of this run of the process), so that a late reply to
   * a request from before a restart matches nothing.
   */
  #nextId: number

  constructor(deps: StateRepairDeps) {
    this.#deps = deps
    this.#nextId = (deps.incarnation % 2 ** 32) * 2 ** 16 + 1
  }

  get isWaiting(): boolean {
    return this.#repairs.size > 0
  }

  /**
   * The storages (LevelDB key prefixes) that repairs are writing to. They must be kept even if their replicas are gone.
   */
  get storages(): Checkpoint['storages'] {
    return [...this.#repairs.values()].flatMap(({ storages }) => storages)
  }

  /** Starts a repair if the replica's state is invalidated and repairable. */
  watch(replica: Replica): void {
    if (!replica.isRepairable) return
    this.#repairs.set(replica.range, {
      replica,
      storages: replica.readableStorages,
      slices: null,
      sliceIndex: 0,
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

  /** Advances up to `repairsMax` repairs and retries requests that timed out. Call it regularly. */
  poll(): void {
    const { limits, finalizer, monotonicMs } = this.#deps
    const nowMs = monotonicMs()
    let open = 0
    for (const [range, repair] of [...this.#repairs]) {
      const { replica, phase, request } = repair
      if (phase !== 'writing' && !this.#isCurrent(repair)) {
        this.#repairs.delete(range)
        continue
      }
      open++
      if (phase === 'writing') continue
      if (limits.exceeds('repairsMax', open)) repair.progressMs = nowMs
      // This check scans all replicas, so it is skipped for queued repairs.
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
    return (
      this.#deps.replicas.get(replica.range) === replica &&
      replica.isRepairable &&
      replica.readableStorages === storages
    )
  }

  #fallBackToSnapshot(replica: Replica): void {
    replica.isBeingRepaired = false
    this.#deps.markActive(replica)
  }

  /** Moves a stalled repair to the back of the queue, and requests a snapshot as a fallback. */
  #postpone(repair: Repair, nowMs: number): void {
    const { replica } = repair
    this.#repairs.delete(replica.range)
    this.#repairs.set(replica.range, repair)
    repair.progressMs = nowMs
    if (replica.isBeingRepaired) this.#fallBackToSnapshot(replica)
  }

  #fetchNext(repair: Repair, timeoutMs = FETCH_TIMEOUT_MS): void {
    if (repair.slices === null) {
      repair.slices = this.#deps.finalizer.missing(repair.replica)
      repair.sliceIndex = 0
      repair.after = startOf(repair.slices[0])
    }
    const slice = repair.slices[repair.sliceIndex]
    if (slice === undefined) this.#end(repair, repair.slices)
    else this.#sendFetch(repair, slice, timeoutMs)
  }

  #sendFetch(repair: Repair, slice: StateSlice, timeoutMs: number): void {
    const { replica, after, id } = repair
    const others = repairSources(replica)
    const other = others[repair.failures % others.length]
    if (other === undefined) return
    repair.request = { atMs: this.#deps.monotonicMs(), timeoutMs }
    const { range, clock } = replica
    const bounds =
      slice.kind === 'records'
        ? { changeLog: null, end: slice.span.end, upTo: clock }
        : { changeLog: slice.range, end: null, upTo: slice.to }
    this.#deps.send(other.node, {
      type: 'fetchRecords',
      range,
      from: replica.id,
      to: other.replica,
      id,
      after,
      ...bounds,
    })
  }

  /** Serves another replica's request for its missing records. */
  onFetchRecords(node: NodeId, message: FetchRecordsMessage): void {
    const { range, from: to, to: from, id, changeLog, after, end, upTo } = message
    const answer = (found: FoundRecords | null): void =>
      this.#deps.send(node, { type: 'fetchedRecords', range, from, to, id, found })
    const source = this.#sourceOf(message)
    if (source === null) return answer(null)
    const { replica, storage, span } = source
    const { stateEpoch } = replica
    const { mergedAt } = mergeStateOf(replica.machine.bookkeeping)
    const { state, replicas, limits, encodeChunk } = this.#deps
    const isUnchanged = (): boolean =>
      replicas.get(replica.range) === replica &&
      replica.stateEpoch === stateEpoch &&
      mergeStateOf(replica.machine.bookkeeping).mergedAt === mergedAt
    const bytesMax = limits.snapshotChunkBytes
    if (changeLog !== null) {
      const part = state.gaps.readablePrefix({ kind: 'changeLog', range: changeLog, from: after.version, to: upTo })
      if (part === null) return answer(null)
      return state.readChangeLog({ ...part, bytesMax }, (found, more) => {
        if (found === null || !isUnchanged()) return answer(null)
        const end = more ? found.at(-1)!.timestamp : part.to
        const next = end === upTo ? null : { key: '' as Key, version: end }
        const changeLogs = found.map((record) => ({ range: changeLog, record }))
        const gcThreshold = changeLogStart(thresholdsOf(replica), NO_PROGRESS)
        answer({ gcThreshold, next, bytes: encodeChunk({ records: [], changeLogs }) })
      })
    }
    // If the range has been split since, stop at this replica's end. The next request finds the replica with the rest.
    const own = { start: after.key, end: compareEnds(span.end, end) < 0 ? span.end : end }
    const part = state.gaps.readablePrefix({ kind: 'records', storage, span: own })
    if (part === null) return answer(null)
    state.readSnapshot({ ...part, after, upTo, bytesMax }, (records, more) => {
      if (records === null || !isUnchanged()) return answer(null)
      const last = records.at(-1)
      const rest = part.span.end === end ? null : { key: part.span.end!, version: LAST_VERSION }
      const next = more && last !== undefined ? { key: last.key, version: last.version } : rest
      // Take the threshold after the read, so that it covers anything that was collected during the read.
      const gcThreshold = thresholdsOf(replica).gcThreshold
      answer({ gcThreshold, next, bytes: encodeChunk({ records, changeLogs: [] }) })
    })
  }

  /** Finds a local replica, of the range or a descendant, that can supply the records. It may have gaps of its own. */
  #sourceOf({ range, changeLog, after, upTo }: FetchRecordsMessage) {
    const { replicas } = this.#deps
    for (const replica of replicas.values()) {
      // The clock of a retired range says nothing about its keys, which another range may have written since.
      const isDescendant = changeLog === null && !replica.isRetired && descendsFrom(replica.lineage, range)
      const isRelated = replica.range === range || isDescendant
      if (!isRelated || replica.clock < upTo) continue
      const slice = replica.readableStorages.find(({ span }) => changeLog !== null || contains(span, after.key))
      if (slice !== undefined && !sharesKeys(replica, replicas.values())) return { replica, ...slice }
    }
    return null
  }

  onFetched({ range, id, found }: FetchedRecordsMessage): void {
    const repair = this.#repairs.get(range)
    if (repair?.id !== id || repair.phase !== 'fetching' || !this.#isCurrent(repair)) return
    const slice = repair.slices![repair.sliceIndex]!
    const chunk = found === null ? null : this.#deps.decodeChunk(found.bytes)
    if (found === null || chunk === null || !isEnough(found, repair, slice)) {
      repair.failures++
      repair.rejections++
      // Try the next replica immediately. Once all have declined, wait for the next poll.
      if (repair.rejections % repairSources(repair.replica).length !== 0)
        this.#fetchNext(repair, repair.request?.timeoutMs)
      else repair.request = null
      return
    }
    repair.phase = 'writing'
    this.#write(repair, { slice, chunk, next: found.next }, () => {
      repair.phase = 'fetching'
      repair.id = this.#nextId++
      repair.request = null
      repair.rejections = 0
      repair.progressMs = this.#deps.monotonicMs()
      if (slice.kind === 'records') repair.gcThreshold = maxVersion(repair.gcThreshold, found.gcThreshold)
      if (found.next === null) repair.sliceIndex++
      repair.after = found.next ?? startOf(repair.slices![repair.sliceIndex])
      if (this.#isCurrent(repair)) this.#fetchNext(repair)
    })
  }

  #write(
    { replica, after }: Repair,
    { slice, chunk, next }: { slice: StateSlice; chunk: StateChunk; next: SnapshotPosition | null },
    done: () => void,
  ): void {
    const { state } = this.#deps
    if (slice.kind === 'changeLog') return state.ingest({ records: [], changeLogs: chunk.changeLogs }, done)
    const { storage, span } = slice
    state.gaps.fill({ storage, span, after, next, upTo: replica.clock, records: chunk.records }, done)
  }

  #end(repair: Repair, slices: readonly StateSlice[]): void {
    const { replica, gcThreshold } = repair
    repair.phase = 'ending'
    const done = (isRepaired: boolean): void => {
      repair.phase = 'fetching'
      repair.id = this.#nextId++
      repair.request = null
      repair.slices = null
      if (!isRepaired) return
      this.#repairs.delete(replica.range)
      this.#deps.logger.log('info', 'state repaired', { range: replica.range, gaps: slices.length })
      this.#deps.markActive(replica)
    }
    this.#deps.finalizer.finalize({ replica, slices, gcThreshold, done })
  }
}

/**
 * The replica's effective thresholds. Until a repaired state is back in use, its raised GC threshold is only in the
 * checkpoint.
 */
function thresholdsOf({ machine, durable }: Replica): Pick<RangeMetadata, 'expiryThreshold' | 'gcThreshold'> {
  const { expiryThreshold, gcThreshold } = machine.bookkeeping
  return { expiryThreshold, gcThreshold: maxVersion(gcThreshold, durable?.gcThreshold ?? NO_VERSION) }
}

/** Whether the source's threshold is low enough that it still had every record that the repair needs. */
function isEnough({ gcThreshold }: FoundRecords, { replica, after }: Repair, { kind }: StateSlice): boolean {
  return (
    gcThreshold <= (kind === 'records' ? capAtOldest(replica.clock, replica.machine.bookkeeping.open) : after.version)
  )
}

function startOf(slice: StateSlice | undefined): SnapshotPosition {
  if (slice?.kind === 'records') return { key: slice.span.start, version: LAST_VERSION }
  return { key: '' as Key, version: slice?.from ?? NO_VERSION }
}
