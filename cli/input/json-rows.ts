/** Finds the rows in a stream of JSON: objects that follow each other, with any white space, or the items of an array. */
import { JSONParser, TokenType } from '@streamparser/json'
import { HoldfastError } from '../../src/common/base/errors.js'
import { DEPTH_MAX } from '../../src/common/json/text.js'
import { decodeText, strictDecoder } from '../../src/common/process/user-text.js'

/** Maximum length of a row: enough for the largest key and value, in base64 or with escapes. */
export const ROW_BYTES_MAX = 8 * 1024 * 1024
/** A longer line is not parsed whole, because its limits must be checked before its values are built. */
const WHOLE_ROW_LENGTH_MAX = 64 * 1024
const NEWLINE = 10
const EXPECTED = `expected an object with key and value, as in {"key":"a","value":1}, or an array of them. \
Convert CSV with the header key,value first, as with \`mlr --icsv --ojsonl --infer-none cat FILE\``

export interface RowText {
  /** A JSON object, exactly as it is written. */
  readonly text: string
  /** The line on which it begins, starting at 1. */
  readonly line: number
}

/**
 * Yields the rows of a byte stream. Memory use is bounded by the maximum length of a row. `name` and `expected` are used
 * in errors.
 */
export async function* readRows(
  chunks: AsyncIterable<Uint8Array>,
  name: string,
  expected = EXPECTED,
): AsyncGenerator<RowText> {
  const finder = new RowFinder(name, expected)
  for await (const chunk of chunks) {
    for (let from = 0; from < chunk.length;) {
      const to = chunk.indexOf(NEWLINE, from) + 1 || chunk.length
      yield* finder.read(chunk.subarray(from, to))
      from = to
    }
  }
  finder.end()
}

/** Divides a line that has exactly one object, as most lines do. Returns null for any other. */
function findWholeRow(line: string): Record<'before' | 'row' | 'after', string> | null {
  const from = line.indexOf('{')
  const to = line.lastIndexOf('}') + 1
  if (from < 0 || to <= from || line.length > WHOLE_ROW_LENGTH_MAX) return null
  const row = line.slice(from, to)
  try {
    JSON.parse(row)
    return { before: line.slice(0, from), row, after: line.slice(to) }
  } catch {
    return null
  }
}

/** Lets a streaming parser check the syntax, and keeps the text of each row, because parsed values have lost digits. */
class RowFinder {
  readonly #name: string
  readonly #expected: string
  readonly #decoder = strictDecoder()
  readonly #parser = new JSONParser({ separator: '', paths: [], keepStack: false, stringBufferSize: 64 * 1024 })
  #line = 1
  #isInArray = false
  /** The nesting within the open row, or 0 between rows. */
  #depth = 0
  #row: { readonly line: number } | null = null
  /** The text of the open row. A string that grew by millions of pieces would take many times its length. */
  readonly #buffer = Buffer.allocUnsafe(ROW_BYTES_MAX)
  #bufferedBytes = 0
  #bytesSinceRow = 0

  constructor(name: string, expected: string) {
    this.#name = name
    this.#expected = expected
    this.#parser.onToken = ({ token }) => this.#onToken(token)
  }

  /** Reads a line, or a part of one. */
  *read(bytes: Uint8Array): Generator<RowText> {
    const text = this.#decode(bytes, { stream: true })
    const whole = this.#row === null ? findWholeRow(text) : null
    if (whole === null) yield* this.#readPieces(text)
    else {
      // The streaming parser is several times slower than JSON.parse, so it checks only what surrounds this row.
      const isRow = this.#readPiece(`${whole.before}{}`) !== null
      if (isRow) yield { text: whole.row, line: this.#line }
      // Otherwise a stray quote has opened a string, and the newline makes the parser report it on this line.
      if (!isRow || whole.after !== '\n') yield* this.#readPieces(whole.after)
    }
    if (bytes.at(-1) === NEWLINE) this.#line += 1
  }

  /** Each piece ends at a closing brace, so a row can end only where a piece does. */
  *#readPieces(text: string): Generator<RowText> {
    for (let from = 0; from < text.length;) {
      const to = text.indexOf('}', from) + 1 || text.length
      const row = this.#readPiece(text.slice(from, to))
      if (row !== null) yield row
      from = to
    }
  }

  end(): void {
    this.#decode(new Uint8Array(0), { stream: false })
    if (this.#row !== null) throw this.#error('the input ends in the middle of this row')
    if (this.#isInArray) throw this.#error('the input ends before the ] of its array')
    this.#parse(() => this.#parser.end())
  }

  #decode(bytes: Uint8Array, { stream }: { stream: boolean }): string {
    return decodeText(bytes, `line ${this.#line} of ${this.#name}`, { decoder: this.#decoder, stream })
  }

  /** Returns the row that ends with this piece, if there is one. */
  #readPiece(piece: string): RowText | null {
    this.#bytesSinceRow += Buffer.byteLength(piece)
    if (this.#bytesSinceRow > ROW_BYTES_MAX)
      throw this.#error(`the row is longer than ${ROW_BYTES_MAX} bytes; keep a large value in a bucket`, 'TOO_LARGE')
    this.#parse(() => this.#parser.write(piece))
    const row = this.#row
    if (row === null) return null
    const own = this.#bufferedBytes === 0 ? piece.slice(piece.indexOf('{')) : piece
    this.#bufferedBytes += this.#buffer.write(own, this.#bufferedBytes)
    if (this.#depth > 0) return null
    const text = this.#buffer.toString('utf8', 0, this.#bufferedBytes)
    this.#row = null
    this.#bufferedBytes = 0
    this.#bytesSinceRow = 0
    return { text, line: row.line }
  }

  #onToken(token: TokenType): void {
    if (this.#depth === 0) this.#onTokenBetweenRows(token)
    else if (token === TokenType.LEFT_BRACE || token === TokenType.LEFT_BRACKET) this.#depth += 1
    else if (token === TokenType.RIGHT_BRACE || token === TokenType.RIGHT_BRACKET) this.#depth -= 1
    // The row itself is one level.
    if (this.#depth > DEPTH_MAX + 1) throw this.#error(`the JSON is nested over ${DEPTH_MAX} deep`)
  }

  #onTokenBetweenRows(token: TokenType): void {
    if (token === TokenType.LEFT_BRACE) {
      this.#row = { line: this.#line }
      this.#depth = 1
    } else if (token === TokenType.LEFT_BRACKET && !this.#isInArray) this.#isInArray = true
    else if (token === TokenType.RIGHT_BRACKET) this.#isInArray = false
    else if (token !== TokenType.COMMA) throw this.#error(this.#expected)
  }

  #parse(step: () => void): void {
    try {
      step()
    } catch (error) {
      if (error instanceof HoldfastError) throw error
      // The rest of the parser's message is about its own state.
      const [unexpected] = (error as Error).message.split(/ at (?:chunk )?position | in state /)
      const place = this.#row === null || this.#row.line === this.#line ? '' : ` on line ${this.#line}`
      throw this.#error(`this is not JSON: ${unexpected}${place}${this.#row === null ? `; ${this.#expected}` : ''}`)
    }
  }

  #error(problem: string, code: 'INVALID_ARGUMENT' | 'TOO_LARGE' = 'INVALID_ARGUMENT'): HoldfastError {
    return new HoldfastError(code, `line ${this.#row?.line ?? this.#line}: ${problem}`)
  }
}
