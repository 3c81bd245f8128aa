/**
 * One client's operation on one key. `invoke` and `complete` are positions on a common real-time axis; if the end of
 * one operation equals the start of another, they overlap.
 */
interface OperationBase {
  /** The id of the client that made the call. */
  readonly client: string | number
  /** The key that was read or written. */
  readonly key: string
  /** When the operation was called. */
  readonly invoke: number
  /**
   * When the operation returned. Ignored for the status 'info', because such an operation may take effect at any later
   * time, or never.
   */
  readonly complete: number
  /**
   * The outcome, as in Jepsen: 'ok' if the operation completed, 'fail' if it certainly had no effect, and 'info' if
   * that is unknown.
   */
  readonly status: 'ok' | 'fail' | 'info'
}

/** An unconditional write. */
export interface PutOperation extends OperationBase {
  /** The type of the operation. */
  readonly op: 'put'
  /** The value to write. */
  readonly value: string
}

/** A read. */
export interface GetOperation extends OperationBase {
  /** The type of the operation. */
  readonly op: 'get'
  /** The value that was read, or null if the key was absent. Used only if the status is 'ok'. */
  readonly result: string | null
}

/** An unconditional delete. */
export interface DeleteOperation extends OperationBase {
  /** The type of the operation. */
  readonly op: 'delete'
  /** Whether the key had a value, if that is known. Used only if the status is 'ok'. */
  readonly result?: boolean
}

/** A compare-and-swap, which writes `value` if the key's current value is `expect`. */
export interface CasOperation extends OperationBase {
  /** The type of the operation. */
  readonly op: 'cas'
  /** The expected value, or null if the key must be absent. */
  readonly expect: string | null
  /** The value to write. */
  readonly value: string
  /** Whether the condition was met. Used only if the status is 'ok'. */
  readonly result: boolean
  /** The actual value, if the condition was not met and the reply included it. */
  readonly found?: string | null
}

/** One operation of a history: a client's call on one key, with its times and its outcome. */
export type Operation = PutOperation | GetOperation | DeleteOperation | CasOperation
