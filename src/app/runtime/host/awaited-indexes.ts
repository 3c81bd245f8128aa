import type { EntityDefinition } from '../../model/entity/definition.js'
import { signatureOf } from '../../model/entity/indexes/definition.js'
import { coalesced } from '../base/timing.js'
import type { HostServices } from '../owner/services.js'
import type { LocalHost } from '../routing/router.js'
import { describeBuild, readIndexStatuses } from '../storage/indexes/status.js'

/**
 * Finds the indexes that a newly deployed host has to wait for before it can serve HTTP traffic.
 *
 * During a deploy, the first host of the new release runs beside the old hosts. If the new code declares an index that
 * the old code lacks, reads of that index fail until it is built. The new host names the index in its load reports to
 * the runner, and the traffic stays with the old hosts meanwhile.
 */
export class AwaitedIndexes {
  readonly #host: HostServices & LocalHost
  /**
   * By entity type, the description of an unbuilt index from the last read. Null means that all new indexes were ready,
   * and the type is not read again. A type without an entry has not been read yet.
   */
  readonly #unbuiltByType = new Map<string, string | null>()

  constructor(host: HostServices & LocalHost) {
    this.#host = host
  }

  /**
   * Describes an awaited index, or returns undefined if there is none. It answers from the last read of the store, and
   * starts another read for the next call.
   */
  sample(): string | undefined {
    const [first] = this.#awaitedTypes()
    if (first === undefined) return undefined
    // After a failed read, the next sample tries again.
    this.#read().catch(() => {})
    return this.#unbuiltByType.get(first.type) ?? `the new indexes of ${first.type}`
  }

  readonly #read = coalesced(async () => {
    const { ports, router } = this.#host
    for (const definition of this.#awaitedTypes()) {
      const { type, shards } = definition
      const added = this.#newSignatures(definition)
      const statuses = await readIndexStatuses(ports.db, { app: router.directory.app, type, shards })
      const unbuilt = statuses.find((status) => status.state !== 'ready' && added.includes(signatureOf(status)))
      this.#unbuiltByType.set(type, unbuilt ? `the index ${unbuilt.name} of ${type}: ${describeBuild(unbuilt)}` : null)
    }
  })

  #awaitedTypes(): EntityDefinition[] {
    return [...this.#host.definitions.values()].filter(
      (each) =>
        each.indexes.length > 0 && this.#unbuiltByType.get(each.type) !== null && this.#newSignatures(each).length > 0,
    )
  }

  /**
   * Returns the signatures (the identities of the declarations) of this host's indexes that some live host lacks.
   *
   * It returns none while a host runs another version of the type. A host of a lower version cannot build the index for
   * its shards, so waiting while it runs would never end.
   */
  #newSignatures({ type, schemaVersion, indexes }: EntityDefinition): string[] {
    const hosts = [...this.#host.router.directory.hosts.values()]
    const hosted = hosts.flatMap(({ entityTypes }) => entityTypes.filter((each) => each.type === type))
    if (hosted.some((each) => each.schemaVersion !== schemaVersion)) return []
    return indexes.map(signatureOf).filter((signature) => hosted.some((each) => !each.indexes?.includes(signature)))
  }
}
