/** Garbage collection of the large values of runs. */
import type { Bucket, BucketInfo } from '../../../../client/buckets/types.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { messageOf } from '../../../model/entity/calls/outcome.js'
import type { ValueKey } from '../../../model/workflow/rows/large-values.js'
import type { AppPorts } from '../../base/ports.js'
import type { Shard } from '../../owner/shard.js'
import { HostLink } from '../../routing/link.js'
import type { Router } from '../../routing/router.js'
import { examineValues, isNeeded, START_WITHIN_MS } from '../../storage/values/liveness.js'
import { ValueStorage } from '../../storage/values/storage.js'

/** After a pass, the sweep pauses for this long per value that it has kept, which bounds its share of the load. */
const PAUSE_MS_PER_VALUE = 20

/**
 * Periodically deletes the large values that no run needs. A workflow is swept by the host to which its first shard is
 * assigned. A value that is not needed never becomes needed again, so two hosts that both sweep do no harm.
 *
 * `eraseValuesOf` is not enough, because a worker that was presumed lost may store a value after its run was erased.
 */
export class ValueSweeper {
  readonly #ports: AppPorts
  readonly #router: Router
  readonly #storage: ValueStorage
  #dueAtMs: number
  #pausedUntilMs = 0
  #keptCount = 0
  /**
   * For each workflow whose bucket was empty, the monotonic time until which it is skipped, unless a run changes. A caller
   * can upload an input without changing any run, so the bucket is swept again by the time that one could be garbage.
   */
  readonly #skippedUntilMs = new Map<string, number>()
  #hasSkipped = false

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
    this.#skippedUntilMs.clear()
    this.#dueAtMs = 0
  }

  /** Called within a period of a write to any workflow's shard, by any host. A child uses the bucket of its root. */
  onRunsChanged(): void {
    this.#skippedUntilMs.clear()
    if (this.#hasSkipped) this.#dueAtMs = 0
  }

  tick(): void {
    if (this.#ports.clock.monotonicMs() >= Math.max(this.#dueAtMs, this.#pausedUntilMs)) void this.#pass()
  }

  async #pass(): Promise<void> {
    const { clock, limits, logger } = this.#ports
    this.#keptCount = 0
    this.#hasSkipped = false
    this.#dueAtMs = clock.monotonicMs() + limits.timerIndexPeriodMs
    // No second pass starts while this one is running.
    this.#pausedUntilMs = Number.POSITIVE_INFINITY
    for (const [workflow, { category }] of [...this.#router.directory.entityTypes]) {
      if (category !== 'workflow' || !this.#isAssigned(workflow)) continue
      if (clock.monotonicMs() < (this.#skippedUntilMs.get(workflow) ?? 0)) {
        this.#hasSkipped = true
        continue
      }
      // This is set first, so that a change during the sweep removes it.
      this.#skippedUntilMs.set(workflow, clock.monotonicMs() + START_WITHIN_MS)
      await this.#sweep(workflow).catch((error: unknown) => {
        this.#skippedUntilMs.delete(workflow)
        logger.log('debug', `the sweep of the large values of ${workflow} will be repeated: ${messageOf(error)}`)
      })
    }
    this.#pausedUntilMs = clock.monotonicMs() + PAUSE_MS_PER_VALUE * this.#keptCount
  }

  async #sweep(workflow: string): Promise<void> {
    const { directory } = this.#router
    const bucket = this.#storage.bucketOf(workflow)
    const deps = { db: this.#ports.db, app: directory.app, entityTypes: directory.entityTypes }
    for await (const { key, version, isGarbage } of examineValues(deps, this.#storage, workflow, directory.nowMs())) {
      this.#skippedUntilMs.delete(workflow)
      if (!this.#isAssigned(workflow)) return
      if (!isGarbage) {
        this.#keptCount++
        continue
      }
      await deleteUnchanged(bucket, { key, version })
    }
    await bucket.sweep()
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
