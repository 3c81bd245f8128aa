import type { Version } from '../../../common/base/ids.js'
import { META_RANGE } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { maxVersion } from '../../../common/base/version.js'
import { comesFrom } from '../../kv/lineage.js'
import { type MachinePorts, RangeMachine } from '../../kv/machine.js'
import type { Bookkeeping } from '../../kv/types.js'
import type { Row } from '../../../common/protocol/rows.js'
import { overlaps } from '../../../common/range/span.js'
import type { Checkpoint, StateSlice, StateStore } from '../../storage/types.js'
import { readIndex } from '../index/index-rows.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { WalWriter } from '../log/wal-writer.js'
import type { Replica } from '../replica.js'
import { NO_PROGRESS, snapshotPieces } from '../snapshots/plan.js'
import type { ReplicaLifecycle } from './lifecycle.js'
import { restoreSessions } from './sessions-restore.js'
import type { StateSync } from './state-sync.js'

export interface RepairFinalizerDeps {
  readonly limits: Limits
  readonly codec: Omit<MachinePorts, 'limits'>
  readonly state: StateStore
  readonly writer: Pick<WalWriter, 'writeCheckpoints'>
  readonly stateSync: Pick<StateSync, 'start'>
  readonly index: Pick<MetaIndex, 'replace'>
  readonly lifecycle: Pick<ReplicaLifecycle, 'all' | 'hasUncheckpointedChild' | 'clearGaps'>
}

interface FetchedRepair {
  readonly replica: Replica
  /** What was missing and has been written again. */
  readonly pieces: readonly StateSlice[]
  /** Reads below this version may lack records. At most the replica's clock. */
  readonly gcThreshold: Version
  /** False: it was given up again, replaced or removed, or more records are missing. */
  done(isRepaired: boolean): void
}

/**
 * Makes a given up state, whose missing records were written again, the replica's state. It is as of the same entry as
 * when it was given up, and the replica applies its log from there on. Always in this order:
 *
 * 1. A state sync makes the records durable, and gives a checkpoint to ranges that were split from this one (see
 *    Lifecycle).
 * 2. A checkpoint in our log says that the state is intact, with a collection floor at least as high as where the
 *    records came from: older versions that were collected there are missing now.
 * 3. The gaps are removed from the record. After a crash before that, the next start finds them, and everything begins
 *    anew. If 3 came before 2, that start could trust the state down to its old floor, and a read at an old version
 *    could miss a key.
 * 4. What is kept in memory is rebuilt, and the cache emptied: from before the damage was noticed, it may know a missing
 *    key as absent.
 *
 * The entries do not depend on the collection floor, so a replica may have a higher one than others at the same entry.
 */
export class RepairFinalizer {
  readonly #deps: RepairFinalizerDeps

  constructor(deps: RepairFinalizerDeps) {
    this.#deps = deps
  }

  /** What the replica's given up state lacks. */
  missing(replica: Replica): readonly StateSlice[] {
    return this.#deps.state.gaps.missing(snapshotPieces(replica.machine.bookkeeping, replica.readableStorages, NO_PROGRESS))
  }

  /**
   * Whether the state must be replaced by a snapshot. Its keys may have become part of another range here that was not
   * split from this one. Or they are also those of a range that was split from it later than the state: what that range
   * has collected since would be missing when the log is replayed.
   */
  requiresSnapshot(replica: Replica): boolean {
    const { all } = this.#deps.lifecycle
    const conflicts = (other: Replica): boolean =>
      other.hasState && other.overlaps(replica.descriptor.span) && !comesFrom(other.lineage, replica.range)
    return sharesKeys(replica, all) || all.some((other) => other !== replica && conflicts(other))
  }

  finalize(repair: FetchedRepair): void {
    this.#deps.stateSync.start(() => this.#afterSync(repair, repair.replica.stateEpoch))
  }

  #afterSync(repair: FetchedRepair, stateEpoch: number): void {
    const { replica, pieces, gcThreshold, done } = repair
    const isCurrent = (): boolean => replica.isRepairable && replica.stateEpoch === stateEpoch
    if (!isCurrent() || this.requiresSnapshot(replica)) return done(false)
    const { lifecycle, stateSync, writer } = this.#deps
    if (lifecycle.hasUncheckpointedChild(replica)) return stateSync.start(() => this.#afterSync(repair, stateEpoch))
    const { bookkeeping: before } = replica.machine
    const bookkeeping = { ...before, collectionFloor: maxVersion(before.collectionFloor, gcThreshold) }
    const { isInvalidated: _, isRepairable: __, ...rest } = replica.checkpoint()
    const checkpoint = { ...rest, bookkeeping }
    replica.beginCheckpointWrite(checkpoint)
    writer.writeCheckpoints([{ range: replica.range, checkpoint }], () => {
      if (!isCurrent()) return done(false)
      replica.finishCheckpointWrite(checkpoint)
      // More was damaged, perhaps even what was just written.
      if (!isSame(this.missing(replica), pieces)) return done(false)
      lifecycle.clearGaps(replica, pieces)
      this.#resetCache(replica, () =>
        this.#restore(bookkeeping, replica, (machine, rows) => {
          // More may have been found damaged meanwhile. It is reported only once, so nobody would notice it later.
          if (machine === null || !isCurrent() || this.missing(replica).length > 0) return done(false)
          replica.resume(machine)
          // In the same step, as entries applied from now on build on it.
          if (replica.range === META_RANGE) this.#deps.index.replace(rows)
          done(true)
        }),
      )
    })
  }

  /** Earlier writes of the replica may have to reach LevelDB first. */
  #resetCache(replica: Replica, done: () => void): void {
    const { state, stateSync } = this.#deps
    if (state.tryActivateIngested(replica.readableStorages)) done()
    else stateSync.start(() => this.#resetCache(replica, done))
  }

  #restore(
    bookkeeping: Bookkeeping,
    replica: Replica,
    done: (machine: RangeMachine | null, rows: readonly Row[]) => void,
  ): void {
    const { state, codec, limits } = this.#deps
    const machine = new RangeMachine(replica.range, bookkeeping, { ...codec, limits })
    restoreSessions(state, machine, (isIntact) => {
      if (!isIntact) return done(null, [])
      if (replica.range !== META_RANGE) return done(machine, [])
      const [{ storage }] = replica.readableStorages as [Checkpoint['storages'][number]]
      const { clock: at, descriptor } = bookkeeping
      readIndex({ state, limits }, { storage, at, span: descriptor.span }, (rows) =>
        done(rows === null ? null : machine, rows ?? []),
      )
    })
  }
}

/** Whether another replica here has some of its keys in the same storage. */
export function sharesKeys(replica: Replica, all: Iterable<Replica>): boolean {
  for (const other of all) {
    if (other === replica) continue
    for (const { storage, span } of other.readableStorages) {
      if (replica.readableStorages.some((own) => own.storage === storage && overlaps(own.span, span))) return true
    }
  }
  return false
}

function isSame(a: readonly StateSlice[], b: readonly StateSlice[]): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}
