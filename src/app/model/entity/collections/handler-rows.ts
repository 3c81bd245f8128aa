/** Implements `ctx.rows`: it checks what a handler does with rows, and enforces the limits. */

import { formatArgument, invalidArgument } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { parsedValue, runSchema, type StandardResult } from '../../../../common/base/schema.js'
import { messageOf } from '../calls/outcome.js'
import type { EntityDefinition } from '../definition.js'
import { freeze } from '../isolation/freeze.js'
import type { Commit, TransitionDraft } from '../log/commit.js'
import { parseTimerName } from '../pending/timers.js'
import { isEqualValue, isRecord } from '../values/equality.js'
import { decode, encodeWithin, expectSynchronous, type SizeLimit } from '../values/values.js'
import { expectDeclared, isNumbered, SEQ_FIELD } from './definition.js'
import type { RowInput } from './internal-types.js'
import { HANDLER_ROWS_MAX, ROW_BYTES_MAX, WRITTEN_BYTES_MAX } from './limits.js'
import { addressIn, rowsMistake } from './reads.js'
import type { Address, RowValue } from './rows.js'
import { type RowOwner, TransitionRows } from './transition-rows.js'
import type { Collection, Rows } from './types.js'

type AnyRow = Record<string, unknown>
export type AnyRows = Rows<AnyRow, unknown, AnyRow>

const ROW_LIMIT: SizeLimit = {
  bytesMax: ROW_BYTES_MAX,
  tooLarge: (size) =>
    new HoldfastError('TOO_LARGE', `a row would take ${size}; expected at most ${ROW_BYTES_MAX}: divide it`),
}

export class HandlerRows {
  /** A handler that caught the error of a `get` would take the row for missing. So it fails nevertheless. */
  fatalError: HoldfastError | null = null
  readonly #entity: RowOwner & { readonly definition: EntityDefinition }
  readonly #input: RowInput | undefined
  readonly #rows: TransitionRows
  /** Throws once the handler has returned. */
  readonly #currentCommit: () => Commit
  readonly #handles = new Map<Collection, AnyRows>()
  #writtenBytes = 0

  constructor(
    entity: RowOwner & { definition: EntityDefinition },
    draft: TransitionDraft,
    currentCommit: () => Commit,
  ) {
    this.#entity = entity
    this.#input = draft.rowInput
    this.#rows = new TransitionRows(entity)
    this.#currentCommit = currentCommit
    draft.collectionRows = this.#rows
  }

  of(collection: Collection): AnyRows {
    let handle = this.#handles.get(collection)
    if (handle === undefined) {
      expectDeclared(this.#entity.definition, collection)
      handle = this.#handleFor(collection)
      this.#handles.set(collection, handle)
    }
    return handle
  }

  #handleFor(collection: Collection): AnyRows {
    const handle = {
      get: (key: unknown) => this.#get(collection, key),
      put: (row: AnyRow) => this.#put(collection, row),
      delete: (key: unknown) => this.#write(addressIn(collection, key), null, null),
      append: (row: AnyRow) => this.#append(collection, row),
      scan() {
        throw rowsMistake(
          `a handler cannot scan ${collection.name}; use app.index, in a workflow's step or in a caller`,
        )
      },
    }
    return handle
  }

  #get(collection: Collection, key: unknown): AnyRow | undefined {
    const commit = this.#currentCommit()
    const { local } = addressIn(collection, key)
    const listed = this.#input?.rows
    const own = this.#rows.writes.get(local)
    if (own === undefined && !listed?.addresses.has(local)) {
      this.fatalError ??= unlistedError(commit, { collection, key, hasReads: listed !== undefined })
      throw this.fatalError
    }
    const value = own === undefined ? listed!.load.values.get(local)! : own.value
    return value === null ? undefined : freeze(decode<AnyRow>(value))
  }

  #put(collection: Collection, given: AnyRow): void {
    const { name, key } = collection
    const row = copyOfRow(collection, given)
    if (isNumbered(collection)) {
      const { seq, ...fields } = row as { seq: number }
      if (!Number.isInteger(seq) || seq < 1 || seq > this.#rows.lastSeqOf(name))
        throw rowsMistake(`${name} has never had a row with the seq ${formatArgument(seq)}; add rows with append`)
      expectValid(collection, fields)
    } else {
      expectValid(collection, row)
      if (this.#isMadeOfTime(row[key.at(-1)!])) {
        const advice = "keep the time in a field of its own, end the key with 'seq', and use append"
        throw rowsMistake(`the key of ${name} ends with ctx.nowMs, which several calls share; ${advice}`)
      }
    }
    this.#store(collection, row)
  }

  #append(collection: Collection, given: AnyRow): number {
    const { name } = collection
    if (!isNumbered(collection)) throw rowsMistake(`the key of ${name} does not end with 'seq', so use put`)
    const { seq: _, ...row } = copyOfRow(collection, given)
    expectValid(collection, row)
    const seq = this.#rows.lastSeqOf(name) + 1
    row.seq = seq
    this.#store(collection, row)
    this.#rows.setLastSeq(name, seq)
    return seq
  }

  /**
   * A time that the caller has sent is the caller's own key, even if it happens to be this very millisecond. On a whole
   * second, the key may be the time rounded to a day or an hour, which must not fail just because a call or timer is punctual.
   */
  #isMadeOfTime(value: unknown): boolean {
    const { timeMs } = this.#currentCommit()
    return timeMs % SECOND_MS !== 0 && showsTime(value, timeMs) && !mentionsTime(this.#input?.args, timeMs)
  }

  #store(collection: Collection, row: AnyRow): void {
    const { key, ttlMs } = collection
    const address = addressIn(
      collection,
      key.map((field) => row[field]),
    )
    if (ttlMs !== null) row.$expiresAt = this.#currentCommit().timeMs + ttlMs
    this.#write(address, encodeWithin('a row', row, ROW_LIMIT), ttlMs)
  }

  #write(address: Address, value: RowValue, ttlMs: number | null): void {
    this.#currentCommit()
    const { writes } = this.#rows
    const earlier = writes.get(address.local)
    const keyBytes = address.local.length + this.#entity.key.id.length
    const addedBytes = (value?.length ?? 0) + (earlier === undefined ? keyBytes : -(earlier.value?.length ?? 0))
    const hasTooMany = earlier === undefined && writes.size === HANDLER_ROWS_MAX
    if (hasTooMany || this.#writtenBytes + addedBytes > WRITTEN_BYTES_MAX) {
      const limit = hasTooMany ? `${HANDLER_ROWS_MAX} rows` : `${WRITTEN_BYTES_MAX} bytes of rows`
      throw new HoldfastError('TOO_LARGE', `it wrote more than ${limit}; continue in a timer or in another call`)
    }
    this.#writtenBytes += addedBytes
    this.#rows.write(address, value, ttlMs)
  }
}

/** A row that was read may be put again as it is, with its deadline. */
function copyOfRow({ name }: Collection, given: unknown): AnyRow {
  if (!isRecord(given)) throw invalidArgument(`a row of ${name}`, given, 'a plain object')
  if (!('$expiresAt' in given)) return { ...given }
  const { $expiresAt: _, ...row } = given
  return row
}

function unlistedError(
  { cause }: Commit,
  { collection: { name }, key, hasReads }: { collection: Collection; key: unknown; hasReads: boolean },
): HoldfastError {
  const problem = `it gets the row ${formatArgument(key)} of ${name}`
  if (cause.kind !== 'call' && cause.kind !== 'timer')
    return rowsMistake(`${problem}, but only commands and timers can get rows; set a timer without a delay`)
  const handler = cause.kind === 'call' ? cause.call.name : parseTimerName(cause.name).handler
  const ref = `${name[0]!.toUpperCase()}${name.slice(1)}.at([…])`
  return rowsMistake(
    hasReads
      ? `${problem}, which reads.${handler} does not list; add ${ref} there, or use a second command if the key comes from another row`
      : `${problem} without having listed it; below commands, write reads: { ${handler}: (ctx, ...args) => [${ref}] }`,
  )
}

const ISO_TIME = /T(\d\d):(\d\d):(\d\d)\.(\d{3})Z/
const SECOND_MS = 1_000
const DAY_MS = 86_400_000

function showsTime(value: unknown, ms: number): boolean {
  if (typeof value !== 'string') return (typeof value !== 'object' || value instanceof Date) && Number(value) === ms
  if (value.includes(String(ms))) return true
  const [hours, minutes, seconds, millis] = ISO_TIME.exec(value)?.slice(1).map(Number) ?? []
  return hours !== undefined && ((hours * 60 + minutes!) * 60 + seconds!) * 1_000 + millis! === ms % DAY_MS
}

function mentionsTime(value: unknown, ms: number): boolean {
  if (showsTime(value, ms)) return true
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return false
  const parts = value instanceof Map || value instanceof Set ? [...value] : Object.entries(value).flat()
  return parts.some((part) => mentionsTime(part, ms))
}

/** A row is stored as it is given. A schema that changed it would do so again with every edit. */
function expectValid(collection: Collection, row: AnyRow): void {
  const { name, schema } = collection
  const result = expectSynchronous('the schema of a row', runSchema(schema, row)) as StandardResult
  if (result.issues === undefined) {
    if (isPartOf(result.value, row)) return
    const advice = 'it may have no defaults or transforms, so compute the value in the handler'
    throw rowsMistake(`the schema of ${name} has changed the row; ${advice}`)
  }
  try {
    parsedValue(`a row of ${name}`, result)
  } catch (error) {
    const wantsSeq = isNumbered(collection) && messageOf(error).includes(` ${SEQ_FIELD}: `)
    throw rowsMistake(messageOf(error) + (wantsSeq ? '; leave seq out of the schema, because append fills it in' : ''))
  }
}

/** A schema may leave out the fields of a newer release. */
function isPartOf(part: unknown, whole: unknown): boolean {
  if (part === whole) return true
  if (Array.isArray(part) && Array.isArray(whole))
    return part.length === whole.length && part.every((item, at) => isPartOf(item, whole[at]))
  if (!isRecord(part) || !isRecord(whole)) return isEqualValue(part, whole)
  for (const field in part) if (!isPartOf(part[field], whole[field])) return false
  return true
}
