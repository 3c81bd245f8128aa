import type { Holdfast } from '../../../client/types.js'
import { APP_KEY_TAG } from '../../../common/base/app-keys.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { FORMAT_OF_0_9 } from '../../../common/base/library.js'
import { describeEarlyRows } from '../../model/entity/collections/early-rows.js'
import { changedKeyProblem, mergeCollections, registrationOf } from '../../model/entity/collections/registration.js'
import type { EntityDefinition } from '../../model/entity/definition.js'
import { type EntityTypeRow, keys, type RowKey, registryChange } from '../../model/entity/rows.js'
import type { AppPorts } from '../base/ports.js'
import { readFormat } from '../routing/app-format.js'

/**
 * Adds a host's collections to the registrations of their types, once the app's upgrade is finalized. Until then a host
 * of 0.8.0 could rewrite a registration without them. A host that starts earlier serves all that writes no row.
 */
export class CollectionRegistrar {
  readonly #ports: Pick<AppPorts, 'db' | 'logger'>
  readonly #app: string
  #unregistered: readonly EntityDefinition[]

  constructor(ports: Pick<AppPorts, 'db' | 'logger'>, app: string, definitions: readonly EntityDefinition[]) {
    this.#ports = ports
    this.#app = app
    this.#unregistered = definitions.filter(({ collections }) => collections.length > 0)
  }

  /** @throws HoldfastError `FAILED_PRECONDITION` if a collection is registered with another key. */
  async open(): Promise<void> {
    if (this.#unregistered.length === 0) return
    await this.onPolled((await readFormat(this.#ports.db, this.#app)).number)
    for (const { type } of this.#unregistered)
      this.#ports.logger.log('warn', `no handler can write rows yet: ${describeEarlyRows(this.#app, type)}`)
  }

  async onPolled(format: number): Promise<void> {
    if (format < FORMAT_OF_0_9) return
    for (const definition of this.#unregistered) await registerCollections(this.#ports.db, this.#app, definition)
    this.#unregistered = []
  }
}

/**
 * `app check` of 0.8.0 does not look at the format, and would pass an app whose rows it has not read. It takes this key
 * for an entity without a log, and so fails with this text.
 */
function olderCheckGuardKey(app: string, type: string): RowKey {
  return [[APP_KEY_TAG, app, type, 'guard'], ['all'], '* (only Holdfast 0.9 or later can check its rows)']
}

async function registerCollections(db: Holdfast, app: string, definition: EntityDefinition): Promise<void> {
  const { type } = definition
  const put = keys.entityTypes(app, type)
  const declared = { collections: definition.collections.map(registrationOf) }
  for (;;) {
    const entry = await db.getEntry<EntityTypeRow>(put)
    // The app is being deleted, which the host's next heartbeat finds out.
    if (entry === undefined) return
    const problem = changedKeyProblem(type, entry.value, declared)
    if (problem !== null) throw new HoldfastError('FAILED_PRECONDITION', problem)
    const collections = mergeCollections(entry.value, declared)
    if (collections.length === entry.value.collections?.length) return
    const registration = { put, value: { ...entry.value, collections }, ifVersion: entry.version }
    const guard = { put: olderCheckGuardKey(app, type), value: null }
    try {
      await db.batch([registration, guard, registryChange(app)], { codec: 'msgpack' })
      return
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
    }
  }
}
