import type { Key } from '../base/ids.js'
import { changes } from './changes.js'
import { compact } from './compact.js'
import { configure } from './configure.js'
import { discard } from './discard.js'
import { get } from './get.js'
import type { Operation } from './operation.js'
import { placement } from './placement.js'
import { push } from './push.js'
import { recover } from './recover.js'
import { release } from './release.js'
import { routes } from './routes.js'
import { scan } from './scan.js'
import { split } from './split.js'
import { status } from './status.js'
import { transfer } from './transfer.js'
import { write } from './write.js'

/** All operations that a client can request from a node. */
export const operations = {
  get,
  scan,
  changes,
  write,
  push,
  release,
  discard,
  split,
  transfer,
  placement,
  configure,
  routes,
  status,
  recover,
  compact,
}

export type OperationKind = keyof typeof operations
export type RequestBodyOf<K extends OperationKind> =
  (typeof operations)[K] extends Operation<infer RequestBody, infer _> ? RequestBody : never
export type ReplyBodyOf<K extends OperationKind> =
  (typeof operations)[K] extends Operation<infer _, infer ReplyBody> ? ReplyBody : never
/** The body of a request. */
export type RequestBody = { [K in OperationKind]: RequestBodyOf<K> }[OperationKind]
/** The body of a successful reply. */
export type ReplyBody = { [K in OperationKind]: ReplyBodyOf<K> }[OperationKind]

/** Returns the operation that validates and encodes a request. `operations` is keyed by kind, so the cast is safe. */
export function operationOf({ kind }: { readonly kind: OperationKind }): Operation<RequestBody, ReplyBody> {
  return operations[kind] as Operation<RequestBody, ReplyBody>
}

const byReplyKind = new Map<string, unknown>(Object.values(operations).map((each) => [each.replyKind, each]))

/** Returns the approximate size of a read's result, and 0 for any other reply. */
export function resultBytes(reply: ReplyBody | { readonly kind: 'error' }): number {
  if (reply.kind === 'error') return 0
  const operation = operationOfReply(reply)
  return operation.type === 'read' ? operation.bytesOfReply(reply) : 0
}

export function operationOfReply({ kind }: ReplyBody): Operation<RequestBody, ReplyBody> {
  return byReplyKind.get(kind) as Operation<RequestBody, ReplyBody>
}

/** The bytes that bounded queues charge for a request in addition to its keys and values. */
const OVERHEAD_BYTES = 64

export function requestBytes(body: RequestBody): number {
  return OVERHEAD_BYTES + operationOf(body).bytesOf(body)
}

/** Keys that must lie in the range that the request is sent to. */
export function requestKeys(body: RequestBody): readonly Key[] {
  return operationOf(body).keysOf(body)
}
