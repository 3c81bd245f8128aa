import { HoldfastError } from '../../../common/base/errors.js'
import { FORMAT_OF_0_9 } from '../../../common/base/library.js'
import { messageOf } from '../../model/entity/calls/outcome.js'
import type { EntityDefinition } from '../../model/entity/definition.js'
import {
  type IndexCatalog,
  type IndexRelease,
  withDeclared,
  withDropped,
  withFirstFields,
  withoutUnused,
  withRebuilt,
  withRelease,
} from '../../model/entity/indexes/catalog.js'
import { type IndexSpec, signatureOf } from '../../model/entity/indexes/definition.js'
import { isEqualValue } from '../../model/entity/values/equality.js'
import type { IndexSelector } from '../base/messages.js'
import type { HostServices } from '../owner/services.js'
import type { LocalHost } from '../routing/router.js'
import { purgeDropped, updateCatalog } from '../storage/indexes/catalog.js'
import type { StoredIndex } from '../storage/indexes/read.js'

/**
 * Keeps each entity type's catalog of indexes in line with the code that the app's hosts run.
 *
 * A catalog records the current release, which is that of the host that started last, and the one before it. An index is
 * dropped from the catalog once neither of these releases nor any live host declares it. Its rows are purged afterwards.
 *
 * Every host runs this. The `with…` functions return the same catalog object if they change nothing.
 */
export class IndexRegistrar {
  readonly #host: HostServices & LocalHost
  /** The types whose catalogs are being updated or purged. */
  readonly #busyTypes = new Set<string>()
  #lastWarning = ''

  constructor(host: HostServices & LocalHost) {
    this.#host = host
  }

  get isWorking(): boolean {
    return this.#busyTypes.size > 0
  }

  /**
   * Records this host's release and its indexes. Call it after the host's first heartbeat, because other hosts keep an
   * index only while they can see who uses it.
   */
  async register(): Promise<void> {
    const { definitions, router } = this.#host
    for (const definition of definitions.values()) {
      if (definition.indexes.length === 0 && !router.directory.indexes.has(definition.type)) continue
      const release = this.#releaseOf(definition)
      await this.#update(definition, (catalog) => this.#reconciled(definition, withRelease(catalog, release)))
    }
  }

  /**
   * Drops and purges unused indexes. If other hosts have dropped this host's indexes because it seemed dead, it
   * registers them again.
   */
  tick(): void {
    const { definitions, router } = this.#host
    for (const [type, catalog] of router.directory.indexes) {
      const definition = definitions.get(type)
      if (definition === undefined || this.#busyTypes.has(type)) continue
      this.#busyTypes.add(type)
      void this.#maintain(definition, catalog)
        .catch((error) => this.#warn(`the unused indexes of ${type} will be removed later: ${messageOf(error)}`))
        .finally(() => this.#busyTypes.delete(type))
    }
  }

  rebuild(stored: StoredIndex): Promise<void> {
    return this.#update(stored, (catalog) => withRebuilt(catalog, stored.index.id))
  }

  /** Drops the selected indexes that no running host declares. A name can stand for several. */
  drop(stored: StoredIndex, { name, signature }: IndexSelector): Promise<void> {
    const hosted = this.#hostedSignatures(stored.type)
    const isSelected = (index: IndexSpec) =>
      signature === null ? index.name === name : signatureOf(index) === signature
    return this.#update(stored, (catalog) => {
      const next = withDropped(catalog, (index) => isSelected(index) && !hosted.includes(signatureOf(index)))
      if (next !== catalog || !catalog.indexes.some(isSelected)) return next
      const problem = `a running host declares the index ${name} of ${stored.type}`
      throw new HoldfastError('FAILED_PRECONDITION', `${problem}; remove it from the code, and deploy that first`)
    })
  }

  /**
   * Does the first of these that is needed: correct the list of indexes, correct the current release, or purge the rows
   * of dropped indexes.
   */
  async #maintain(definition: EntityDefinition, catalog: IndexCatalog): Promise<void> {
    const { router, ports, name } = this.#host
    const { type, shards } = definition
    // While the others think that this host is dead, they would drop whatever it registers.
    if (!router.directory.hosts.has(name)) return
    if (this.#reconciled(definition, catalog) !== catalog)
      return this.#update(definition, (latest) => this.#reconciled(definition, latest))
    // No live host runs the current release, for example after a failed deploy. Make ours the current one, unless
    // another host has changed the catalog meanwhile.
    if (!this.#isRunning(type, catalog.current)) {
      const release = this.#releaseOf(definition)
      return this.#update(definition, (latest) =>
        isEqualValue(latest, catalog) ? withRelease(latest, release) : latest,
      )
    }
    // One host is enough for purging, so it is left to the host of shard 0.
    if (catalog.dropped.length === 0 || router.hostOf(type, 0) !== this.#host) return
    await purgeDropped(ports.db, { app: router.directory.app, type, shards }, catalog)
    await router.directory.refresh()
  }

  #releaseOf({ schemaVersion, indexes }: EntityDefinition): IndexRelease {
    return {
      generation: this.#host.ports.generation ?? null,
      schemaVersion,
      signatures: indexes.map(signatureOf).sort(),
    }
  }

  #isRunning(type: string, release: IndexRelease): boolean {
    return [...this.#host.router.directory.hosts.values()].some(({ entityTypes, planned }) => {
      const { schemaVersion, indexes = [] } = entityTypes.find((each) => each.type === type) ?? {}
      // Only a deployed host has a generation, which counts the deploys. Other hosts match any generation.
      const generation = planned?.generation ?? release.generation
      return isEqualValue(release, { generation, schemaVersion, signatures: indexes.toSorted() })
    })
  }

  /** Returns the catalog without the unused indexes, and with all that this host declares. */
  #reconciled({ type, indexes, schemaVersion }: EntityDefinition, catalog: IndexCatalog): IndexCatalog {
    // Fields are recorded beforehand too, so that those of this host do not count as the first of an existing index.
    const used = withoutUnused(this.#withFirstFields(catalog), this.#hostedSignatures(type))
    return this.#withFirstFields(withDeclared(used, indexes, schemaVersion))
  }

  #withFirstFields(catalog: IndexCatalog): IndexCatalog {
    return this.#host.router.directory.format >= FORMAT_OF_0_9 ? withFirstFields(catalog) : catalog
  }

  #hostedSignatures(type: string): string[] {
    const { router, definitions } = this.#host
    const hosted = [...router.directory.hosts.values()].flatMap(({ entityTypes }) => entityTypes)
    const own = definitions.get(type)!.indexes.map(signatureOf)
    return [...own, ...hosted.filter((each) => each.type === type).flatMap(({ indexes = [] }) => indexes)]
  }

  async #update(
    { type, shards }: Pick<EntityDefinition, 'type' | 'shards'>,
    change: (catalog: IndexCatalog) => IndexCatalog,
  ): Promise<void> {
    const { ports, router } = this.#host
    await updateCatalog(ports.db, { app: router.directory.app, type, shards }, change)
    await router.directory.refresh()
  }

  #warn(message: string): void {
    if (message !== this.#lastWarning) this.#host.ports.logger.log('warn', message)
    this.#lastWarning = message
  }
}
