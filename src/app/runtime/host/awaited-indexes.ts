import type { EntityDefinition } from '../../model/entity/definition.js'
import { signatureOf } from '../../model/entity/indexes/definition.js'
import { coalesced } from '../base/timing.js'
import type { HostServices } from '../owner/services.js'
import type { LocalHost } from '../routing/router.js'
import { describeBuild, readIndexStatuses } from '../storage/indexes/status.js'

/**
 * Tells the runner of a canary that the earlier hosts should keep the HTTP traffic, because this host's code reads an index
 * that theirs does not need, and that is not built yet.
 */
export class AwaitedIndexes {
  readonly #host: HostServices & LocalHost
  /** By entity type, what was last found to be missing, or null once its new indexes have been ready. */
  readonly #known = new Map<string, string | null>()

  constructor(host: HostServices & LocalHost) {
    this.#host = host
  }

  /** Describes an awaited index as of the previous call, and reads the progress for the next one. */
  sample(): string | undefined {
    const [first] = this.#awaitedTypes()
    if (first === undefined) return undefined
    // After a failed read, the next sample tries again.
    this.#read().catch(() => {})
    return this.#known.get(first.type) ?? `the new indexes of ${first.type}`
  }

  readonly #read = coalesced(async () => {
    const { ports, router } = this.#host
    for (const definition of this.#awaitedTypes()) {
      const { type, shards } = definition
      const added = this.#newSignatures(definition)
      const statuses = await readIndexStatuses(ports.db, { app: router.directory.app, type, shards })
      const unbuilt = statuses.find((status) => status.state !== 'ready' && added.includes(signatureOf(status)))
      this.#known.set(type, unbuilt ? `the index ${unbuilt.name} of ${type}: ${describeBuild(unbuilt)}` : null)
    }
  })

  #awaitedTypes(): EntityDefinition[] {
    return [...this.#host.definitions.values()].filter(
      (each) => each.indexes.length > 0 && this.#known.get(each.type) !== null && this.#newSignatures(each).length > 0,
    )
  }

  /** Hosts of a lower version cannot build their shards, so waiting beside them would never end. */
  #newSignatures({ type, schemaVersion, indexes }: EntityDefinition): string[] {
    const hosts = [...this.#host.router.directory.hosts.values()]
    const hosted = hosts.flatMap(({ entityTypes }) => entityTypes.filter((each) => each.type === type))
    if (hosted.some((each) => each.schemaVersion !== schemaVersion)) return []
    return indexes.map(signatureOf).filter((signature) => hosted.some((each) => !each.indexes?.includes(signature)))
  }
}
