import { split, status, transfer } from './admin.js'
import type { ChangesHandler } from './changes.js'
import type { CallContext, UnaryCall } from './common.js'
import { get, getMany } from './get.js'
import { init } from './init.js'
import { scan } from './scan.js'
import { add, batch, deleteCall, put } from './writes.js'

/** The calls by their names in holdfast/v1/holdfast.proto, with the first letter in lower case. */
export const keyValueCalls = { get, getMany, put, delete: deleteCall, add, batch, scan }
export const adminCalls = { init, split, transfer, status }

type Handling<Call> =
  Call extends UnaryCall<infer Asked, infer Result> ? (asked: Asked, context: CallContext) => Promise<Result> : never
type Handlers<Calls> = { readonly [Name in keyof Calls]: Handling<Calls[Name]> }

/**
 * What a node provides for callers without the SDK's stream. If a method rejects with a HoldfastError, the caller gets
 * its code; other errors become INTERNAL.
 */
export type UnaryHandler = Handlers<typeof keyValueCalls> & Handlers<Omit<typeof adminCalls, 'init'>> & ChangesHandler
