import { coalesced, every } from '../../app/for-runners.js'
import { deployKeys } from '../../common/base/app-keys.js'
import type { Version } from '../../common/base/ids.js'
import { versionMs } from '../../common/base/version.js'
import { readActiveFiles } from '../deploy/release-data.js'
import { type AppSpec, DEPLOY_EXPIRY_MS, DEPLOY_HEARTBEAT_MS, type ManifestRow, type RunName } from '../deploy/rows.js'
import { tryBatch } from '../deploy/spec.js'
import type { AppState } from './app-state.js'
import type { Membership } from './membership.js'
import type { RunnerPorts } from './ports.js'

const ERROR_LENGTH_MAX = 8_000
const EXPIRED = { error: `the deploy sent no heartbeat for ${DEPLOY_EXPIRY_MS / 1_000} s` }

/** One load of a candidate. `manifestVersion` is the version of the row that it replaces, or 0. */
interface Pass {
  readonly release: number
  readonly mayMigrate: boolean
  readonly manifestVersion: number
}

/** What an inspector uses of its runner. */
export interface InspectorServices {
  readonly ports: RunnerPorts
  readonly membership: Membership
  onError(error: unknown): void
}

/**
 * Loads the candidate release of one app, and writes its manifest. Its `migrate` hook changes data, so it runs only
 * after the deployer has checked that manifest, and while the deployer is alive and this runner is the app's scaler.
 */
export class Inspector {
  readonly #services: InspectorServices
  readonly #state: AppState
  /** The last pass that is known to be finished. */
  #finished = ''
  #isBusy = false

  constructor(services: InspectorServices, state: AppState) {
    this.#services = services
    this.#state = state
  }

  get isBusy(): boolean {
    return this.#isBusy
  }

  /** Inspects the spec's candidate, unless that is done or under way. A later call repeats an interrupted inspection. */
  async step(spec: AppSpec): Promise<void> {
    const { candidate } = spec
    const mayMigrate = spec.unchecked !== candidate
    const name = `${candidate} ${mayMigrate}`
    if (candidate === null || name === this.#finished || this.#isBusy) return
    this.#isBusy = true
    try {
      const stored = await this.#readManifest(candidate)
      const isDue = stored === undefined || (mayMigrate && 'needsMigration' in stored.value)
      if (isDue) await this.#inspect(spec, { release: candidate, mayMigrate, manifestVersion: stored?.version ?? 0 })
      else this.#finished = name
    } finally {
      this.#isBusy = false
    }
  }

  async #inspect(spec: AppSpec, pass: Pass): Promise<void> {
    const { release, mayMigrate } = pass
    const { ports, membership, onError } = this.#services
    const { source, version } = await this.#state.source(spec, release)
    let heartbeat = version
    let isInterrupted = false
    const hasExpired = () => membership.nowMs() - versionMs(heartbeat as Version) > DEPLOY_EXPIRY_MS
    const isWanted = () => {
      isInterrupted ||= this.#state.spec?.candidate !== release || !membership.isScalerOf(source.app) || hasExpired()
      return !isInterrupted
    }
    const refresh = coalesced(async () => {
      heartbeat = (await this.#readHeartbeat(release)) ?? heartbeat
    })
    if (isWanted()) {
      const stop = every(ports.clock, DEPLOY_HEARTBEAT_MS, () => void refresh().catch(onError))
      const candidate = { env: spec.env, readActiveFiles: () => readActiveFiles(this.#state) }
      const row = await ports.processes
        .inspect(source, isWanted, mayMigrate ? { mayMigrate } : { mayMigrate, replays: 'all', candidate })
        .then((loaded) => this.#compareWithActive(spec, loaded, isWanted))
        .finally(stop)
      if (!isInterrupted) return this.#write(pass, row)
    }
    // If this runner has merely missed the later heartbeats, the write fails and the deploy goes on.
    if (hasExpired()) await this.#tryWrite(EXPIRED, pass, heartbeat)
  }

  /**
   * Marks the runs that the active release cannot replay either. The hosts may not have found them yet, and they
   * must not block the next deploy.
   */
  async #compareWithActive(spec: AppSpec, row: ManifestRow, isWanted: () => boolean): Promise<ManifestRow> {
    if ('error' in row || row.replay === undefined || spec.release === null) return row
    const replays = row.replay.diverged
      .filter(({ wasBroken }) => !wasBroken)
      .map(({ workflow, id }) => ({ workflow, id }))
    if (replays.length === 0 || !isWanted()) return row
    const { source } = await this.#state.source(spec, spec.release)
    const active = await this.#services.ports.processes.inspect(source, isWanted, { mayMigrate: false, replays })
    if ('error' in active) return row
    const runNameOf = ({ workflow, id }: RunName) => `${workflow}/${id}`
    const before = new Map(active.replay?.diverged.map((run) => [runNameOf(run), run]))
    const diverged = row.replay.diverged.map((run) => {
      const earlier = before.get(runNameOf(run))
      // A suspicion that an earlier deploy has overridden excuses only itself.
      const isKnown = earlier !== undefined && (!earlier.isSuspected || earlier.difference === run.difference)
      return isKnown ? { ...run, wasBroken: true } : run
    })
    return { ...row, replay: { ...row.replay, diverged } }
  }

  async #write(pass: Pass, row: ManifestRow): Promise<void> {
    const { membership } = this.#services
    const where = membership.runnersOf(this.#state.app).length > 1 ? `on the runner ${membership.name}, ` : ''
    const value = 'error' in row ? { ...row, error: where + row.error.slice(0, ERROR_LENGTH_MAX).toWellFormed() } : row
    do {
      const heartbeat = await this.#readHeartbeat(pass.release)
      if (heartbeat === undefined || (await this.#tryWrite(value, pass, heartbeat))) return
    } while (((await this.#readManifest(pass.release))?.version ?? 0) === pass.manifestVersion)
  }

  async #tryWrite(value: ManifestRow, { release, manifestVersion }: Pass, heartbeat: number): Promise<boolean> {
    const { db, app } = this.#state
    // The check keeps a manifest from outliving a release that has been erased meanwhile.
    const version = await tryBatch(db, [
      { check: deployKeys.release(app, release), ifVersion: heartbeat },
      { put: deployKeys.manifest(app, release), value, ifVersion: manifestVersion },
    ])
    return version !== null
  }

  /** Returns the version of the release's row, or undefined if the release has been erased. */
  async #readHeartbeat(release: number): Promise<number | undefined> {
    const { db, app } = this.#state
    return (await db.getEntry(deployKeys.release(app, release)))?.version
  }

  #readManifest(release: number) {
    const { db, app } = this.#state
    return db.getEntry<ManifestRow>(deployKeys.manifest(app, release))
  }
}
