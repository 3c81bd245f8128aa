import { assert } from '../../../../common/base/assert.js'
import { changesState } from '../../../model/entity/log/commit.js'
import type { EntityMachine, Transition } from '../../../model/entity/machine.js'
import type { EntityKey, RowWrite } from '../../../model/entity/rows.js'
import type { ShardServices } from '../services.js'
import { NOTHING_STORED, type ShardIndexes, type StoredEntries } from './shard-indexes.js'

type IndexedShard = ShardServices & { readonly indexes: ShardIndexes }

/**
 * The index entries that an entity in memory has in the store. They are read, not computed, so removing them does not
 * depend on the code that wrote them, and works even if the entity cannot be loaded.
 */
export class EntityEntries {
  readonly #shard: IndexedShard
  /** Null until they have been read. Nobody else writes them, so a reload of the entity does not read them again. */
  #stored: StoredEntries | null
  #uncommittedWrites = 0

  constructor(shard: IndexedShard, { isNew }: { readonly isNew: boolean }) {
    this.#shard = shard
    this.#stored = isNew ? NOTHING_STORED : null
  }

  /** False while the entity has rows that no transition covers, and that another load would miss. */
  get isCommitted(): boolean {
    return this.#uncommittedWrites === 0
  }

  get bytes(): number {
    let bytes = 0
    for (const entries of this.#stored?.values() ?? []) bytes += entries.bytes
    return bytes
  }

  /** Reads the entries at the same time as the entity's log, and returns the log. */
  readWith<Log>(entity: EntityKey, log: Promise<Log>): Promise<Log> {
    const { indexes, phase, claimSettled } = this.#shard
    // The shard learns which indexes it has at the end of its claim.
    if (phase === 'claiming') return Promise.all([log, claimSettled]).then(() => this.readWith(entity, log))
    if (indexes.isEmpty) this.#stored = NOTHING_STORED
    if (this.#stored !== null) return log
    return Promise.all([log, indexes.read(entity)]).then(([result, stored]) => {
      this.#stored = stored
      return result
    })
  }

  /** Adds the rows for a transition's change of the state to the transition. */
  addTo(transition: Transition, machine: EntityMachine): void {
    if (changesState(transition.commit)) transition.rows.push(...this.#update(machine, true))
  }

  /** Corrects the entries of a state that no transition has changed, but that is new to an index or has been migrated. */
  reconcile(machine: EntityMachine): void {
    const rows = this.#update(machine, false)
    if (rows.length === 0) return
    this.#uncommittedWrites++
    this.#shard.commits.add(rows)
    this.#shard.commits.afterCommit(() => {
      this.#uncommittedWrites--
    })
  }

  onUnloadable(id: string, error: string): void {
    this.#shard.indexes.onUnloadable({ id, error }, this.#stored ?? NOTHING_STORED)
  }

  #update(machine: EntityMachine, hasChanged: boolean): RowWrite[] {
    if (this.#shard.indexes.isEmpty) return []
    assert(this.#stored !== null, "an entity's index entries must be read before they change")
    const { rows, stored } = this.#shard.indexes.update(machine, this.#stored, hasChanged)
    this.#stored = stored
    return rows
  }
}
