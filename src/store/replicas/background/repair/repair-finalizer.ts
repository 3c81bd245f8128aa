import type { Version } from '../../../../common/base/ids.js'
import { META_RANGE } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { overlaps } from '../../../../common/base/span.js'
import { maxVersion } from '../../../../common/base/version.js'
import type { Row } from '../../../../common/protocol/rows.js'
import { descendsFrom } from '../../../kv/lineage.js'
import { RangeStateMachine, type StateMachinePorts } from '../../../kv/state-machine.js'
import type { RangeMetadata } from '../../../kv/types.js'
import type { Checkpoint, StateSlice, StateStore } from '../../../storage/types.js'
import type { WalWriter } from '../../base/log/wal-writer.js'
import { NO_PROGRESS, snapshotSlices } from '../../base/state/slices.js'
import { readIndex } from '../../node/index/index-rows.js'
import type { MetaIndex } from '../../node/index/meta-index.js'
import type { ReplicaLifecycle } from '../../node/state/lifecycle.js'
import { restoreMachine } from '../../node/state/restore-machines.js'
import type { StateSync } from '../../node/state/state-sync.js'
import type { Replica } from '../../replica/replica.js'

// When corruption destroys an interval of a replica's records (a "gap"), its applied state is invalidated: kept on
// disk, but not used. This file handles the end of the repair.
//
// A checkpoint is the WAL record of how far a replica's applied state is durable. Replay after a restart begins there.
// A state sync makes everything applied so far durable in LevelDB, and then checkpoints the replicas (see `StateSync`).

export interface RepairFinalizerDeps {
  readonly limits: Limits
  readonly codec: Omit<StateMachinePorts, 'limits'>
  readonly state: StateStore
  readonly writer: Pick<WalWriter, 'writeCheckpoints'>
  readonly stateSync: Pick<StateSync, 'start'>
  readonly index: Pick<MetaIndex, 'replace'>
  readonly lifecycle: Pick<ReplicaLifecycle, 'all' | 'hasUncheckpointedChild' | 'clearGaps'>
}

interface FetchedRepair {
  readonly replica: Replica
  /** The slices that were missing and have been rewritten. */
  readonly slices: readonly StateSlice[]
  /** Reads below this version may lack records. At most the replica's clock. */
  readonly gcThreshold: Version
  /** Gets false if the state was invalidated again, replaced or removed, or if more records went missing. */
  done(isRepaired: boolean): void
}

/**
 * Puts an invalidated state back into use after `StateRepair` has rewritten its missing records. The state is at the
 * same applied index as before, and the replica resumes applying its log from there. The order of the steps matters:
 *
 * 1. A state sync makes the records durable, and checkpoints the ranges that were split from this one (see
 *   `ReplicaLifecycle`).
 * 2. A checkpoint marks the state as intact. Its GC threshold is at least that of the replicas which supplied the
 *   records, because versions that they had collected are now missing here too.
 * 3. The state store clears the gaps. After a crash before this step, the next startup finds the gaps and repeats the
 *   repair. If this step came before step 2, that startup could trust the state down to its old GC threshold, and a
 *   read at an old version could miss a key.
 * 4. The in-memory state is rebuilt. The cache is cleared, because it may have recorded a missing key as absent before
 *   the corruption was detected.
 *
 * The result of applying an entry does not depend on the GC threshold, so replicas at the same index may have different
 * thresholds.
 */
export class RepairFinalizer {
  readonly #deps: RepairFinalizerDeps

  constructor(deps: RepairFinalizerDeps) {
    this.#deps = deps
  }

  /** The slices that are missing from the replica's invalidated state. */
  missing(replica: Replica): readonly StateSlice[] {
    return this.#deps.state.gaps.missing(
      snapshotSlices(replica.machine.bookkeeping, replica.readableStorages, NO_PROGRESS),
    )
  }

  /**
   * Whether the state cannot be repaired and must be replaced by a snapshot. There are two cases:
   *
   * - Some of its keys now belong to another local range that was not split from this one.
   * - It shares stored keys with a child range that was split off after its applied index. Replaying the log could need
   *   versions that the child has garbage collected since.
   */
  requiresSnapshot(replica: Replica): boolean {
    const { all } = this.#deps.lifecycle
    const conflicts = (other: Replica): boolean =>
      other.hasState && other.overlaps(replica.descriptor.span) && !descendsFrom(other.lineage, replica.range)
    return sharesKeys(replica, all) || all.some((other) => other !== replica && conflicts(other))
  }

  finalize(repair: FetchedRepair): void {
    this.#deps.stateSync.start(() => this.#afterSync(repair, repair.replica.stateEpoch))
  }

  #afterSync(repair: FetchedRepair, stateEpoch: number): void {
    const { replica, slices, gcThreshold, done } = repair
    const isCurrent = (): boolean => replica.isRepairable && replica.stateEpoch === stateEpoch
    if (!isCurrent() || this.requiresSnapshot(replica)) return done(false)
    const { lifecycle, stateSync, writer } = this.#deps
    if (lifecycle.hasUncheckpointedChild(replica)) return stateSync.start(() => this.#afterSync(repair, stateEpoch))
    const { bookkeeping: before } = replica.machine
    const bookkeeping = { ...before, gcThreshold: maxVersion(before.gcThreshold, gcThreshold) }
    const { isInvalidated: _, isRepairable: __, ...rest } = replica.checkpoint()
    const checkpoint = { ...rest, bookkeeping }
    replica.beginCheckpointWrite(checkpoint)
    writer.writeCheckpoints([{ range: replica.range, checkpoint }], () => {
      if (!isCurrent()) return done(false)
      replica.finishCheckpointWrite(checkpoint)
      // More corruption was found, possibly in the records that were just written.
      if (!isSame(this.missing(replica), slices)) return done(false)
      lifecycle.clearGaps(replica, slices)
      this.#resetCache(replica, () =>
        this.#restore(bookkeeping, replica, (machine, rows) => {
          // Check for new gaps once more. Corruption is reported only once, so it would go unnoticed later.
          if (machine === null || !isCurrent() || this.missing(replica).length > 0) return done(false)
          replica.resume(machine)
          // Replace the meta index in the same step, because entries applied from now on update it.
          if (replica.range === META_RANGE) this.#deps.index.replace(rows)
          done(true)
        }),
      )
    })
  }

  /**
   * Clears the cached records of the replica's storages. Its buffered writes may have to be synced to LevelDB first.
   */
  #resetCache(replica: Replica, done: () => void): void {
    const { state, stateSync } = this.#deps
    if (state.tryActivateIngested(replica.readableStorages)) done()
    else stateSync.start(() => this.#resetCache(replica, done))
  }

  #restore(
    bookkeeping: RangeMetadata,
    replica: Replica,
    done: (machine: RangeStateMachine | null, rows: readonly Row[]) => void,
  ): void {
    const { state, codec, limits } = this.#deps
    const machine = new RangeStateMachine(replica.range, bookkeeping, { ...codec, limits })
    restoreMachine(state, machine, (isIntact) => {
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

/** Whether another local replica has an overlapping span in the same storage. */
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
