/** Garbage collection of the large values of runs. */
import type { Bucket, BucketInfo } from '../../../../client/buckets/types.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import type { Version } from '../../../../common/base/ids.js'
import { FORMAT_OF_0_9 } from '../../../../common/base/library.js'
import { RANGE_BY_RANGE } from '../../../../common/base/range-by-range.js'
import { versionMs } from '../../../../common/base/version.js'
import { messageOf } from '../../../model/entity/calls/outcome.js'
import { type EntityTypeRow, keys, type ShardRecord } from '../../../model/entity/rows.js'
import type { ValueKey } from '../../../model/workflow/rows/large-values.js'
import type { AppPorts } from '../../base/ports.js'
import type { Shard } from '../../owner/shard.js'
import { HostLink } from '../../routing/link.js'
import type { Router } from '../../routing/router.js'
import { examineValues, isNeeded, START_WITHIN_MS } from '../../storage/values/liveness.js'
import { ValueStorage } from '../../storage/values/storage.js'
import { MARKER_AGE_MS_MAX } from '../../storage/values/writer.js'

/** After a pass, the sweep pauses for this long per value that it has kept, which bounds its share of the load. */
const PAUSE_MS_PER_VALUE = 20
/** The number of shard records that are read at once. */
const READS_MAX = 256

/** What a sweep of one bucket depends on, apart from time. */
interface SweepInputs {
  /** Differs after every write to a run of any workflow, because a child uses the bucket of its root. */
  readonly runs: string
  /** The store version of the bucket's marker, or 0. See `ValueWriter`. */
  readonly markerVersion: number
}

/**
 * Periodically deletes the large values that no run needs. A workflow is swept by the host to which its first shard is
 * assigned. A value that is not needed never becomes needed again, so two hosts that both sweep do no harm.
 *
 * `eraseValuesOf` is not enough, because a worker that was presumed lost may store a value after its run was erased.
 *
 * A bucket is *settled* once time alone can turn nothing in it into garbage. It is then skipped while its `SweepInputs`
 * stay the same, so that an idle host makes no scans.
 */
export class ValueSweeper {
  readonly #ports: AppPorts
  readonly #router: Router
  readonly #storage: ValueStorage
  #dueAtMs: number
  #pausedUntilMs = 0
  #keptCount = 0
  /** For each workflow whose bucket is settled, what had been read before its last sweep. */
  readonly #settled = new Map<string, SweepInputs>()
  #hasErasedRuns = false

  constructor(ports: AppPorts, router: Router, storage: ValueStorage) {
    this.#ports = ports
    this.#router = router
    this.#storage = storage
    this.#dueAtMs = ports.clock.monotonicMs() + ports.limits.timerIndexPeriodMs
  }

  /**
   * Makes a pass due at once. A deployed app that has woken only to erase runs may be asleep before the next period.
   */
  onRunsErased(): void {
    this.#hasErasedRuns = true
    this.#dueAtMs = 0
  }

  tick(): void {
    if (this.#ports.clock.monotonicMs() >= Math.max(this.#dueAtMs, this.#pausedUntilMs)) void this.#pass()
  }

  async #pass(): Promise<void> {
    const { clock, limits, logger } = this.#ports
    const { entityTypes, format } = this.#router.directory
    this.#keptCount = 0
    this.#dueAtMs = clock.monotonicMs() + limits.timerIndexPeriodMs
    // No second pass starts while this one is running.
    this.#pausedUntilMs = Number.POSITIVE_INFINITY
    const workflows = new Map(entityTypes.entries().filter(([, { category }]) => category === 'workflow'))
    const assigned = [...workflows.keys()].filter((workflow) => this.#isAssigned(workflow))
    // A host of 0.8.0 writes no marker. And erasures can make many passes a second, which would all find a change.
    const maySkip = assigned.length > 0 && format >= FORMAT_OF_0_9 && !this.#hasErasedRuns
    this.#hasErasedRuns = false
    const runs = maySkip ? await this.#readRuns(workflows).catch(() => null) : null
    for (const workflow of assigned) {
      await (runs === null ? this.#sweep(workflow) : this.#sweepUnlessSettled(workflow, runs)).catch((error: unknown) =>
        logger.log('debug', `the sweep of the large values of ${workflow} will be repeated: ${messageOf(error)}`),
      )
    }
    this.#pausedUntilMs = clock.monotonicMs() + PAUSE_MS_PER_VALUE * this.#keptCount
  }

  /** Every write to a shard rewrites its record. This includes the workflows that only other hosts have. */
  async #readRuns(workflows: ReadonlyMap<string, EntityTypeRow>): Promise<SweepInputs['runs']> {
    const { app } = this.#router.directory
    const shardKeys = [...workflows].flatMap(([type, { shards }]) =>
      Array.from({ length: shards }, (_, number) => keys.shardRecord({ app, type, number })),
    )
    const sequences: (number | undefined)[] = []
    for (let at = 0; at < shardKeys.length; at += READS_MAX) {
      const records = await this.#ports.db.getMany<ShardRecord>(shardKeys.slice(at, at + READS_MAX), RANGE_BY_RANGE)
      sequences.push(...records.map((record) => record?.sequence))
    }
    return JSON.stringify([[...workflows.keys()], sequences])
  }

  async #sweepUnlessSettled(workflow: string, runs: SweepInputs['runs']): Promise<void> {
    const { directory } = this.#router
    const markerVersion = (await this.#ports.db.getEntry(keys.lastValueStored(directory.app, workflow)))?.version ?? 0
    const settled = this.#settled.get(workflow)
    if (settled?.runs === runs && settled.markerVersion === markerVersion) return
    this.#settled.delete(workflow)
    // The lease of an unfinished upload ends sooner than an input's wait for its start.
    const mayBeStoring = directory.nowMs() < versionMs(markerVersion as Version) + MARKER_AGE_MS_MAX + START_WITHIN_MS
    const isFinal = await this.#sweep(workflow)
    if (isFinal && !mayBeStoring) this.#settled.set(workflow, { runs, markerVersion })
  }

  /** Returns whether it has examined all values, and runs need all that it has kept. */
  async #sweep(workflow: string): Promise<boolean> {
    const { directory } = this.#router
    const bucket = this.#storage.bucketOf(workflow)
    const deps = { db: this.#ports.db, app: directory.app, entityTypes: directory.entityTypes }
    let isFinal = true
    for await (const value of examineValues(deps, this.#storage, workflow, directory.nowMs())) {
      if (!this.#isAssigned(workflow)) return false
      if (value.isGarbage) await deleteUnchanged(bucket, value)
      else {
        this.#keptCount++
        isFinal &&= value.isNeeded
      }
    }
    await bucket.sweep()
    return isFinal
  }

  /** Whether this host sweeps the workflow. Every other host is reached through a `HostLink`. */
  #isAssigned(workflow: string): boolean {
    const host = this.#router.hostOf(workflow, 0)
    return host !== null && !(host instanceof HostLink)
  }
}

/**
 * Deletes the values of a run that has just been erased, without waiting for the sweeper. `lastVersion` is the store's
 * version of its last commit. A newer value is kept, because it may be the input of a new run with the same id.
 */
export async function eraseValuesOf(shard: Shard, id: string, lastVersion: number): Promise<void> {
  const { ports, router } = shard.host
  const { app, type: workflow } = shard.key
  const deps = { db: ports.db, app, entityTypes: router.directory.entityTypes }
  const bucket = new ValueStorage(ports.db, app).bucketOf(workflow)
  await shard.commits.flushed()
  let hasDeleted = false
  await shard.fetch(async () => {
    for await (const entry of bucket.scan({ prefix: [id], keysOnly: true })) {
      if (entry.version > lastVersion || (await isNeeded(deps, [workflow, ...(entry.key as ValueKey)]))) continue
      hasDeleted = true
      await deleteUnchanged(bucket, entry)
    }
    if (hasDeleted) await bucket.sweep()
  })
}

/** Keeps a value that was written again since it was examined, such as an input that was uploaded for another start. */
async function deleteUnchanged(bucket: Bucket, { key, version }: Pick<BucketInfo, 'key' | 'version'>): Promise<void> {
  await bucket.delete(key, { ifVersion: version }).catch((error: unknown) => {
    if (!(error instanceof HoldfastError && error.code === 'CONDITION_FAILED')) throw error
  })
}
