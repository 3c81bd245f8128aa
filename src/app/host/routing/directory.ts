import type { HoldfastError } from '../../../common/base/errors.js'
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import type { Holdfast } from '../../../client/types.js'
import { type HostRow, type EntityTypeRow, keys, type RowKey } from '../../entity/rows.js'
import type { AppPorts } from '../ports.js'
import { coalesced } from '../timing.js'

/** Hosts write their rows this often, and everybody reads them. */
export const HEARTBEAT_MS = 1_000
/** A host whose row is this much older than the newest one is gone. */
export const HOST_EXPIRY_MS = 3_000
const DELETED_AFTER_MS = 60_000
const TIME_SAMPLES = 8
const CLOCK_WARNING_MS = 10_000

export interface AppRegistry {
  /** By name, with the cluster time of the row. */
  readonly hosts: ReadonlyMap<string, HostRow & { readonly writtenMs: number }>
  readonly entityTypes: ReadonlyMap<string, EntityTypeRow>
  /** The version at which the last host left; 0: none has. */
  readonly leftAt: number
}

/** The hosts and kinds of an app. */
export async function readAppRegistry(db: Holdfast, app: string): Promise<AppRegistry> {
  const hosts = new Map<string, HostRow & { writtenMs: number }>()
  const entityTypes = new Map<string, EntityTypeRow>()
  let leftAt = 0
  for await (const { key, value, version } of db.scan({ start: keys.entityTypes(app), end: [...keys.hostsLeft(app), 0] })) {
    const [, table, name] = key as RowKey
    if (table === 'hosts')
      hosts.set(name as string, { ...(value as HostRow), writtenMs: versionMs(version as Version) })
    if (table === 'hostsLeft') leftAt = version
    if (table === 'hostedTypes') entityTypes.set(name as string, value as EntityTypeRow)
  }
  return { hosts, entityTypes, leftAt }
}

/** Which hosts are alive, and the cluster's time. Both follow from the versions of the hosts' rows, not from a clock. */
export class Directory {
  readonly app: string
  /** The name under which this process has published itself. */
  self: string | null = null
  /** The hosts that are alive. */
  hosts: AppRegistry['hosts'] = new Map()
  entityTypes: AppRegistry['entityTypes'] = new Map()
  /** Resolves after a read that began after the call. */
  readonly refresh = coalesced(async () => this.#applyRegistry(await readAppRegistry(this.#ports.db, this.app)))
  readonly #ports: AppPorts
  readonly #onChange: () => void
  /** Cluster time minus monotonic time. Each is too low by the time that its version took to get here. */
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

  /** Whole milliseconds; a little behind the cluster, never ahead. */
  nowMs(): number {
    return Math.floor(this.#ports.clock.monotonicMs() + this.#offsetMs)
  }

  /** For a process that writes no row: those of hosts tell the time only while one of them runs. */
  async syncTime(): Promise<void> {
    const { version } = await this.#ports.db.batch([{ check: keys.hosts(this.app, ''), ifAbsent: true }])
    this.#sampleTime(versionMs(version as Version))
  }

  /** Writes the row of this host. */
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
   * Deletes the row of this host. Others may never have read it, and must still look for the timers in its groups: so a
   * trace stays (test: 'timers fire in time that a host has set which came and went between two looks of the others').
   */
  async withdraw(name: string, timeout: number): Promise<void> {
    const marker = { put: keys.hostsLeft(this.app), value: null, codec: 'msgpack' } as const
    const { db } = this.#ports
    const key = keys.hosts(this.app, name)
    await db.batch([{ delete: key }, marker], { timeout }).catch((error: HoldfastError) => {
      // A full store takes only deletes. Nor would the row grow old, as nobody can write a newer one.
      if (error.code !== 'DISK_FULL') throw error
      return db.delete(key, { timeout })
    })
  }

  #onPublished(name: string, ms: number): void {
    const { clock, logger } = this.#ports
    const seconds = (of: number) => Math.round(Math.abs(of) / 1_000)
    this.#sampleTime(ms)
    if (ms - this.#publishedMs > HOST_EXPIRY_MS) {
      const advice =
        'nothing is lost; if that was not meant, look for a blocked process or a store that is out of reach'
      const what = `host ${name} did not report for ${seconds(ms - this.#publishedMs)} s, so others may have had its groups`
      logger.log('warn', `${what}: ${advice}`)
      this.#onChange()
    }
    this.#publishedMs = ms
    const aheadMs = clock.wallMs() - this.nowMs()
    const wasSkewed = this.#isClockSkewed
    this.#isClockSkewed = Math.abs(aheadMs) > CLOCK_WARNING_MS
    if (wasSkewed || !this.#isClockSkewed) return
    const what = `the clock of this machine is ${seconds(aheadMs)} s ${aheadMs > 0 ? 'ahead of' : 'behind'} the cluster's`
    logger.log('warn', `${what}: set it right. Timers and turn.nowMs do not depend on it`)
  }

  #sampleTime(ms: number): void {
    if (this.#offsetsMs.push(ms - this.#ports.clock.monotonicMs()) > TIME_SAMPLES) this.#offsetsMs.shift()
    this.#offsetMs = Math.max(...this.#offsetsMs)
  }

  #applyRegistry({ hosts, entityTypes, leftAt }: AppRegistry): void {
    const before = this.hosts
    const newestMs = Math.max(this.#newestMs, ...[...hosts.values()].map(({ writtenMs }) => writtenMs))
    if (newestMs > this.#newestMs) this.#sampleTime(newestMs)
    // After a pause of the store the first host that writes must not make all others look gone.
    const hasPaused = newestMs - this.#newestMs > HOST_EXPIRY_MS - HEARTBEAT_MS
    if (hasPaused) this.#resumedMs = newestMs
    this.#newestMs = newestMs
    const alive = [...hosts].filter(([name, { writtenMs }]) => {
      if (writtenMs < newestMs - DELETED_AFTER_MS) this.#hostToDelete = name
      return Math.max(writtenMs, before.has(name) ? this.#resumedMs : 0) >= newestMs - HOST_EXPIRY_MS
    })
    if (hasPaused) this.#hostToDelete = undefined
    this.hosts = new Map(alive)
    this.entityTypes = entityTypes
    const haveChanged = leftAt !== this.#leftAt || alive.length !== before.size
    this.#leftAt = leftAt
    if (hasPaused || haveChanged || alive.some(([name]) => !before.has(name))) this.#onChange()
  }
}
