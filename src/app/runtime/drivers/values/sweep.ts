import { HoldfastError } from '../../../../common/base/errors.js'
import { messageOf } from '../../../model/entity/outcome.js'
import type { AppPorts } from '../../base/ports.js'
import { HostLink } from '../../routing/link.js'
import type { Router } from '../../routing/router.js'
import { examineValues } from '../../storage/values/liveness.js'
import type { ValueStorage } from '../../storage/values/storage.js'

/** After a pass, the sweep pauses for this long per value that it has kept, which bounds its share of the load. */
const PAUSE_MS_PER_VALUE = 20

/**
 * Periodically deletes the large values that no run needs. A workflow is swept by the host to which its first shard is
 * assigned. A value that is not needed never becomes needed again, so two hosts that both sweep do no harm.
 *
 * Erasing a run cannot delete its values instead: it does not know of those that its children or a zombie have stored.
 */
export class ValueSweeper {
  readonly #ports: AppPorts
  readonly #router: Router
  readonly #storage: ValueStorage
  #dueAtMs: number
  #pausedUntilMs = 0
  #keptCount = 0

  constructor(ports: AppPorts, router: Router, storage: ValueStorage) {
    this.#ports = ports
    this.#router = router
    this.#storage = storage
    this.#dueAtMs = ports.clock.monotonicMs() + ports.limits.timerIndexPeriodMs
  }

  /** A deployed app that has woken only to erase runs may be asleep again before the next period. */
  onRunsErased(): void {
    this.#dueAtMs = 0
  }

  tick(): void {
    if (this.#ports.clock.monotonicMs() >= Math.max(this.#dueAtMs, this.#pausedUntilMs)) void this.#pass()
  }

  async #pass(): Promise<void> {
    const { clock, limits, logger } = this.#ports
    this.#keptCount = 0
    this.#dueAtMs = clock.monotonicMs() + limits.timerIndexPeriodMs
    this.#pausedUntilMs = Number.POSITIVE_INFINITY
    for (const [workflow, { category }] of [...this.#router.directory.entityTypes]) {
      if (category !== 'workflow' || !this.#isAssigned(workflow)) continue
      await this.#sweep(workflow).catch((error: unknown) =>
        logger.log('debug', `the sweep of the large values of ${workflow} will be repeated: ${messageOf(error)}`),
      )
    }
    this.#pausedUntilMs = clock.monotonicMs() + PAUSE_MS_PER_VALUE * this.#keptCount
  }

  async #sweep(workflow: string): Promise<void> {
    const { directory } = this.#router
    const bucket = this.#storage.bucketOf(workflow)
    const deps = { db: this.#ports.db, app: directory.app, entityTypes: directory.entityTypes }
    for await (const { key, version, isGarbage } of examineValues(deps, this.#storage, workflow, directory.nowMs())) {
      if (!this.#isAssigned(workflow)) return
      if (!isGarbage) {
        this.#keptCount++
        continue
      }
      // An input may just have been uploaded again, for another start.
      await bucket.delete(key, { ifVersion: version }).catch((error: unknown) => {
        if (!(error instanceof HoldfastError && error.code === 'CONDITION_FAILED')) throw error
      })
    }
    await bucket.sweep()
  }

  #isAssigned(workflow: string): boolean {
    const host = this.#router.hostOf(workflow, 0)
    return host !== null && !(host instanceof HostLink)
  }
}
