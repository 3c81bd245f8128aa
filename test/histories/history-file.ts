import { expectArgument } from '../../src/common/base/arguments.js'
import type { Operation } from '../../src/testing/simulator/workload/operation.js'
import { expectOperations } from './linearizability.js'

/** Thrown if a line of a history file is not a valid operation. */
export class HistoryFileError extends Error {
  /** The name of the error class. */
  override readonly name = 'HistoryFileError'
  /** The number of the invalid line, starting at 1. */
  readonly line: number

  constructor(line: number, what: string) {
    super(`line ${line}: ${what}`)
    this.line = line
  }
}

/**
 * Formats an operation as one line of a JSON Lines history file, without the newline. The fields are `client`, `op`,
 * `key`, `value`, `expect`, `result`, `found`, `status`, `start_ns` and `end_ns`; those that do not apply are omitted.
 * `invoke` and `complete` must be integer nanoseconds of one monotonic clock and below 2^53, so count them from the
 * start of the run.
 * @throws HoldfastError `INVALID_ARGUMENT` if the operation is malformed.
 */
export function formatOperation(operation: Operation): string {
  expectOperations([operation])
  const { client, op, key, status, invoke, complete } = operation
  return JSON.stringify({
    client,
    op,
    key,
    value: 'value' in operation ? operation.value : undefined,
    expect: 'expect' in operation ? operation.expect : undefined,
    result: 'result' in operation && status === 'ok' ? operation.result : undefined,
    found: 'found' in operation && status === 'ok' ? operation.found : undefined,
    status,
    start_ns: invoke,
    end_ns: complete,
  })
}

/**
 * Parses a history file whose lines were written by {@link formatOperation}. Empty lines are ignored.
 * @throws HistoryFileError if a line is not a valid operation.
 */
export function parseHistory(text: string): Operation[] {
  expectArgument('text', text, 'a string')
  const operations: Operation[] = []
  for (const [index, line] of text.split('\n').entries()) {
    if (line.trim() !== '') operations.push(parseOperation(line, index + 1))
  }
  return operations
}

/**
 * Parses one line of a history file. `line` is the line number for error messages.
 * @throws HistoryFileError if the line is not a valid operation.
 */
export function parseOperation(text: string, line = 1): Operation {
  expectArgument('text', text, 'a string')
  expectArgument('line', line, 'a number')
  const fields = new Fields(text, line)
  const status = fields.oneOf('status', ['ok', 'fail', 'info'])
  const timed = {
    client: fields.client(),
    key: fields.text('key'),
    status,
    invoke: fields.nanoseconds('start_ns'),
    complete: fields.nanoseconds('end_ns'),
  }
  if (timed.complete < timed.invoke) throw new HistoryFileError(line, 'it ends before it starts: end_ns < start_ns')
  const isOk = status === 'ok'
  const op = fields.oneOf('op', ['put', 'get', 'delete', 'cas'])
  switch (op) {
    case 'put':
      return { ...timed, op, value: fields.text('value') }
    case 'get':
      return { ...timed, op, result: isOk ? fields.textOrNull('result') : null }
    case 'delete':
      return { ...timed, op, ...(isOk && fields.has('result') ? { result: fields.boolean('result') } : {}) }
    case 'cas':
      return {
        ...timed,
        op,
        expect: fields.textOrNull('expect'),
        value: fields.text('value'),
        result: isOk && fields.boolean('result'),
        ...(isOk && fields.has('found') ? { found: fields.textOrNull('found') } : {}),
      }
  }
}

/** The fields of one line; each is checked when it is read. */
class Fields {
  readonly #line: number
  readonly #fields: Readonly<Record<string, unknown>>

  constructor(text: string, line: number) {
    this.#line = line
    this.#fields = this.#parse(text)
  }

  has(name: string): boolean {
    return this.#fields[name] !== undefined
  }

  client(): string | number {
    const { client } = this.#fields
    return typeof client === 'string' || typeof client === 'number'
      ? client
      : this.#expected('client', 'a string or a number')
  }

  text(name: string): string {
    const value = this.#fields[name]
    return typeof value === 'string' ? value : this.#expected(name, 'a string')
  }

  textOrNull(name: string): string | null {
    const value = this.#fields[name]
    return typeof value === 'string' || value === null ? value : this.#expected(name, 'a string or null')
  }

  boolean(name: string): boolean {
    const value = this.#fields[name]
    return typeof value === 'boolean' ? value : this.#expected(name, 'true or false')
  }

  nanoseconds(name: string): number {
    const value = this.#fields[name]
    return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
      ? value
      : this.#expected(name, 'a whole number of nanoseconds below 2^53')
  }

  oneOf<T extends string>(name: string, names: readonly T[]): T {
    const value = this.#fields[name]
    return names.find((known) => known === value) ?? this.#expected(name, names.join(', '))
  }

  #parse(text: string): Readonly<Record<string, unknown>> {
    try {
      const parsed: unknown = JSON.parse(text)
      if (typeof parsed === 'object' && parsed !== null && !Array.isArray(parsed))
        return parsed as Record<string, unknown>
    } catch {
      // Invalid JSON is reported below, like any other line that is not an object.
    }
    throw new HistoryFileError(this.#line, 'expected a JSON object')
  }

  #expected(name: string, expected: string): never {
    const found = this.has(name) ? JSON.stringify(this.#fields[name]) : 'nothing'
    throw new HistoryFileError(this.#line, `${name}: expected ${expected}, found ${found}`)
  }
}
