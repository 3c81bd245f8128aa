import type { Span } from '../common/base/descriptor.js'
import type { HoldfastError } from '../common/base/errors.js'
import type { SessionId } from '../common/base/ids.js'
import type { Limits } from '../common/base/limits.js'
import type { Clock, Logger, Random } from '../common/base/ports.js'
import type { Connector } from '../common/grpc/connector-port.js'
import type { CallBody, CoreCallOptions } from './calls/call.js'

/** The settings and injected dependencies of `ClientCore`. `connect` passes real ones, and the simulator its own. */
export interface ClientCoreOptions {
  readonly connector: Connector
  /** host:port of one or more nodes; the client learns the addresses of the others from them. */
  readonly endpoints: readonly string[]
  readonly limits: Limits
  /** The maximum of each kind of `ClientCore.operations`. By default there is none. */
  readonly openOperationsMax?: number
  readonly clock: Clock
  readonly logger?: Logger
  readonly random: Random
  /**
   * Set this if independent callers share the client. Calls on the same key are then not kept in order, so that one
   * caller's slow write cannot block another caller. Defaults to false.
   */
  readonly isShared?: boolean
  /** The timeout of calls that do not specify one. */
  readonly defaultTimeoutMs: number
  /** Sees each call before it starts, and returns the error with which to refuse it, or null. */
  readonly checkCall?: ((body: CallBody) => HoldfastError | null) | undefined
  /** Tells whether the client's user may read a span. By default there are no users. */
  readonly mayRead?: ((span: Span, call: CoreCallOptions) => Promise<boolean>) | undefined
  /** Creates the unique id under which ranges deduplicate this client's retried writes. */
  newSessionId(): SessionId
}
