import { coalesced, hasShape, isHomeRow, type RowKey, readChecked } from '../../app/for-runners.js'
import { clusterIdOf } from '../../client/cluster-id.js'
import type { Entry, Holdfast } from '../../client/types.js'
import { deployKeys, type HomeRow, parseStateKey } from '../../common/base/app-keys.js'
import { applyRollback } from '../deploy/failure.js'
import { withoutInheritedSecrets } from '../deploy/inherited-secrets.js'
import type { VersionNeeds } from '../deploy/library-version.js'
import { openChunks, readCode } from '../deploy/release-data.js'
import { type Manifests, noSuchRelease, readManifests, readReleaseVersion } from '../deploy/release-history.js'
import { isPlan, isReleaseRow, isSpec } from '../deploy/row-shapes.js'
import { type AppSpec, EMPTY_PLAN, EMPTY_SPEC, type Plan, type ReleaseRow } from '../deploy/rows.js'
import type { ReleaseSource } from './ports.js'

/** A runner's copy of the rows of one app. Rows arrive from a watch, reads and own writes, and never go back in time. */
export class AppState {
  readonly db: Holdfast
  readonly app: string
  /** The spec that is in effect, which differs from the stored one after an automatic rollback. */
  spec: AppSpec | null = null
  plan = EMPTY_PLAN
  /** False if the stored plan is malformed or was deleted. The scaler then writes `plan` again. */
  isPlanIntact = true
  /** Null until `refreshNeeds` has read them. */
  needs: VersionNeeds | null = null
  readonly versions = { home: 0, spec: 0, plan: 0, wake: 0 }
  readonly #onChange: () => void
  #storedSpec: AppSpec | null = null
  #manifests: Manifests = new Map()
  #format: HomeRow['format']
  /** The release for which `needs` was read. */
  #releaseOfNeeds: AppSpec['release'] = null

  constructor(db: Holdfast, app: string, onChange: () => void) {
    this.db = db
    this.app = app
    this.#onChange = onChange
  }

  apply({ key, value, version }: { key: RowKey | Entry['key']; value: unknown; version: number }): void {
    const { row } = parseStateKey(key)
    if (!(version > this.versions[row])) return
    this.versions[row] = version
    // After a malformed row, the app keeps running as it is, and its status names the row.
    if (row === 'home' && hasShape(value, isHomeRow)) this.#format = (value as HomeRow).format
    if (row === 'spec' && hasShape(value, isSpec)) this.#storedSpec = { ...EMPTY_SPEC, ...(value as AppSpec) }
    if (row === 'plan') this.isPlanIntact = hasShape(value, isPlan)
    if (row === 'plan' && this.isPlanIntact) this.plan = { ...EMPTY_PLAN, ...(value as Plan) }
    this.spec = this.#storedSpec && applyRollback(this.#storedSpec, this.plan)
    this.#onChange()
  }

  /** Catches up without waiting for the watch. */
  async refresh(): Promise<void> {
    const planVersion = this.versions.plan
    const reads = [deployKeys.spec, deployKeys.plan].map((deployKeyOf) => this.db.getEntry(deployKeyOf(this.app)))
    const [spec, plan] = await Promise.all(reads)
    for (const entry of [spec, plan]) if (entry !== undefined) this.apply(entry)
    const isPlanDeleted = plan === undefined && planVersion > 0 && planVersion === this.versions.plan
    if (!isPlanDeleted) return
    this.versions.plan = 0
    this.isPlanIntact = false
  }

  /** Brings `needs` up to date. That takes a read only after another release has become active. */
  readonly refreshNeeds = coalesced(async () => {
    const release = this.spec?.release ?? null
    let releaseVersion = this.needs?.releaseVersion
    if (release !== this.#releaseOfNeeds) releaseVersion = await readReleaseVersion(this, release)
    this.#releaseOfNeeds = release
    this.needs = { releaseVersion, format: this.#format }
  })

  /** Returns the manifests of a spec's releases. They are immutable, so they are read again only if the list changes. */
  async manifests({ history }: AppSpec): Promise<Manifests> {
    if (`${[...this.#manifests.keys()]}` !== `${history}`) this.#manifests = await readManifests(this, history)
    return this.#manifests
  }

  /** Describes a release for the `Processes` port. `version` is the store version of its row. */
  async source(spec: AppSpec, release: number): Promise<{ source: ReleaseSource; version: number }> {
    const { db, app } = this
    const entry = await readChecked<ReleaseRow>(db, deployKeys.release(app, release), isReleaseRow)
    if (entry === undefined) throw noSuchRelease(app, release)
    // The watch may lag, and a host that is started for a resume must get its secrets.
    const home = (await readChecked<HomeRow>(db, deployKeys.home(app), isHomeRow))?.value
    const env = withoutInheritedSecrets(spec.env, { home, cluster: await clusterIdOf(db) })
    const content = { readCode: () => readCode(this, release), openChunks: () => openChunks(this, release) }
    return { source: { ...entry.value, ...content, app, release, env }, version: entry.version }
  }
}
