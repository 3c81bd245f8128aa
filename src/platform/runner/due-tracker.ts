import { type Due, DueReader, readRegistry, readRegistryVersion } from '../../app/for-runners.js'
import type { Holdfast } from '../../client/types.js'
import type { Manifest } from '../deploy/manifest.js'
import type { Plan } from '../deploy/rows.js'

const RETRY_MS = 1_000
/** After this many failed reads in a row the app is woken, so that one unreadable shard does not hold up the others. */
const FAILURES_MAX = 15
const AWAKE_INTERVAL_MS = 5_000
const ASLEEP_INTERVAL_MS = 60_000
const FULL_READ_INTERVAL_MS = 3_600_000
/** For this long, a host that was lost with its runner is expected to come back from a pause and commit. */
const LOST_HOST_MS = 86_400_000

/**
 * Keeps an app's next due time current. A read is not a snapshot, so it proves nothing while a host may commit. It is
 * therefore repeated after every host has gone, and periodically for hosts that the scaler does not know about.
 */
export class DueTracker {
  /** The app's due work, or null while it is unknown. Callers must not treat null as an idle app. */
  due: Due | null = null
  /** The cluster time from which `maybeRead` reads again. */
  nextReadMs = 0
  readonly #db: Holdfast
  readonly #app: string
  readonly #reader: DueReader
  #epoch = 0
  #isReading = false
  #failures = 0
  /** Set if the last full read found no live host. A host registers before it commits, which changes the version. */
  #vacancy: { readonly registryVersion: number; readonly untilMs: number } | null = null

  constructor(db: Holdfast, app: string) {
    this.#db = db
    this.#app = app
    this.#reader = new DueReader(db, app)
  }

  /** Discards what is known, including the result of a read in progress. */
  invalidate(): void {
    this.#epoch++
    this.due = null
    this.#vacancy = null
    this.nextReadMs = 0
  }

  /** Reads the due time if it is time to. Returns whether it did. */
  async maybeRead(manifest: Manifest, plan: Plan, nowMs: number): Promise<boolean> {
    if (this.#isReading || nowMs < this.nextReadMs) return false
    const epoch = this.#epoch
    this.#isReading = true
    this.nextReadMs = nowMs + RETRY_MS
    try {
      if (!(await this.#isStillVacant(plan, nowMs))) await this.#read(manifest, plan, nowMs)
      this.#failures = 0
    } catch (error) {
      this.#vacancy = null
      this.#failures++
      if (this.#failures >= FAILURES_MAX)
        this.due = { atMs: 0, reason: "possible work that its runner cannot read; see the runner's log" }
      throw error
    } finally {
      this.#isReading = false
      if (epoch !== this.#epoch) this.invalidate()
    }
    // All sleeping apps read at the same moment, so that their reads share messages and the store can stay quiescent.
    const intervalMs = plan.hosts.length > 0 ? AWAKE_INTERVAL_MS : ASLEEP_INTERVAL_MS
    if (this.due !== null) this.nextReadMs = nowMs - (nowMs % intervalMs) + intervalMs
    return true
  }

  async #isStillVacant({ lostAt }: Plan, nowMs: number): Promise<boolean> {
    const vacancy = this.#vacancy
    if (vacancy === null || nowMs >= vacancy.untilMs || (lostAt !== null && nowMs < lostAt + LOST_HOST_MS)) return false
    return (await readRegistryVersion(this.#db, this.#app)) === vacancy.registryVersion
  }

  async #read(manifest: Manifest, { generation }: Plan, nowMs: number): Promise<void> {
    const registry = await readRegistry(this.#db, this.#app)
    this.due = await this.#reader.nextDue(manifest, registry, generation)
    const isVacant = [...registry.hosts.values()].every(({ silentSinceMs }) => silentSinceMs !== null)
    this.#vacancy = isVacant ? { registryVersion: registry.version, untilMs: nowMs + FULL_READ_INTERVAL_MS } : null
  }
}
