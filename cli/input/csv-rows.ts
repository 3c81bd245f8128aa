/** Reads CSV as spreadsheets save it: with commas, semicolons or tabs, with any line ends, and padded with empty cells. */
import { pipeline, Readable } from 'node:stream'
import { CsvError, type Options, parse } from 'csv-parse'
import { parse as parseSync } from 'csv-parse/sync'
import { formatArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { decodeText, strictDecoder } from '../../src/common/process/user-text.js'
import { ROW_BYTES_MAX } from './json-rows.js'

const DELIMITERS = [',', ';', '\t']
const LINE_ENDS = ['\r\n', '\n', '\r']
/** Excel reads this first line as the delimiter, and does not show it. */
const SEPARATOR_LINE = /^sep=(.)[\r\n]/

export interface CsvRow {
  /** The text of each cell, by the name of its column. */
  readonly cells: ReadonlyMap<string, string>
  /** The number that a spreadsheet shows beside the row. */
  readonly row: number
}

export interface CsvInput {
  /** Names the input in errors. */
  readonly name: string
  /** The beginning of the input, which has the header. */
  readonly head: string
  /** A column that the header must have. The delimiter is the one under which it does. */
  readonly keyColumn: string
}

/** Yields the rows below the header, apart from empty ones. Memory use is bounded by the maximum length of a row. */
export async function* readCsvRows(chunks: AsyncIterable<Uint8Array>, input: CsvInput): AsyncGenerator<CsvRow> {
  const records = parse({ ...dialectOf(input), max_record_size: ROW_BYTES_MAX })
  // An error of the source ends the iteration of `records` too.
  pipeline(Readable.from(decoded(chunks, input.name), { highWaterMark: 1 }), records, () => {})
  let header: readonly string[] | undefined
  let row = 0
  try {
    for await (const record of records as AsyncIterable<string[]>) {
      row++
      if (record.every(isBlank)) continue
      if (header === undefined) header = checkedHeader(record, row)
      else yield { cells: cellsOf(header, record, row), row }
    }
  } catch (error) {
    if (!(error instanceof CsvError)) throw error
    const advice = 'put a cell that contains quotes into quotes, and double its own'
    throw new HoldfastError('INVALID_ARGUMENT', `${input.name} is not valid CSV: ${error.message}; ${advice}`)
  }
}

async function* decoded(chunks: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<string> {
  const decoder = strictDecoder()
  for await (const chunk of chunks) yield decodeText(chunk, name, { decoder, stream: true })
  decodeText(new Uint8Array(0), name, { decoder })
}

function dialectOf({ name, head, keyColumn }: CsvInput): Options {
  const declared = SEPARATOR_LINE.exec(head)?.[1]
  const dialects = (declared === undefined ? DELIMITERS : [declared]).map((delimiter) => ({
    delimiter,
    record_delimiter: LINE_ENDS,
    relax_column_count: true,
    from_line: declared === undefined ? 1 : 2,
  }))
  // Under any other delimiter, a header of several columns is one long cell.
  const dialect = dialects.find((each) => headerIn(head, each).some((cell) => cell.trim() === keyColumn))
  if (dialect !== undefined) return dialect
  const [firstLine] = head.trimStart().split(/[\r\n]/, 1)
  const problem = `${name} begins with ${formatArgument(firstLine)}, which has no column ${formatArgument(keyColumn)}`
  const advice = 'the first row must name the columns: remove any rows above them, or choose the column with --id'
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}; ${advice}`)
}

function headerIn(head: string, dialect: Options): readonly string[] {
  try {
    return parseSync(head, { ...dialect, skip_records_with_empty_values: true, to: 1 })[0] ?? []
  } catch (error) {
    if (error instanceof CsvError) return []
    throw error
  }
}

function checkedHeader(record: readonly string[], row: number): string[] {
  // In `id, name` above `7, Ann`, the cells may or may not be meant to begin with a space.
  const spaced = record.find((cell) => /^\s+\S/.test(cell))
  if (spaced !== undefined)
    throw invalidRow(row, `the column ${formatArgument(spaced)} begins with a space; remove those after the delimiters`)
  const names = record.map((cell) => cell.trim())
  const repeated = names.find((name, at) => name !== '' && names.indexOf(name) < at)
  if (repeated !== undefined) throw invalidRow(row, `two columns are named ${formatArgument(repeated)}; rename one`)
  return names
}

function cellsOf(header: readonly string[], record: readonly string[], row: number): Map<string, string> {
  const stray = record.find((cell, at) => !header[at] && !isBlank(cell))
  if (stray !== undefined) {
    const advice = 'name its column, or put a cell that contains the delimiter into quotes'
    throw invalidRow(row, `the cell ${formatArgument(stray)} is in no column of the header; ${advice}`)
  }
  const missing = header.slice(record.length).find((name) => name !== '')
  if (missing !== undefined)
    throw invalidRow(row, `it ends before the column ${formatArgument(missing)}; add its cells`)
  if (header.every((name, at) => name === (record[at] ?? '').trim()))
    throw invalidRow(row, 'it repeats the header; remove it')
  return new Map(header.flatMap((name, at) => (name === '' ? [] : [[name, record[at]!] as const])))
}

function isBlank(cell: string): boolean {
  return cell.trim() === ''
}

function invalidRow(row: number, problem: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `row ${row}: ${problem}`)
}
