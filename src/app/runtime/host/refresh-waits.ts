import { awaitsMigration } from '../../model/entity/indexes/migration.js'
import { isRefreshing } from '../../model/entity/indexes/progress.js'
import { indexingCodeOf } from '../owner/indexes/shard-indexes.js'
import type { HostServices } from '../owner/services.js'
import type { LocalHost } from '../routing/router.js'
import { IndexNotReadyError } from '../storage/indexes/read.js'
import { describeRefresh } from '../storage/indexes/status.js'
import { readShardRecords } from '../storage/inspect/lists.js'

const WAIT_MS_MAX = 2_000
const POLL_INTERVAL_MS = 100

/**
 * Holds back a new host's first reads of a type's indexes, whose entries may be from before one of its migrations.
 *
 * Meanwhile the shards refresh them: they load each entity, and make an index unreadable if an entry has changed. After
 * a new or edited migration, reads fail until the refresh has ended. The refresh that any other release or restart causes
 * only delays them, because what the migrations call is nearly always the same (decision 0135).
 */
export class RefreshWaits {
  readonly #host: HostServices & LocalHost
  readonly #waitsByType = new Map<string, Promise<void>>()

  constructor(host: HostServices & LocalHost) {
    this.#host = host
  }

  /** @throws IndexNotReadyError */
  wait(type: string): Promise<void> {
    const known = this.#waitsByType.get(type)
    if (known !== undefined) return known
    if (!this.#host.definitions.has(type)) return Promise.resolve()
    const wait = this.#poll(type)
    this.#waitsByType.set(type, wait)
    wait.catch(() => this.#waitsByType.delete(type))
    return wait
  }

  async #poll(type: string): Promise<void> {
    const { clock, logger } = this.#host.ports
    const untilMs = clock.monotonicMs() + WAIT_MS_MAX
    for (;;) {
      const refresh = await this.#readRefresh(type)
      if (refresh === 'none') return
      if (clock.monotonicMs() >= untilMs) {
        if (refresh === 'migration') throw notMigratedError(type)
        return logger.log('warn', describeRefresh(`each index of ${type}`))
      }
      await new Promise<void>((resolve) => clock.setTimer(POLL_INTERVAL_MS, resolve))
    }
  }

  async #readRefresh(type: string): Promise<'none' | 'release' | 'migration'> {
    const { definitions, ports, router } = this.#host
    const { app, indexes } = router.directory
    const catalog = indexes.get(type)
    if (catalog === undefined) return 'none'
    const definition = definitions.get(type)!
    const code = indexingCodeOf(this.#host, definition)
    const records = await readShardRecords(ports.db, { app, type, shards: definition.shards })
    const shards = records.flatMap((record) => record?.indexes ?? [])
    if (shards.some((progress) => awaitsMigration(progress, definition))) return 'migration'
    return shards.some((progress) => isRefreshing(progress, catalog, code)) ? 'release' : 'none'
  }
}

function notMigratedError(type: string): IndexNotReadyError {
  const problem = `the index of ${type} is not ready: its entries are being compared with the migrated states`
  return new IndexNotReadyError(`${problem}. Retry later, or await the index's ready()`)
}
