/** Turns the rows of a JSON Lines or CSV file into calls. */
import { expectId } from '../../src/app/model/entity/definition.js'
import { appLimits } from '../../src/app/model/entity/limits.js'
import { encodeChecked } from '../../src/app/model/entity/values/values.js'
import { valueFromJson } from '../../src/client/data/value-json.js'
import { formatArgument, invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { limits } from '../../src/common/base/limits.js'
import { membersOf, parseJson } from '../../src/common/json/text.js'
import { decodeText } from '../../src/common/process/user-text.js'
import { readCsvRows } from '../input/csv-rows.js'
import { readRows } from '../input/json-rows.js'
import type { ListedCall } from './call-list.js'

const HEAD_BYTES = 64 * 1024
const JSON_LIMITS = { itemsMax: limits.valueBytesMax }
const EXPECTED_JSON = 'expected an object for each call, as in {"id":"ann","cents":500}'
/** How a spreadsheet saves a long number, such as 1.23457E+11, after it has dropped its digits. */
const ROUNDED_NUMBER = /^\d([.,]\d+)?E\+\d+$/
/** How a spreadsheet labels its row of sums, which would otherwise become a call with the largest amounts. */
const SUM_LABEL = /^(Grand )?(Total|TOTAL|Subtotal):?$/
/** How a report keeps an id from being a formula. */
const ESCAPED_FORMULA = /^'[-+=@\t\r\uff0b\uff0d\uff1d\uff20]/

/** Says which fields of a row mean what. */
export interface RowLayout {
  readonly idField: string
  /** The fields that are one argument each. If it is undefined, all but the id form one object, if there are any. */
  readonly argFields: readonly string[] | undefined
  /** The arguments that come before those of the row. */
  readonly leadingArgs: readonly unknown[]
}

/** How the text of a field becomes a value. */
interface FieldFormat {
  idOf(text: string): unknown
  argumentOf(text: string): unknown
}

const JSON_FIELDS: FieldFormat = {
  idOf: (text) => (/^-?\d+$/.test(text) ? text : JSON.parse(text)),
  argumentOf: (text) => valueFromJson(parseJson(text, JSON_LIMITS)),
}

const CSV_FIELDS: FieldFormat = {
  idOf(text) {
    if (text !== text.trim()) throw invalidArgument('the id', text, 'no space around it, or else a file of JSON Lines')
    if (ROUNDED_NUMBER.test(text)) throw invalidArgument('the id', text, 'all its digits; format the column as text')
    if (SUM_LABEL.test(text)) throw invalidArgument('the id', text, 'no row of sums, or else a file of JSON Lines')
    if (ESCAPED_FORMULA.test(text)) throw invalidArgument('the id', text, 'no apostrophe, or else a file of JSON Lines')
    return text
  },
  argumentOf: (text) => text,
}

/** Yields a call for each row. The input is JSON if it begins with `{` or `[`, and otherwise CSV. */
export async function* readCalls(
  input: AsyncIterable<Uint8Array>,
  name: string,
  layout: RowLayout,
): AsyncGenerator<ListedCall> {
  const { head, chunks } = await peek(input, name)
  if (/^\s*[{[]/.test(head)) {
    for await (const { text, line } of readRows(chunks, name, EXPECTED_JSON))
      yield atRow(`line ${line}`, () => callOf(line, membersOf(text, JSON_LIMITS), JSON_FIELDS, layout))
  } else {
    for await (const { cells, row } of readCsvRows(chunks, { name, head, keyColumn: layout.idField }))
      yield atRow(`row ${row}`, () => callOf(row, cells, CSV_FIELDS, layout))
  }
}

export function encodeArguments(args: readonly unknown[]): Uint8Array {
  return encodeChecked('the arguments', args, appLimits)
}

function callOf(
  row: number,
  fields: ReadonlyMap<string, string>,
  format: FieldFormat,
  { idField, argFields, leadingArgs }: RowLayout,
): ListedCall {
  const textOf = (field: string, flag: string): string => {
    const text = fields.get(field)
    if (text !== undefined) return text
    const problem = `there is no field ${formatArgument(field)}, only ${formatArgument([...fields.keys()].join(', '))}`
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; see ${flag}`)
  }
  const id = format.idOf(textOf(idField, '--id'))
  expectId('the id', id)
  const args = [...leadingArgs]
  if (argFields !== undefined) args.push(...argFields.map((field) => format.argumentOf(textOf(field, '--args'))))
  else if (fields.size > 1) {
    const others = [...fields].filter(([field]) => field !== idField)
    args.push(Object.fromEntries(others.map(([field, text]) => [field, format.argumentOf(text)])))
  }
  return { row, id: id as string, args: encodeArguments(args) }
}

function atRow<T>(place: string, read: () => T): T {
  try {
    return read()
  } catch (cause) {
    if (!(cause instanceof HoldfastError)) throw cause
    throw new HoldfastError(cause.code, `${place}: ${cause.message}`, { cause })
  }
}

/** Returns the beginning of a stream as text, and the whole stream. */
async function peek(input: AsyncIterable<Uint8Array>, name: string) {
  const rest = input[Symbol.asyncIterator]()
  const first: Uint8Array[] = []
  for (let bytes = 0; bytes < HEAD_BYTES;) {
    const { done, value } = await rest.next()
    if (done) break
    first.push(value)
    bytes += value.length
  }
  const head = decodeText(Buffer.concat(first), name, { stream: true })
  if (head.trim() === '') throw new HoldfastError('INVALID_ARGUMENT', `${name} is empty; expected JSON Lines or CSV`)
  async function* whole(): AsyncGenerator<Uint8Array> {
    yield* first
    yield* { [Symbol.asyncIterator]: () => rest }
  }
  return { head, chunks: whole() }
}
