import {
  expectNoExtraArguments,
  expectOptions,
  invalidArgument,
  ONE_OPTIONS_OBJECT,
} from '../../common/base/arguments.js'
import type { AnyQuery } from '../../common/base/index-keys.js'
import type { Accepting, Schema } from '../../common/base/schema.js'
import { callOf } from '../buckets/context.js'
import type { ClientCore } from '../core.js'
import { HoldfastClient } from '../holdfast.js'
import { sdkObservers } from '../observers.js'
import { ONE_QUERY } from '../options.js'
import type { SpanOptions } from '../scans/spans.js'
import { TransactionAttempt } from '../transactions/attempt.js'
import { expectOutsideTransaction } from '../transactions/callback-scope.js'
import type { Snapshot, Transaction, TransactionOptions } from '../transactions/types.js'
import type { Holdfast } from '../types.js'
import { clientReads, snapshotState, type Transact } from './client-reads.js'
import { DescriptorCache } from './descriptor-cache.js'
import { type AnyDefinition, type AnyRow, type DefinedIndex, TableLayout } from './layout.js'
import { Migration } from './migration.js'
import { type AnyIndex, IndexReader } from './reads.js'
import { TableTransaction } from './table-transaction.js'
import type { IndexDefinitions, KeyField, MigrateOptions, Table, TableDefinition } from './types.js'

/**
 * Defines a table whose row type is the output of its `schema`. Call {@link Table.migrate} before using it.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if the name or the definition is malformed.
 */
export function table<
  Row extends object,
  const Key extends readonly KeyField<Row>[],
  const Indexes extends IndexDefinitions<Row> = Record<never, never>,
  Input = Row,
>(
  name: string,
  definition: TableDefinition<Row, Key, Indexes> & { readonly schema: Schema<Row> & Accepting<Input> },
): Table<Row, Key, Indexes, unknown extends Input ? Row : Input>
/**
 * Defines a table with an explicit row type. The second call lets TypeScript infer the types of the key and indexes.
 *
 * @example
 * ```ts
 * const users = table<{ id: number; email: string }>()('users', {
 *   key: ['id'],
 *   indexes: { byEmail: { on: ['email'], unique: true } },
 * })
 * await users.migrate(db)
 * await users.in(db).insert({ id: 7, email: 'ann@example.com' })
 * const ann = await users.in(db).index.byEmail.get(['ann@example.com'])
 * ```
 */
export function table<Row extends object>(): <
  const Key extends readonly KeyField<Row>[],
  const Indexes extends IndexDefinitions<Row> = Record<never, never>,
>(
  name: string,
  definition: TableDefinition<Row, Key, Indexes>,
) => Table<Row, Key, Indexes>
export function table(...args: unknown[]): unknown {
  const define = (...[name, definition, ...extra]: unknown[]) => {
    expectNoExtraArguments('table', extra, ONE_OPTIONS_OBJECT)
    const layout = new TableLayout(name as string, definition as AnyDefinition)
    sdkObservers.onTableDefined?.(layout.name)
    return new UntypedTable(layout)
  }
  return args.length === 0 ? define : define(...args)
}

/** Implements `Table`. */
class UntypedTable {
  readonly name: string
  readonly span: SpanOptions
  readonly #layout: TableLayout
  readonly #descriptors = new WeakMap<ClientCore, DescriptorCache>()

  constructor(layout: TableLayout) {
    this.name = layout.name
    this.span = { prefix: layout.prefix }
    this.#layout = layout
  }

  async migrate(db: Holdfast, options: MigrateOptions = {}): Promise<void> {
    expectOptions(options, {
      drop: 'an array of strings or undefined',
      rebuild: 'an array of strings or undefined',
      signal: 'an AbortSignal or undefined',
      onProgress: 'a function or undefined',
    })
    expectOutsideTransaction(`${this.name}.migrate`, 'migrate when the program starts')
    const core = HoldfastClient.coreOf(db)
    if (core === undefined) throw invalidArgument('the client', db, 'the result of connect()')
    await new Migration({ db, core, layout: this.#layout }, options).run()
    this.#descriptors.delete(core)
  }

  in(target: Holdfast | Transaction | Snapshot, options?: TransactionOptions) {
    if (target instanceof HoldfastClient) {
      const transact: Transact = async (call) => {
        expectOutsideTransaction(`a method of ${this.name}.in(db)`, `use ${this.name}.in(tx) instead`)
        HoldfastClient.coreOf(target)!.operations.transactions.expectRoom()
        return target.transaction((tx) => call(this.#join(tx as TransactionAttempt)), options)
      }
      const deps = { db: target, layout: this.#layout, transact, call: callOf(options ?? {}) }
      return { ...this.#reads((index) => clientReads(deps, index)), ...writes(transact) }
    }
    if (options !== undefined) throw invalidArgument('the options', options, 'none in a transaction or snapshot')
    if (target instanceof TransactionAttempt) {
      const state = this.#join(target)
      return {
        ...this.#reads((index) => new IndexReader(this.#layout, state, index)),
        ...writes((call) => call(state)),
      }
    }
    if (typeof (target as Snapshot | undefined)?.version !== 'number')
      throw invalidArgument('the argument of in()', target, 'a client, transaction or snapshot')
    const state = snapshotState(this.#layout, target as Snapshot)
    return this.#reads((index) => new IndexReader(this.#layout, state, index))
  }

  #join(tx: TransactionAttempt): TableTransaction {
    const { core } = tx.hooks
    const descriptors = this.#descriptors.getOrInsertComputed(core, () => new DescriptorCache(core, this.#layout))
    return new TableTransaction(tx, this.#layout, descriptors)
  }

  #reads(readerOf: (index: DefinedIndex | null) => AnyIndex) {
    return {
      ...publicReads(readerOf(null)),
      index: Object.fromEntries(this.#layout.indexes.map((index) => [index.name, publicReads(readerOf(index))])),
    }
  }
}

function writes(transact: Transact) {
  const write = <T>(extra: readonly unknown[], call: (table: TableTransaction) => Promise<T>) => {
    const advice = 'rows have no TTL or conditions, and in(db, options) takes the timeout'
    // A number is allowed, because `Array.from` and `p-map` pass an index when the method is their callback.
    if (typeof extra[0] !== 'number') expectNoExtraArguments('a write to a table', extra, advice)
    return transact(call)
  }
  return {
    insert: (row: unknown, ...extra: unknown[]) => write(extra, (table) => table.put(row, { mustBeNew: true })),
    put: (row: unknown, ...extra: unknown[]) => write(extra, (table) => table.put(row, { mustBeNew: false })),
    update: (key: unknown, change: (row: AnyRow) => unknown, ...extra: unknown[]) =>
      write(extra, (table) => table.update(key, change)),
    delete: (key: unknown, ...extra: unknown[]) => write(extra, (table) => table.delete(key)),
  }
}

function publicReads(reader: AnyIndex): AnyIndex {
  const checked = (query: AnyQuery | undefined, extra: readonly unknown[]) => {
    expectNoExtraArguments('a scan of a table', extra, ONE_QUERY)
    return query
  }
  return {
    get: (key) => reader.get(key),
    scan: (query, ...extra: unknown[]) => reader.scan(checked(query, extra)),
    scanPage: (query, ...extra: unknown[]) => reader.scanPage(checked(query, extra)),
  }
}
