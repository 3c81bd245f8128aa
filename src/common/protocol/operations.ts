import type { Key } from '../base/ids.js'
import { changes } from './changes.js'
import { configure } from './configure.js'
import { get } from './get.js'
import type { Operation } from './operation.js'
import { placement } from './placement.js'
import { recover } from './recover.js'
import { routes } from './routes.js'
import { scan } from './scan.js'
import { split } from './split.js'
import { status } from './status.js'
import { transfer } from './transfer.js'
import { write } from './write.js'

/** All operations that a client can request from a node. */
export const operations = { get, scan, changes, write, split, transfer, placement, configure, routes, status, recover }

export type Kind = keyof typeof operations
export type AskedOf<K extends Kind> = (typeof operations)[K] extends Operation<infer Asked, infer _> ? Asked : never
export type AnswerOf<K extends Kind> = (typeof operations)[K] extends Operation<infer _, infer Answer> ? Answer : never
/** The body of a request. */
export type Asked = { [K in Kind]: AskedOf<K> }[Kind]
/** The body of a successful reply. */
export type Answer = { [K in Kind]: AnswerOf<K> }[Kind]

/** The cast is safe because every operation is stored under the kind of its requests. */
export function operationOf({ kind }: { readonly kind: Kind }): Operation<Asked, Answer> {
  return operations[kind] as Operation<Asked, Answer>
}

/** Counted for a request in addition to its keys and values, in the bounds of queues. */
const OVERHEAD_BYTES = 64

export function bytesOf(asked: Asked): number {
  return OVERHEAD_BYTES + operationOf(asked).bytesOf(asked)
}

/** Keys that must lie in the range that the request is sent to. */
export function keysOf(asked: Asked): readonly Key[] {
  return operationOf(asked).keysOf(asked)
}
