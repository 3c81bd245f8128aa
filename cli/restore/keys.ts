import { Buffer } from 'node:buffer'
import { parseHead } from '../../src/client/buckets/layout.js'
import { type LargeValue, LargeValueCopy } from '../../src/client/buckets/stored-rows.js'
import { entryOf } from '../../src/client/data/entries.js'
import { keyToJson } from '../../src/client/data/key-json.js'
import { encodeKey } from '../../src/client/data/keys.js'
import { decodeValue } from '../../src/client/data/values.js'
import type { Holdfast } from '../../src/client/index.js'
import { storedSpan } from '../../src/client/scans/spans.js'
import { formatRowKey } from '../../src/client/tables/errors.js'
import { type ExistingRow, StoredTables } from '../../src/client/tables/stored-tables.js'
import { assertNever } from '../../src/common/base/assert.js'
import type { Span } from '../../src/common/base/descriptor.js'
import { keySpan } from '../../src/common/base/span.js'
import type { BackupExtract } from '../../src/server/backup/extract.js'
import type { KeySpan } from '../../src/server/backup/source.js'
import { kindOf } from '../data/row-kinds.js'
import { type StoredRow, ttlOptionOf } from '../data/rows.js'
import { showKey } from '../input/keys.js'
import type { ItemOutcome, RestoreItem, RestoreOptions } from './types.js'

const SPANS_PER_LOAD = 10_000

/** Restores everything except entities: plain keys, the rows of tables and the values of buckets. */
export class KeyRestorer {
  readonly #db: Holdfast
  readonly #extract: BackupExtract
  readonly #tables: StoredTables

  constructor(db: Holdfast, extract: BackupExtract) {
    this.#db = db
    this.#extract = extract
    this.#tables = new StoredTables(db)
  }

  /** Adds to the extract what the buckets in a loaded span refer to. Parts are not stored under the key of their value. */
  async loadUploads(span: KeySpan): Promise<void> {
    const needed: Span[] = []
    for await (const row of this.#extract.scan(span)) {
      const found = kindOf(entryOf(row, { raw: true }))
      if (found.kind === 'largeValue') needed.push(partsOf(found.value))
      if (found.kind === 'upload') needed.push(keySpan(encodeKey(found.upload.sibling)))
      if (needed.length === SPANS_PER_LOAD) await this.#extract.load(needed.splice(0))
    }
    await this.#extract.load(needed)
  }

  async *items(span: KeySpan): AsyncGenerator<RestoreItem> {
    for await (const row of this.#extract.scan(span)) {
      const item = await this.#itemOf(entryOf(row, { raw: true }))
      if (item !== null) yield item
    }
  }

  /** Returns null for a row that is written anew together with the item that it belongs to. */
  async #itemOf(row: StoredRow): Promise<RestoreItem | null> {
    const found = kindOf(row)
    const name = showKey(keyToJson(row.key))
    const plain: RestoreItem = { name, restore: (options) => this.#restoreKey(row, null, options) }
    switch (found.kind) {
      case 'plain':
      case 'smallValue':
        return plain
      case 'largeValue':
        return { name, restore: (options) => this.#restoreKey(row, found.value, options) }
      case 'upload':
        return (await this.#extract.get(encodeKey(found.upload.sibling))) === null ? plain : null
      case 'tableRow': {
        const tableRow = { ...found, row: decodeValue(row.value, row.codec) }
        return {
          name: `${found.table}/${formatRowKey(found.key)}`,
          restore: async (options) => outcomeOf(await this.#tables.put(tableRow, options), options),
        }
      }
      case 'lock':
        return { name, restore: async () => ({ status: 'skipped', reason: 'it is a lock' }) }
      case 'tableDescriptor':
      case 'tableDerived':
      case 'app':
        return null
      default:
        return assertNever(found)
    }
  }

  async #restoreKey(row: StoredRow, large: LargeValue | null, options: RestoreOptions): Promise<ItemOutcome> {
    if (row.expiresAt !== undefined && row.expiresAt <= Date.now())
      return { status: 'skipped', reason: 'its TTL has passed' }
    const current = await this.#db.getEntry<Uint8Array>(row.key, { raw: true })
    const outcome = outcomeOf(compare(current, row, large), options)
    if (options.dryRun || outcome.status === 'unchanged' || outcome.status === 'conflict') return outcome
    const write = { ifVersion: current?.version ?? 0, ...ttlOptionOf(row) }
    if (large === null) await this.#db.put(row.key, row.value, { ...write, codec: row.codec, raw: true })
    else {
      const copy = new LargeValueCopy(this.#db, large, write)
      for await (const part of this.#extract.scan(partsOf(large))) await copy.write(part.value)
      await copy.finish()
    }
    return outcome
  }
}

function partsOf({ layout, head }: LargeValue): KeySpan {
  return storedSpan(layout.parts(head.id))
}

function compare(current: StoredRow | undefined, row: StoredRow, large: LargeValue | null): ExistingRow {
  if (current === undefined) return 'missing'
  if (current.expiresAt !== row.expiresAt) return 'different'
  if (large === null)
    return current.codec === row.codec && Buffer.compare(current.value, row.value) === 0 ? 'equal' : 'different'
  const head = parseHead(current)
  const hasSameBytes = head !== null && 'sha256' in head && head.sha256 === large.head.sha256
  return hasSameBytes && head.codec === large.head.codec ? 'equal' : 'different'
}

function outcomeOf(existing: ExistingRow, { overwrite }: RestoreOptions): ItemOutcome {
  if (existing === 'missing') return { status: 'restored' }
  if (existing === 'equal') return { status: 'unchanged' }
  if (overwrite) return { status: 'overwritten' }
  return { status: 'conflict', reason: 'it exists with a different value or TTL; --overwrite replaces that' }
}
