import type { Key } from '../base/ids.js'
import type { Limits } from '../base/limits.js'
import type { Reader } from './wire/reader.js'
import type { Writer } from './wire/writer.js'

/** The limits that a request is checked against, and how its keys are shown in error messages. */
export interface CheckContext {
  readonly limits: Limits
  readonly formatKey: (key: Key) => string
}

type Kind<Body> = Body extends { readonly kind: infer Name } ? Name : never

/**
 * Describes one operation of the SDK's stream protocol: how it is routed, validated and encoded, but not how it is
 * executed. Generic code relies on this description, so a new operation needs only one file and one entry in
 * `operations`. `Req` and `Res` are the bodies of its request and its reply.
 */
export interface Operation<Req, Res> {
  /** The tags of the operation's fields in the protobuf messages Request and Reply. */
  readonly tags: { readonly request: number; readonly reply: number }
  /**
   * Determines how the request is routed and retried:
   *
   * - 'read': goes to a range, has no effects, and can be cancelled.
   * - 'mutation': goes to a range, and has effects that a retry must not repeat.
   * - 'inquiry': is answered by the receiving node itself instead of a range, like `status`, and is safe to repeat.
   */
  readonly type: 'read' | 'mutation' | 'inquiry'
  readonly replyKind: Kind<Res>
  /**
   * Returns the keys that must lie in the target range. The first one selects the range. The list is empty if the
   * request is not routed by key.
   */
  keysOf(body: Req): readonly Key[]
  /** Returns the total size of the request's keys and values. */
  bytesOf(body: Req): number
  /**
   * Throws a HoldfastError that names the value and what was expected: INVALID_ARGUMENT, TOO_LARGE or PERMISSION_DENIED.
   */
  check(body: Req, context: CheckContext): void
  /** These four encode and decode the fields of the operation's own protobuf messages. */
  writeRequest(writer: Writer, body: Req): void
  readRequest(reader: Reader): Req
  writeReply(writer: Writer, reply: Res): void
  readReply(reader: Reader): Res
  /** Approximate size of the reply. */
  bytesOfReply(reply: Res): number
}
