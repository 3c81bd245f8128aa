import type { BatchOperation, Holdfast } from '../../../client/types.js'
import type { HoldfastError } from '../../../common/base/errors.js'
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import { keys, registryChange } from '../../model/entity/rows.js'
import type { RegisteredHost } from './registry.js'

/** The interval at which hosts write heartbeats, and at which all processes check the registry for changes. */
export const HEARTBEAT_MS = 1_000
/** A host expires if it has written no heartbeat for this long. */
export const HOST_EXPIRY_MS = 3_000
/**
 * The rows of an expired host are kept while its tasks may still be running (its liveness timeout), and then for this
 * long, so that operators can see it.
 */
const DELETED_AFTER_MS = 60_000
/** Each host has two monitors, because one of them may have a slow connection to the store. */
const MONITORED_HOSTS = 2

type NamedHost = readonly [name: string, row: RegisteredHost]

/**
 * Finds hosts whose heartbeats have stopped, and marks them as expired by setting `silentSinceMs` in their rows of the
 * app's registry. Every host runs this. The live hosts form a ring by name, in which each monitors the heartbeats of
 * the next two. So the number of reads per host is constant while nothing fails.
 */
export class FailureDetector {
  readonly #db: Holdfast
  readonly #app: string
  /** The cluster time of this host's last heartbeat. It serves as "now", so nobody expires while the store is down. */
  #heartbeatMs = 0
  /** The cluster time since which this host's heartbeats have had no gap. */
  #steadySinceMs = 0

  constructor(db: Holdfast, app: string) {
    this.#db = db
    this.#app = app
  }

  onOwnHeartbeat(ms: number): void {
    // Two heartbeats that are over 2 s apart count as a gap. One second more, and this host could have expired.
    if (ms - this.#heartbeatMs > HOST_EXPIRY_MS - HEARTBEAT_MS) this.#steadySinceMs = ms
    this.#heartbeatMs = ms
  }

  /** Expires silent hosts, and deletes those that expired long ago. Returns whether it changed the registry. */
  async check(self: string, hosts: ReadonlyMap<string, RegisteredHost>): Promise<boolean> {
    const ring = [...[...hosts].filter(([name]) => name > self), ...[...hosts].filter(([name]) => name < self)]
    const live = ring.filter(([, { silentSinceMs }]) => silentSinceMs === null)
    // Each host deletes the expired hosts between itself and the next live one, so that only one host tries.
    const expiredSuccessors = live.length === 0 ? ring : ring.slice(0, ring.indexOf(live[0]!))
    const changes = [...(await this.#expirations(live)), ...this.#deletions(expiredSuccessors)]
    return (await Promise.all(changes.map((change) => this.#tryChange(change)))).includes(true)
  }

  async #expirations(live: readonly NamedHost[]): Promise<BatchOperation[][]> {
    const lateBeforeMs = this.#heartbeatMs - HOST_EXPIRY_MS
    const isSteady = this.#steadySinceMs < lateBeforeMs
    const findLate = async (hosts: readonly NamedHost[]) =>
      (await Promise.all(hosts.map((host) => this.#readHeartbeat(host)))).filter(({ ms }) => ms < lateBeforeMs)
    if ((await findLate(live.slice(0, MONITORED_HOSTS))).length === 0) return []
    // A late host has not monitored its own successors either, so check all hosts.
    const late = await findLate(live)
    // If our own heartbeats had a recent gap, a store outage may have silenced all hosts at once, and they need time to
    // come back. The last heartbeat of any late host then shows about when the outage began. Expire only the hosts that
    // had already been silent for `HOST_EXPIRY_MS` by then.
    const expiredBeforeMs = isSteady ? lateBeforeMs : Math.max(...late.map(({ ms }) => ms)) - HOST_EXPIRY_MS
    return late
      .filter(({ ms }) => ms < expiredBeforeMs)
      .map(({ host: [name, { version, ...row }], heartbeatVersion, ms }) => [
        { check: keys.heartbeat(this.#app, name), ifVersion: heartbeatVersion },
        { check: keys.hosts(this.#app, name), ifVersion: version },
        { put: keys.hosts(this.#app, name), value: { ...row, silentSinceMs: ms }, codec: 'msgpack' },
      ])
  }

  #deletions(expired: readonly NamedHost[]): BatchOperation[][] {
    return expired
      .filter(([, row]) => row.silentSinceMs! + row.livenessTimeoutMs + DELETED_AFTER_MS < this.#heartbeatMs)
      .map(([name, { version }]) => [
        { check: keys.hosts(this.#app, name), ifVersion: version },
        { delete: keys.hosts(this.#app, name) },
        { delete: keys.heartbeat(this.#app, name) },
      ])
  }

  async #readHeartbeat(host: NamedHost) {
    const heartbeatVersion = (await this.#db.getEntry(keys.heartbeat(this.#app, host[0])))?.version ?? 0
    return { host, heartbeatVersion, ms: versionMs(heartbeatVersion as Version) }
  }

  /** Returns false if the host has come back, or another monitor was faster. */
  async #tryChange(change: readonly BatchOperation[]): Promise<boolean> {
    try {
      await this.#db.batch([...change, registryChange(this.#app)])
      return true
    } catch (error) {
      if ((error as HoldfastError).code !== 'CONDITION_FAILED') throw error
      return false
    }
  }
}
