import type { Key } from '../base/ids.js'
import type { Limits } from '../base/limits.js'
import type { Reader } from './wire/reader.js'
import type { Writer } from './wire/writer.js'

/** The limits that a request is checked against, and how its keys are shown in error messages. */
export interface CheckContext {
  readonly limits: Limits
  readonly show: (key: Key) => string
}

type Kind<Body> = Body extends { readonly kind: infer Name } ? Name : never

/**
 * Describes an operation, apart from its execution. Code that handles all operations alike goes by this description, so
 * a new operation is one file and one entry in `operations`. `Asked` and `Answer` are the bodies of its request and its
 * reply.
 */
export interface Operation<Req, Res> {
  /** Fields of the messages Request and Reply in holdfast/v1/holdfast.proto. */
  readonly tags: { readonly request: number; readonly reply: number }
  /**
   * 'read': of data. 'mutation': has effects, which a retry must not repeat. 'inquiry': to one node, safe to repeat.
   */
  readonly type: 'read' | 'mutation' | 'inquiry'
  /** The kind of its reply. */
  readonly replyKind: Kind<Res>
  /**
   * Keys that must lie in the range that the request is sent to; the first one determines the range. Empty: the request
   * is not routed by key.
   */
  keysOf(asked: Req): readonly Key[]
  /** Size of its keys and values. */
  bytesOf(asked: Req): number
  /**
   * Throws a HoldfastError that names the value and what was expected: INVALID_ARGUMENT, TOO_LARGE or PERMISSION_DENIED.
   */
  check(asked: Req, how: CheckContext): void
  /** These four encode and decode the fields of the operation's own protobuf messages. */
  writeRequest(writer: Writer, asked: Req): void
  readRequest(reader: Reader): Req
  writeReply(writer: Writer, answer: Res): void
  readReply(reader: Reader): Res
  /** Approximate size of the reply. */
  bytesOfReply(answer: Res): number
}
