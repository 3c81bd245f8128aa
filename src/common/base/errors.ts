/**
 * The error catalogue. Every error that leaves a node or the SDK is a HoldfastError with one of these codes.
 *
 * `mayHaveBeenApplied`, for a write: 'no' = certainly not applied, 'unknown' = it may have been. `retry`: 'sdk' = the
 * SDK retries until the deadline, under the same request id; 'caller' = the caller may retry once the cause is gone;
 * 'never' = the same call would fail again.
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
  CROSSES_RANGES: {
    grpc: 'FAILED_PRECONDITION',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 5,
    text: 'the keys of this batch lie in several ranges',
  },
  TOO_LARGE: {
    grpc: 'INVALID_ARGUMENT',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 2,
    text: 'a size is over its limit',
  },
  INVALID_ARGUMENT: {
    grpc: 'INVALID_ARGUMENT',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 2,
    text: 'the request is malformed',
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
    text: 'the stored data is damaged, and there is no other copy',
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
    text: 'the version is older than the history that is kept',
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
    text: 'a version lies too far in the future',
  },
  PERMISSION_DENIED: {
    grpc: 'PERMISSION_DENIED',
    mayHaveBeenApplied: 'no',
    retry: 'never',
    exit: 5,
    text: 'this is not allowed',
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
    text: 'the entity takes no calls until its code is mended',
  },
  INTERNAL: {
    grpc: 'INTERNAL',
    mayHaveBeenApplied: 'unknown',
    retry: 'never',
    exit: 3,
    text: 'the node detected an internal inconsistency',
  },
} as const

export type ErrorCode = keyof typeof errorCatalogue

export const errorCodes = Object.keys(errorCatalogue) as ErrorCode[]

export function isErrorCode(value: unknown): value is ErrorCode {
  return typeof value === 'string' && Object.hasOwn(errorCatalogue, value)
}

export interface ErrorDetails {
  /** Wait at least this long before trying again (OVERLOADED). */
  readonly retryAfterMs?: number
  /** Overrides the catalogue's value of the code, for reads: they change nothing, whatever their error. */
  readonly mayHaveBeenApplied?: false
  readonly cause?: unknown
}

/** What every failed call throws. `mayHaveBeenApplied` is true only where a write's outcome is unknown. */
export class HoldfastError extends Error {
  override readonly name: string = 'HoldfastError'
  readonly code: ErrorCode
  readonly mayHaveBeenApplied: boolean
  readonly retryAfterMs: number | undefined

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = code
    this.mayHaveBeenApplied = details.mayHaveBeenApplied ?? errorCatalogue[code].mayHaveBeenApplied === 'unknown'
    this.retryAfterMs = details.retryAfterMs
  }
}
