import type { RowKey } from '../../app/model/entity/rows.js'
import { clusterIdOf } from '../../client/cluster-id.js'
import type { Entry, Holdfast } from '../../client/types.js'
import { deployKeys, type HomeRow, parseStateKey } from '../../common/base/app-keys.js'
import { applyRollback } from '../deploy/failure.js'
import { withoutInheritedSecrets } from '../deploy/inherited-secrets.js'
import { openChunks, readCode } from '../deploy/release-data.js'
import { type Manifests, noSuchRelease, readManifests } from '../deploy/releases.js'
import { type AppSpec, EMPTY_PLAN, EMPTY_SPEC, type Plan, type ReleaseRow } from '../deploy/rows.js'
import type { ReleaseSource } from './ports.js'

/** A runner's copy of the rows of one app. Rows arrive from a watch, reads and own writes, and never go back in time. */
export class AppState {
  readonly db: Holdfast
  readonly app: string
  /** The spec that is in effect, which differs from the stored one after an automatic rollback. */
  spec: AppSpec | null = null
  plan = EMPTY_PLAN
  readonly versions = { home: 0, spec: 0, plan: 0, wake: 0 }
  readonly #onChange: () => void
  #storedSpec: AppSpec | null = null
  #manifests: Manifests = new Map()

  constructor(db: Holdfast, app: string, onChange: () => void) {
    this.db = db
    this.app = app
    this.#onChange = onChange
  }

  apply({ key, value, version }: { key: RowKey | Entry['key']; value: unknown; version: number }): void {
    const { row } = parseStateKey(key)
    if (!(version > this.versions[row])) return
    this.versions[row] = version
    if (row === 'spec') this.#storedSpec = { ...EMPTY_SPEC, ...(value as AppSpec) }
    if (row === 'plan') this.plan = { ...EMPTY_PLAN, ...(value as Plan) }
    this.spec = this.#storedSpec && applyRollback(this.#storedSpec, this.plan)
    this.#onChange()
  }

  /** Catches up without waiting for the watch. */
  async refresh(): Promise<void> {
    const reads = [deployKeys.spec, deployKeys.plan].map((keyOf) => this.db.getEntry(keyOf(this.app)))
    for (const entry of await Promise.all(reads)) if (entry !== undefined) this.apply(entry)
  }

  /** Returns the manifests of a spec's releases. They are immutable, so they are read again only if the list changes. */
  async manifests({ history }: AppSpec): Promise<Manifests> {
    if (`${[...this.#manifests.keys()]}` !== `${history}`) this.#manifests = await readManifests(this, history)
    return this.#manifests
  }

  /** Describes a release for the `Processes` port. `version` is the store version of its row. */
  async source(spec: AppSpec, release: number): Promise<{ source: ReleaseSource; version: number }> {
    const { db, app } = this
    const entry = await db.getEntry<ReleaseRow>(deployKeys.release(app, release))
    if (entry === undefined) throw noSuchRelease(app, release)
    // The watch may lag, and a host that is started for a resume must get its secrets.
    const home = await db.get<HomeRow>(deployKeys.home(app))
    const env = withoutInheritedSecrets(spec.env, { home, cluster: await clusterIdOf(db) })
    const content = { readCode: () => readCode(this, release), openChunks: () => openChunks(this, release) }
    return { source: { ...entry.value, ...content, app, release, env }, version: entry.version }
  }
}
