import type { Principal } from '../../../common/access/principal.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type * as proto from '../../../common/protocol/generated/holdfast.js'
import type { RequestOf, ResponseOf } from '../../../common/protocol/wire/runtime.js'

/** What a handler knows about a unary call besides its request. */
export interface CallContext {
  readonly principal: Principal
  /** The milliseconds until the caller's deadline, or limits.defaultTimeoutMs if it has set none. */
  readonly timeout: number
  /** Aborted when the caller cancels or disconnects. */
  readonly signal: AbortSignal
  /**
   * Accounts for the memory of a partial result. Call it with the size of each part as it arrives.
   *
   * @throws HoldfastError TOO_LARGE if the result exceeds the message size limit, or OVERLOADED if the node has no
   * capacity for it.
   */
  hold(bytes: number): void
}

/**
 * One function for each method of a generated service. If it rejects with a HoldfastError, the caller gets that code.
 * Any other error becomes INTERNAL.
 */
export type Handlers<Service> = {
  readonly [Name in keyof Service]: (
    request: RequestOf<Service[Name]>,
    context: CallContext,
  ) => Promise<ResponseOf<Service[Name]>>
}

export interface WatchHandler {
  /** Ends only by throwing, at the latest when `signal` is aborted. */
  watch(request: proto.WatchRequest, signal: AbortSignal, principal: Principal): AsyncIterable<proto.WatchResponse>
}

/** Implements the KeyValue and Admin services, except Init, which is served before the node belongs to a cluster. */
export type UnaryHandler = Handlers<Omit<typeof proto.KeyValue & typeof proto.Admin, 'watch' | 'init'>> & WatchHandler

export type AuthHandler = Handlers<typeof proto.Auth>

/** Returns `change`, and passes its outcome ('OK' or an error code) to `audit` when it settles. */
export function audited<Result>(change: Promise<Result>, audit: (outcome: string) => void): Promise<Result> {
  change.then(
    () => audit('OK'),
    (error: unknown) => audit(error instanceof HoldfastError ? error.code : 'INTERNAL'),
  )
  return change
}
