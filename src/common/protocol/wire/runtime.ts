import { type Reader, WireError } from './reader.js'
import type { Writer } from './writer.js'

/** Support for the code that tools/lib/generate.mjs generates from proto/. */

/** Encodes and decodes the fields of one protobuf message, without a tag or length prefix. */
export interface MessageCodec<Message, Decoded = Message> {
  readonly write: (writer: Writer, message: Message) => void
  /** Reads to the end of the reader's innermost message. Throws WireError if the message is malformed or invalid. */
  readonly read: (reader: Reader) => Decoded
}

/** The codecs of one method of a generated service. */
export interface MethodCodecs<Request, Response> {
  readonly path: string
  readonly request: MessageCodec<Request>
  readonly response: MessageCodec<Response>
}

export type RequestOf<Method> = Method extends { request: MessageCodec<infer Request> } ? Request : never
export type ResponseOf<Method> = Method extends { response: MessageCodec<infer Response> } ? Response : never

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0)

export function required<Value>(value: Value | null, field: string): Value {
  if (value === null) throw new WireError(`${field} is missing or not known`)
  return value
}

export function enumValue<Name>(names: readonly Name[], number: number, field: string): Name {
  const name = names[number]
  if (name === undefined) throw new WireError(`${field} is ${number}, expected 0 to ${names.length - 1}`)
  return name
}
