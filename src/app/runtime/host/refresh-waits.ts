import { isRefreshing } from '../../model/entity/indexes/progress.js'
import { indexingCodeOf } from '../owner/indexes/shard-indexes.js'
import type { HostServices } from '../owner/services.js'
import type { LocalHost } from '../routing/router.js'
import { describeRefresh } from '../storage/indexes/status.js'
import { readShardRecords } from '../storage/inspect/lists.js'

const WAIT_MS_MAX = 2_000
const POLL_INTERVAL_MS = 100

/**
 * Holds back a new host's first reads of a type's indexes, whose entries may be from before one of its migrations.
 *
 * Meanwhile the shards refresh them: they load each entity, and make an index unreadable if an entry has changed. The
 * wait is bounded, because most migrations change no entry, and must not take a large type's lists down (decision
 * 0110).
 */
export class RefreshWaits {
  readonly #host: HostServices & LocalHost
  readonly #waitsByType = new Map<string, Promise<void>>()

  constructor(host: HostServices & LocalHost) {
    this.#host = host
  }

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
    while (await this.#isRefreshing(type)) {
      if (clock.monotonicMs() >= untilMs) return logger.log('warn', describeRefresh(`each index of ${type}`))
      await new Promise<void>((resolve) => clock.setTimer(POLL_INTERVAL_MS, resolve))
    }
  }

  async #isRefreshing(type: string): Promise<boolean> {
    const { definitions, ports, router } = this.#host
    const { app, indexes } = router.directory
    const catalog = indexes.get(type)
    if (catalog === undefined) return false
    const definition = definitions.get(type)!
    const code = indexingCodeOf(this.#host, definition)
    const records = await readShardRecords(ports.db, { app, type, shards: definition.shards })
    return records.some((record) => record?.indexes !== undefined && isRefreshing(record.indexes, catalog, code))
  }
}
