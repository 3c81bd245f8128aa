import { Permissions } from '../../common/access/permissions.js'
import { onAbort } from '../../common/base/abort.js'
import type { Span } from '../../common/base/descriptor.js'
import { parseDuration } from '../../common/base/duration.js'
import type { AuthPort } from '../../common/grpc/connector-port.js'
import type { CoreCallOptions } from '../calls/call.js'
import { cancelled } from '../errors.js'

/** Tells what a client's user may read. Just trying would not do, because a node logs each denial, and alerts count it. */
export class OwnPermissions {
  readonly #auth: AuthPort
  readonly #defaultTimeoutMs: number
  #known = new Permissions([])

  constructor(auth: AuthPort, defaultTimeoutMs: number) {
    this.#auth = auth
    this.#defaultTimeoutMs = defaultTimeoutMs
  }

  /** A no is always current. A yes may be outdated, in which case the read is denied. */
  async mayRead(span: Span, { timeout = this.#defaultTimeoutMs, signal }: CoreCallOptions): Promise<boolean> {
    if (this.#known.allowsSpan('read', span)) return true
    if (signal?.aborted) throw cancelled(signal)
    const aborted = Promise.withResolvers<never>()
    const unlisten = onAbort(signal, () => aborted.reject(cancelled(signal!)))
    const reply = this.#auth.call('whoAmI', {}, parseDuration(timeout))
    const { permissions } = await Promise.race([reply, aborted.promise]).finally(unlisten)
    this.#known = Permissions.reported(permissions)
    return this.#known.allowsSpan('read', span)
  }
}
