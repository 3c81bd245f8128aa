import { type AccessAsked, type AccessCall, type AccessResult, accessShapes, shapesOf } from '../../protocol/access.js'
import { Reader } from '../../protocol/wire/reader.js'
import type { CallContext, UnaryCall } from './common.js'

export type AccessHandler = {
  readonly [Name in AccessCall]: (asked: AccessAsked<Name>, context: CallContext) => Promise<AccessResult<Name>>
}

function callOf<Name extends AccessCall>(name: Name): UnaryCall<AccessAsked<Name>, AccessResult<Name>> {
  const [asked, result] = shapesOf(name)
  return { decode: (frame) => asked.readFields(new Reader(frame)), write: result.writeFields }
}

export const accessCalls = Object.fromEntries(
  Object.keys(accessShapes).map((name) => [name, callOf(name as AccessCall)]),
)
