import type { WireError } from './protocol.js'

/**
 * The error of every failed request. Branch on its `code`, not on the message.
 */
export class ClientError extends Error {
  /** Always `'ClientError'`. */
  override readonly name = 'ClientError'
  /** The app's own code if `isRejection` is set, and otherwise one of those in docs/reference/errors.md. */
  readonly code: string
  /** Whether a command or view has thrown `RejectedError`, a run has refused the request, or an entity or run is missing. */
  readonly isRejection: boolean
  /** Whether a run has no result. The code is then `FAILED`, `CANCELLED`, `TERMINATED`, `SKIPPED`, or `STUCK`, which is not final. */
  readonly isRunOutcome: boolean
  /** The details of a rejection, `{ step, code }` for a failed run, or `{ issues }` for a value that has failed its schema. */
  readonly details: unknown
  /**
   * True if the code is `OUTCOME_UNKNOWN`, or the handler of an update has failed or was cut off. Otherwise the request has
   * changed nothing, apart from what such a handler did before it threw its own `RejectedError`.
   */
  readonly mayHaveBeenApplied: boolean

  constructor(
    error: Pick<WireError, 'code' | 'message' | 'details' | 'isRejection' | 'isRunOutcome' | 'mayHaveBeenApplied'>,
  ) {
    super(error.message)
    this.code = error.code
    this.isRejection = error.isRejection === true
    this.isRunOutcome = error.isRunOutcome === true
    this.details = error.details
    this.mayHaveBeenApplied = this.isRejection ? error.mayHaveBeenApplied === true : error.code === 'OUTCOME_UNKNOWN'
  }
}

export function clientError(code: string, message: string): ClientError {
  return new ClientError({ code, message })
}

/**
 * Rejects the arguments after a call's data, unless they are one object with some of the given options. They would be
 * dropped, and a page is often not type-checked.
 */
export function expectOnlyOptions(call: string, rest: readonly unknown[], ...names: string[]): void {
  const isOptions = (value: unknown) =>
    value?.constructor === Object && Object.keys(value).every((name) => names.includes(name))
  if (rest.every((value, at) => value === undefined || (at === 0 && isOptions(value)))) return
  const [first] = rest
  const givenNames = names.length > 0 && first?.constructor === Object ? Object.keys(first) : []
  const unknown = givenNames.find((name) => !names.includes(name))
  const problem = unknown === undefined ? 'got an extra argument' : `has no option "${unknown}"`
  const options = names.length === 0 ? '' : `; its options are { ${names.join(', ')} }`
  throw clientError('INVALID_ARGUMENT', `${call} ${problem}${options}`)
}

/**
 * Calls a page's listener in a microtask. It may thus call the client, and its exception is reported as an unhandled
 * rejection without disturbing the client.
 */
export function notify<T>(listener: (value: T) => void, value: T): void {
  void Promise.resolve().then(() => listener(value))
}
