import { invalidArgument } from '../../common/base/arguments.js'
import { type ErrorCode, HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import { PAGE_ROWS } from '../../common/base/index-keys.js'
import { VERSION_TICKS_PER_MS } from '../../common/base/version.js'
import { encodeKey } from '../data/keys.js'
import type { TransactionAttempt } from '../transactions/attempt.js'
import type { Transaction } from '../transactions/types.js'
import { BuildSuperseded, backfill, checkpointKey, expectBuilding, type MigrationDeps } from './backfill.js'
import { type IndexDescriptor, LEASE, type TableDescriptor } from './descriptor.js'
import type { AnyRow } from './layout.js'
import { type TableLayout, tablePut } from './layout.js'
import { inChunks } from './reads.js'
import { expectNoMissingField } from './schema-checks.js'
import type { MigrateOptions, MigrationProgress } from './types.js'

/** The time that an announcement has to commit. Each further attempt gets as much again. */
const ANNOUNCE_MS = 2_000
const POLL_MS_MAX = 2_000
/** These errors of a backfill are caused by the rows, so resuming it would fail again. */
const DATA_ERRORS: readonly ErrorCode[] = ['CONDITION_FAILED', 'INVALID_ARGUMENT', 'TOO_LARGE']

/**
 * One call of `Table.migrate`. Each step is a transaction on stored state, so any later call can resume the work. The
 * lock only keeps processes that start together from repeating it: concurrent migrations are safe.
 */
export class Migration {
  readonly #deps: MigrationDeps
  readonly #options: MigrateOptions
  readonly #call: Pick<MigrateOptions, 'signal'>

  constructor(deps: MigrationDeps, options: MigrateOptions) {
    this.#deps = deps
    this.#options = options
    this.#call = { signal: options.signal }
  }

  async run(): Promise<void> {
    const { db, layout } = this.#deps
    const drop = this.#namesToDrop()
    const stored = await this.#readOrCreate()
    if (layout.schema !== undefined) await this.#expectRowsFitSchema()
    const unwanted = stored.indexes.filter(({ name }) => drop.includes(name))
    const kept = layout.indexes.filter(({ name }) => !unwanted.some((index) => index.name === name))
    const states = kept.map((index) => layout.findIndex(stored, index)?.state)
    if (unwanted.length === 0 && states.every((state) => state === 'ready')) return
    const lock = await db.lock([...layout.descriptorKey, 'lock'], this.#call)
    try {
      await this.#drop(({ id }) => unwanted.some((index) => index.id === id))
      await this.#buildMissing()
    } finally {
      await lock[Symbol.asyncDispose]()
    }
  }

  /** If `drop` accepted a defined index, every start of the program would suspend its uniqueness for a rebuild. */
  #namesToDrop(): readonly string[] {
    const { drop = [], rebuild = [] } = this.#options
    const isDefined = (name: string) => this.#deps.layout.indexes.some((index) => index.name === name)
    if (drop.some(isDefined))
      throw invalidArgument('drop', drop, "indexes that were removed from the table's definition")
    if (!rebuild.every(isDefined)) throw invalidArgument('rebuild', rebuild, "indexes of the table's definition")
    return [...drop, ...rebuild]
  }

  /** A new table has no rows and no writers, so its indexes are ready at once. */
  #readOrCreate(): Promise<TableDescriptor> {
    const { db, layout } = this.#deps
    return db.transaction(async (tx) => {
      const stored = await tx.get<TableDescriptor>(layout.descriptorKey)
      if (stored !== undefined) return layout.expectStored(stored)
      await this.#expectNoRows(tx)
      const indexes = layout.indexes.map(
        (index, at): IndexDescriptor => ({ ...index, id: at + 1, state: 'ready', from: 0, until: null }),
      )
      const created = { key: layout.key, indexes, nextIndexId: indexes.length + 1 }
      putDescriptor(tx, layout, created)
      return created
    }, this.#call)
  }

  /** A client that still runs while its table is deleted can leave rows, which the new indexes would not contain. */
  async #expectNoRows(tx: Transaction): Promise<void> {
    const { layout } = this.#deps
    const { entries } = await tx.scanPage({ prefix: layout.rowKey([]), keysOnly: true, limit: 1 })
    if (entries.length === 0) return
    const advice = 'finish its import, or stop its clients and call db.deleteRange(table.span) again'
    throw new HoldfastError('FAILED_PRECONDITION', `table ${layout.name} has rows but no definition; ${advice}`)
  }

  /** All earlier rows lack a new field, so one page of them is enough to notice it. */
  async #expectRowsFitSchema(): Promise<void> {
    const { db, layout } = this.#deps
    const { entries } = await db.scanPage<AnyRow>({ prefix: layout.rowKey([]), limit: PAGE_ROWS, ...this.#call })
    for (const { value } of entries) expectNoMissingField(layout, value)
  }

  async #buildMissing(): Promise<void> {
    const { layout } = this.#deps
    const announced = await this.#announce((stored, from) => {
      const added = layout.indexes
        .filter((index) => layout.findIndex(stored, index) === undefined)
        .map(
          (index, at): IndexDescriptor => ({
            ...index,
            id: stored.nextIndexId + at,
            state: 'building',
            from,
            until: null,
          }),
        )
      return { ...stored, indexes: [...stored.indexes, ...added], nextIndexId: stored.nextIndexId + added.length }
    })
    const building = layout.indexes
      .map((index) => layout.findIndex(announced, index)!)
      .filter(({ state }) => state === 'building')
    try {
      for (const index of building) await this.#build(index)
    } catch (error) {
      if (error instanceof BuildSuperseded) return this.#buildMissing()
      if (error instanceof HoldfastError && DATA_ERRORS.includes(error.code))
        await this.#drop(({ id, state }) => state === 'building' && building.some((index) => index.id === id))
      throw error
    }
  }

  async #build(index: IndexDescriptor): Promise<void> {
    const { layout } = this.#deps
    await this.#waitFor(index, index.from)
    const rows = await backfill(this.#deps, index, this.#options)
    await this.#update((stored, tx) => {
      expectBuilding(layout, stored, index)
      tx.delete(checkpointKey(layout, index))
      // Resetting `from` keeps the index in force if the table is imported into a cluster with lower versions.
      return {
        ...stored,
        indexes: stored.indexes.map((each) => (each.id === index.id ? { ...each, state: 'ready', from: 0 } : each)),
      }
    })
    this.#report(index, 'ready', rows)
  }

  /** Drops the selected indexes, and finishes any drop that was interrupted. */
  async #drop(isSelected: (index: IndexDescriptor) => boolean): Promise<void> {
    const { indexes } = await this.#announce((stored, until) => ({
      ...stored,
      indexes: stored.indexes.map((index) =>
        index.until === null && isSelected(index) ? { ...index, state: 'dropping', until } : index,
      ),
    }))
    for (const index of indexes) {
      if (index.until === null) continue
      await this.#waitFor(index, index.until)
      const rows = await this.#deleteEntries(index)
      await this.#update((stored, tx) => {
        tx.delete(checkpointKey(this.#deps.layout, index))
        return { ...stored, indexes: stored.indexes.filter(({ id }) => id !== index.id) }
      })
      this.#report(index, 'dropped', rows)
    }
  }

  /** The snapshot advances all ranges of the index past `until`, so that no writer can add an entry behind the scan. */
  #deleteEntries(index: IndexDescriptor): Promise<number> {
    const { db, core, layout } = this.#deps
    const span = { prefix: layout.indexPrefix(index) }
    return db.snapshot(
      span,
      async (snapshot) => {
        let deleted = 0
        for await (const chunk of inChunks(
          snapshot.scan({ ...span, keysOnly: true }),
          core.limits.batchOperationsMax,
        )) {
          const writes = chunk.map(({ key }) => ({ kind: 'delete', key: encodeKey(key) }) as const)
          if (writes.length > 0) await core.write({ conditions: [], writes, returnCurrent: false }, this.#call)
          deleted += chunk.length
          this.#report(index, 'dropping', deleted)
        }
        return deleted
      },
      this.#call,
    )
  }

  /** Stores a change that takes effect at version `at`, which is beyond the lease of every cached descriptor. */
  #announce(change: (stored: TableDescriptor, at: number) => TableDescriptor): Promise<TableDescriptor> {
    return this.#update((stored, tx) => {
      const before = (this.#deps.core.seen + tx.attempt * ANNOUNCE_MS * VERSION_TICKS_PER_MS) as Version
      tx.hooks.commitBefore(async () => before)
      return change(stored, before + LEASE)
    })
  }

  #update(change: (stored: TableDescriptor, tx: TransactionAttempt) => TableDescriptor): Promise<TableDescriptor> {
    const { db, layout } = this.#deps
    return db.transaction(async (tx) => {
      const changed = change(
        layout.expectStored(await tx.get<TableDescriptor>(layout.descriptorKey)),
        tx as TransactionAttempt,
      )
      putDescriptor(tx, layout, changed)
      return changed
    }, this.#call)
  }

  /** Waits until this client has seen `version`. */
  async #waitFor(index: IndexDescriptor, version: number): Promise<void> {
    const { db, core, layout } = this.#deps
    this.#report(index, 'waiting', 0)
    while (core.seen < version) {
      await core.sleep(
        Math.min(POLL_MS_MAX, Math.ceil((version - core.seen) / VERSION_TICKS_PER_MS)),
        this.#call.signal,
      )
      // Deleting a key that never exists stores nothing, but gets a current version.
      await db.delete([...layout.descriptorKey, 'clock'], this.#call)
    }
  }

  #report({ name }: IndexDescriptor, phase: MigrationProgress['phase'], rows: number): void {
    this.#options.onProgress?.({ index: name, phase, rows })
  }
}

function putDescriptor(tx: Transaction, layout: TableLayout, descriptor: TableDescriptor): void {
  const { hooks } = tx as TransactionAttempt
  hooks.buffer([tablePut(encodeKey(layout.descriptorKey), descriptor)])
}
