import { brandClass } from './brand.js'

/**
 * Describes every error code. Each error from a node or the SDK is a {@link HoldfastError} with one of these codes.
 *
 * - `grpc`: the status code in the gRPC API.
 * - `mayHaveBeenApplied`: 'no' if a failed write was certainly not applied, otherwise 'unknown'.
 * - `retry`: 'sdk' if the SDK retries until the timeout, under the same request id; 'caller' if you may retry once the
 *   cause is gone; 'never' if the same call would fail again.
 * - `exit`: the exit code of the command line.
 * - `text`: a short description.
 */
export const errorCatalogue = {
  NOT_LEADER: {
    grpc: 'UNAVAILABLE',
    mayHaveBeenApplied: 'no',
    retry: 'sdk',
    exit: 3,
    text: 'this replica does not lead the range',
  },
  RANGE_MOVED: {
    grpc: 'UNAVAILABLE',
    mayHaveBeenApplied: 'no',
    retry: 'sdk',
    exit: 3,
    text: 'the range no longer covers this key',
  },
  OUT_OF_ORDER: {
    grpc: 'ABORTED',
    mayHaveBeenApplied: 'no',
    retry: 'sdk',
    exit: 3,
    text: 'an earlier write of this client for the key has not been executed yet',
  },
  CONDITION_FAILED: {
    grpc: 'FAILED_PRECONDITION',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 1,
    text: 'a condition did not hold',
  },
  CONFLICT: {
    grpc: 'ABORTED',
    mayHaveBeenApplied: 'no',
    retry: 'caller',
    exit: 3,
    text: 'the transaction conflicted with other writes',
  },
  TOO_LARGE: {
    grpc: 'INVALID_ARGUMENT',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 2,
    text: 'a size limit was exceeded',
  },
  INVALID_ARGUMENT: {
    grpc: 'INVALID_ARGUMENT',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 2,
    text: 'the request is malformed',
  },
  NOT_FOUND: {
    grpc: 'NOT_FOUND',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 1,
    text: 'the named resource does not exist',
  },
  FAILED_PRECONDITION: {
    grpc: 'FAILED_PRECONDITION',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 5,
    text: 'the system is not in the state that the operation requires',
  },
  OVERLOADED: { grpc: 'RESOURCE_EXHAUSTED', mayHaveBeenApplied: 'no', retry: 'sdk', exit: 3, text: 'a queue is full' },
  DISK_FULL: {
    grpc: 'RESOURCE_EXHAUSTED',
    mayHaveBeenApplied: 'no',
    retry: 'caller',
    exit: 3,
    text: 'no space is left for writes',
  },
  DATA_LOSS: {
    grpc: 'DATA_LOSS',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 5,
    text: 'the stored data is corrupt, and there is no other copy',
  },
  UNAVAILABLE: {
    grpc: 'UNAVAILABLE',
    mayHaveBeenApplied: 'no',
    retry: 'sdk',
    exit: 3,
    text: 'no node could serve the request',
  },
  DEADLINE_EXCEEDED: {
    grpc: 'DEADLINE_EXCEEDED',
    mayHaveBeenApplied: 'no',
    retry: 'caller',
    exit: 3,
    text: 'the deadline passed before the request was executed',
  },
  OUTCOME_UNKNOWN: {
    grpc: 'UNKNOWN',
    mayHaveBeenApplied: 'unknown',
    retry: 'caller',
    exit: 4,
    text: 'the write may or may not have been applied',
  },
  SESSION_EXPIRED: {
    grpc: 'ABORTED',
    mayHaveBeenApplied: 'no',
    retry: 'sdk',
    exit: 3,
    text: "the range no longer remembers this session's requests",
  },
  COMPACTED: {
    grpc: 'OUT_OF_RANGE',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 5,
    text: 'the version is older than the retained history',
  },
  WRONG_CLUSTER: {
    grpc: 'FAILED_PRECONDITION',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 5,
    text: 'the other node or client belongs to another cluster',
  },
  CLOCK_SKEW: {
    grpc: 'FAILED_PRECONDITION',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 5,
    text: 'a version is too far in the future',
  },
  PERMISSION_DENIED: {
    grpc: 'PERMISSION_DENIED',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 5,
    text: 'the caller is not allowed to do this',
  },
  UNAUTHENTICATED: {
    grpc: 'UNAUTHENTICATED',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 5,
    text: 'the credentials are missing, wrong or expired',
  },
  CANCELLED: {
    grpc: 'CANCELLED',
    mayHaveBeenApplied: 'no',
    retry: 'caller',
    exit: 3,
    text: 'the caller cancelled the call before it was sent',
  },
  COMMAND_FAILED: {
    grpc: 'ABORTED',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 5,
    text: 'the code of an entity threw an error',
  },
  SUSPENDED: {
    grpc: 'FAILED_PRECONDITION',
    mayHaveBeenApplied: 'no',
    retry: 'caller',
    exit: 5,
    text: 'the entity accepts no calls until its code is fixed',
  },
  INTERNAL: {
    grpc: 'INTERNAL',
    mayHaveBeenApplied: 'unknown',
    retry: 'never',
    exit: 3,
    text: 'the node detected an internal inconsistency',
  },
} as const

/** The code of a {@link HoldfastError}. See docs/reference/errors.md. */
export type ErrorCode = keyof typeof errorCatalogue

/** All error codes. */
export const errorCodes = Object.keys(errorCatalogue) as ErrorCode[]

export function isErrorCode(value: unknown): value is ErrorCode {
  return typeof value === 'string' && Object.hasOwn(errorCatalogue, value)
}

/** Returns an error that another process has reported. A code that only a later version knows becomes `INTERNAL`. */
export function withKnownCode(code: string, message: string): { code: ErrorCode; message: string } {
  return isErrorCode(code) ? { code, message } : { code: 'INTERNAL', message: `${code}: ${message}` }
}

/** Optional details for constructing a {@link HoldfastError}. */
export interface ErrorDetails {
  /** For `OVERLOADED`: the minimum number of milliseconds to wait before retrying. */
  readonly retryAfterMs?: number
  /** Overrides the catalogue. Set for reads, which change nothing whatever their error code. */
  readonly mayHaveBeenApplied?: false
  /** The underlying error. */
  readonly cause?: unknown
}

/** The error that every failed call throws. Branch on {@link HoldfastError.code}, not on the message. */
export class HoldfastError extends Error {
  /** The name of the error class. */
  override readonly name: string = 'HoldfastError'
  /** The kind of failure. */
  readonly code: ErrorCode
  /** True if the call was a write whose outcome is unknown. If false, the call changed nothing. */
  readonly mayHaveBeenApplied: boolean
  /** For `OVERLOADED`: the minimum number of milliseconds to wait before retrying, if known. */
  readonly retryAfterMs: number | undefined

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = code
    this.mayHaveBeenApplied = details.mayHaveBeenApplied ?? errorCatalogue[code].mayHaveBeenApplied === 'unknown'
    this.retryAfterMs = details.retryAfterMs
  }
}
brandClass(HoldfastError, 'HoldfastError')

/** The code for a path that the operating system refused to use. `error` is the error of the system call. */
export function codeForUnusablePath(error: unknown): ErrorCode {
  const { code } = error as { code?: unknown }
  return code === 'EACCES' || code === 'EPERM' ? 'PERMISSION_DENIED' : 'FAILED_PRECONDITION'
}
