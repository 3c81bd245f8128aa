import { type AuthRequest, type AuthMethod, type AuthResponse, accessShapes, shapesOf } from '../../protocol/access.js'
import { Reader } from '../../protocol/wire/reader.js'
import type { CallContext, UnaryCall } from './common.js'

export type AuthHandler = {
  readonly [Name in AuthMethod]: (asked: AuthRequest<Name>, context: CallContext) => Promise<AuthResponse<Name>>
}

function callOf<Name extends AuthMethod>(name: Name): UnaryCall<AuthRequest<Name>, AuthResponse<Name>> {
  const [asked, result] = shapesOf(name)
  return { decode: (frame) => asked.readFields(new Reader(frame)), write: result.writeFields }
}

export const accessCalls = Object.fromEntries(
  Object.keys(accessShapes).map((name) => [name, callOf(name as AuthMethod)]),
)
