import type { Holdfast } from '../../../client/types.js'
import type { HoldfastError } from '../../../common/base/errors.js'
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import { type EntityTypeRow, type HostRow, keys, type RowKey } from '../../entity/rows.js'
import type { AppPorts } from '../ports.js'
import { coalesced } from '../timing.js'

/** The interval at which hosts rewrite their rows, and at which all processes read them. */
export const HEARTBEAT_MS = 1_000
/** A host is considered dead if its row is this much older than the newest host row. */
export const HOST_EXPIRY_MS = 3_000
const DELETED_AFTER_MS = 60_000
const TIME_SAMPLES = 8
const CLOCK_WARNING_MS = 10_000

export interface AppRegistry {
  /** The host rows by name, each with the cluster time at which it was written. */
  readonly hosts: ReadonlyMap<string, HostRow & { readonly writtenMs: number }>
  readonly entityTypes: ReadonlyMap<string, EntityTypeRow>
  /** The store version at which a host last left gracefully, or 0 if none has. */
  readonly leftAt: number
}

/** Reads the registered hosts and entity types of an app in one scan. */
export async function readAppRegistry(db: Holdfast, app: string): Promise<AppRegistry> {
  const hosts = new Map<string, HostRow & { writtenMs: number }>()
  const entityTypes = new Map<string, EntityTypeRow>()
  let leftAt = 0
  for await (const { key, value, version } of db.scan({
    start: keys.entityTypes(app),
    end: [...keys.hostsLeft(app), 0],
  })) {
    const [, table, name] = key as RowKey
    if (table === 'hosts')
      hosts.set(name as string, { ...(value as HostRow), writtenMs: versionMs(version as Version) })
    if (table === 'hostsLeft') leftAt = version
    if (table === 'hostedTypes') entityTypes.set(name as string, value as EntityTypeRow)
  }
  return { hosts, entityTypes, leftAt }
}

/**
 * Tracks which hosts of an app are alive, and estimates the cluster's time. Both are derived from the store versions of
 * the hosts' heartbeat rows, so they do not depend on this machine's wall clock.
 */
export class Directory {
  readonly app: string
  /** The name under which this process has published itself. */
  self: string | null = null
  /** The hosts that are alive. */
  hosts: AppRegistry['hosts'] = new Map()
  /** The hosts that run tasks. Each stays listed for its liveness timeout after it has dropped out of `hosts`. */
  workers: AppRegistry['hosts'] = new Map()
  entityTypes: AppRegistry['entityTypes'] = new Map()
  /** Reloads the registry. Resolves after a read that started after this call. */
  readonly refresh = coalesced(async () => this.#applyRegistry(await readAppRegistry(this.#ports.db, this.app)))
  readonly #ports: AppPorts
  readonly #onChange: () => void
  /** Recent samples of cluster time minus monotonic time. Latency makes each too low, so the maximum is used. */
  readonly #offsetsMs: number[] = []
  #offsetMs = 0
  #newestMs = 0
  #resumedMs = 0
  #leftAt = 0
  #publishedMs = Number.POSITIVE_INFINITY
  #isClockSkewed = false
  #hostToDelete: string | undefined

  constructor(ports: AppPorts, app: string, onChange: () => void) {
    this.#ports = ports
    this.app = app
    this.#onChange = onChange
  }

  /** Returns the estimated cluster time in whole milliseconds. It lags slightly, and is never ahead. */
  nowMs(): number {
    return Math.floor(this.#ports.clock.monotonicMs() + this.#offsetMs)
  }

  /**
   * Samples the cluster time with an empty write. A non-host needs this because host rows are stale if no host is
   * running.
   */
  async syncTime(): Promise<void> {
    const { version } = await this.#ports.db.batch([{ check: keys.hosts(this.app, ''), ifAbsent: true }])
    this.#sampleTime(versionMs(version as Version))
  }

  /** Writes this host's heartbeat row, and deletes the row of at most one long-dead host. */
  async publish(name: string, row: HostRow): Promise<void> {
    const { db } = this.#ports
    const obsolete = this.#hostToDelete === undefined || this.#hostToDelete === name ? [] : [this.#hostToDelete]
    this.#hostToDelete = undefined
    this.self = name
    const { version } = await db.batch([
      { put: keys.hosts(this.app, name), value: row, codec: 'msgpack' },
      ...obsolete.map((other) => ({ delete: keys.hosts(this.app, other) })),
    ])
    this.#onPublished(name, versionMs(version as Version))
  }

  /**
   * Deletes this host's row and rewrites the `hostsLeft` marker. Other hosts may never have seen a short-lived host,
   * and the marker tells them to check its former shards for timers.
   */
  async withdraw(name: string, timeout: number): Promise<void> {
    const marker = { put: keys.hostsLeft(this.app), value: null, codec: 'msgpack' } as const
    const { db } = this.#ports
    const key = keys.hosts(this.app, name)
    await db.batch([{ delete: key }, marker], { timeout }).catch((error: HoldfastError) => {
      // A full store accepts only deletes. The row would not expire either, because no host can write a newer one.
      if (error.code !== 'DISK_FULL') throw error
      return db.delete(key, { timeout })
    })
  }

  #onPublished(name: string, ms: number): void {
    const { clock, logger } = this.#ports
    const seconds = (of: number) => Math.round(Math.abs(of) / 1_000)
    this.#sampleTime(ms)
    if (ms - this.#publishedMs > HOST_EXPIRY_MS) {
      const advice = 'no data is lost; if this is unexpected, check for a blocked process or an unreachable store'
      const what = `host ${name} sent no heartbeat for ${seconds(ms - this.#publishedMs)} s, so other hosts may have claimed its shards`
      logger.log('warn', `${what}: ${advice}`)
      this.#onChange()
    }
    this.#publishedMs = ms
    const aheadMs = clock.wallMs() - this.nowMs()
    const wasSkewed = this.#isClockSkewed
    this.#isClockSkewed = Math.abs(aheadMs) > CLOCK_WARNING_MS
    if (wasSkewed || !this.#isClockSkewed) return
    const what = `the clock of this machine is ${seconds(aheadMs)} s ${aheadMs > 0 ? 'ahead of' : 'behind'} the cluster's`
    logger.log('warn', `${what}: synchronize it. Timers and ctx.nowMs do not depend on it`)
  }

  #sampleTime(ms: number): void {
    if (this.#offsetsMs.push(ms - this.#ports.clock.monotonicMs()) > TIME_SAMPLES) this.#offsetsMs.shift()
    this.#offsetMs = Math.max(...this.#offsetsMs)
  }

  #applyRegistry({ hosts, entityTypes, leftAt }: AppRegistry): void {
    const before = this.hosts
    const newestMs = Math.max(this.#newestMs, ...[...hosts.values()].map(({ writtenMs }) => writtenMs))
    if (newestMs > this.#newestMs) this.#sampleTime(newestMs)
    // After a store outage, the first host to write a heartbeat must not make all the others look dead.
    const hasPaused = newestMs - this.#newestMs > HOST_EXPIRY_MS - HEARTBEAT_MS
    if (hasPaused) this.#resumedMs = newestMs
    this.#newestMs = newestMs
    const alive = [...hosts].filter(([name, { writtenMs, livenessTimeoutMs }]) => {
      if (writtenMs + livenessTimeoutMs < newestMs - DELETED_AFTER_MS) this.#hostToDelete = name
      return Math.max(writtenMs, before.has(name) ? this.#resumedMs : 0) >= newestMs - HOST_EXPIRY_MS
    })
    if (hasPaused) this.#hostToDelete = undefined
    this.hosts = new Map(alive)
    const workersBefore = this.workers
    const workers = [...hosts].filter(([name, { writtenMs, livenessTimeoutMs }]) => {
      const isRecent = this.hosts.has(name) || writtenMs + livenessTimeoutMs >= newestMs - HOST_EXPIRY_MS
      return livenessTimeoutMs > 0 && isRecent
    })
    this.workers = new Map(workers)
    this.entityTypes = entityTypes
    const haveChanged = leftAt !== this.#leftAt || alive.length !== before.size || workers.length !== workersBefore.size
    this.#leftAt = leftAt
    if (hasPaused || haveChanged || alive.some(([name]) => !before.has(name))) this.#onChange()
  }
}
