import type { LogIndex, NodeId, RangeId } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Clock, Logger } from '../../../../common/base/ports.js'
import type { PurgeRecord } from '../../../storage/purge-record.js'
import type { StateStore, Wal } from '../../../storage/types.js'
import type { WalWriter } from '../../base/log/wal-writer.js'
import type { DiskSpace } from '../../node/disk-space.js'
import type { StateSync } from '../../node/state/state-sync.js'
import type { Replica } from '../../replica/replica.js'

/** Nodes that were started together purge at different times: each id shortens the interval by one more step. */
const STAGGER = { steps: 10, stepFraction: 1 / 50 }
/** While the first pass waits, `WalCompactor` may copy old entries to the new segment. The second removes that one. */
const WAL_PASSES = 2
/** A purge that has failed is repeated after this fraction of the interval. */
const RETRY_FRACTION = 1 / 100

export interface PurgerDeps {
  readonly self: NodeId
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly wal: Pick<Wal, 'endSegment'>
  readonly writer: Pick<WalWriter, 'whenDurable'>
  readonly stateSync: Pick<StateSync, 'start'>
  readonly state: Pick<StateStore, 'deleteCount' | 'purge'>
  readonly diskSpace: Pick<DiskSpace, 'isFull'>
  readonly purgeRecord: PurgeRecord
  readonly limits: Limits
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>
  readonly logger: Logger
}

/**
 * Removes the bytes of deleted rows from a node's files every few days. Otherwise only further writes would replace WAL
 * segments and tables, and erased data would stay on an idle node for ever. A purge has these steps:
 *
 * 1. Start a new WAL segment, and note where each Raft log ends.
 * 2. Give the other replicas time to fetch those entries. Then truncate the logs there, even if a replica is still
 *   behind, which deletes the older segments.
 * 3. Rewrite the files of the state store.
 *
 * A purge is skipped if this process has completed one and has deleted nothing since.
 */
export class Purger {
  readonly #deps: PurgerDeps
  readonly #intervalMs: number
  /** The next step and its monotonic time. Null while a step is running. */
  #next: { readonly atMs: number; run(): void } | null = null
  /** The state store's `deleteCount` at the start of the last purge that succeeded. */
  #purgedDeleteCount: number | null = null

  constructor(deps: PurgerDeps) {
    this.#deps = deps
    const { self, limits, clock, purgeRecord } = deps
    this.#intervalMs = limits.purgeIntervalMs * (1 - (self % STAGGER.steps) * STAGGER.stepFraction)
    const nowMs = clock.wallMs()
    // A time in the future comes from a wrong clock, and would postpone the purge at every restart.
    const lastMs = Math.min(purgeRecord.lastMs ?? nowMs, nowMs)
    if (lastMs !== purgeRecord.lastMs) purgeRecord.save(lastMs)
    this.#schedule(lastMs + this.#intervalMs - nowMs, () => this.#begin())
  }

  /** Whether `poll` has work. A purge needs free space, and must not touch what is left after files were lost. */
  get isWaiting(): boolean {
    const { clock, diskSpace, self } = this.#deps
    return this.#next !== null && clock.monotonicMs() >= this.#next.atMs && !diskSpace.isFull(self)
  }

  poll(): void {
    const next = this.#next
    this.#next = null
    next?.run()
  }

  #schedule(delayMs: number, run: () => void): void {
    this.#next = { atMs: this.#deps.clock.monotonicMs() + delayMs, run }
  }

  #begin(): void {
    const { state, clock, purgeRecord, logger } = this.#deps
    const { deleteCount } = state
    const started = { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() }
    const finish = (): void => {
      this.#purgedDeleteCount = deleteCount
      purgeRecord.save(started.wallMs)
      this.#schedule(started.monotonicMs + this.#intervalMs - clock.monotonicMs(), () => this.#begin())
    }
    if (deleteCount === this.#purgedDeleteCount) return finish()
    this.#purgeWal(WAL_PASSES, () =>
      state.purge((isPurged) => {
        if (!isPurged) return this.#schedule(RETRY_FRACTION * this.#intervalMs, () => this.#begin())
        logger.log('info', "purged deleted data from the node's files")
        finish()
      }),
    )
  }

  #purgeWal(passes: number, done: () => void): void {
    const { wal, writer, replicas, stateSync, limits } = this.#deps
    if (passes === 0) return done()
    wal.endSegment()
    writer.whenDurable(() => {
      const ends = new Map<RangeId, LogIndex>()
      for (const { range, raft } of replicas.values()) ends.set(range, raft.lastIndex)
      this.#schedule(limits.historyRetentionMs, () => {
        for (const [range, end] of ends) replicas.get(range)?.releaseLogUpTo(end)
        stateSync.start(() => this.#schedule(0, () => this.#purgeWal(passes - 1, done)))
      })
    })
  }
}
