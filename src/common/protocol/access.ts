import { flag, optional, repeated, type Shape, shape, text, uint } from './wire/shape.js'

const NOTHING = shape({})
const NAMED = shape({ name: [1, text] })
const CHANGED = shape({ changed: [1, flag] })
const texts = repeated(text)

/** The calls of the service Access in holdfast/v1/holdfast.proto: the shapes of the request and of the result. */
export const accessShapes = {
  login: [shape({ app: [1, optional(text)] }), shape({ token: [1, text], expiresInMs: [2, uint] })],
  whoAmI: [NOTHING, shape({ user: [1, text], permissions: [2, texts] })],
  identify: [
    shape({ app: [1, text], user: [2, optional(text)], authorization: [3, optional(text)] }),
    shape({ user: [1, text], permissions: [2, texts], rejection: [3, optional(text)], expiresInMs: [4, uint] }),
  ],
  list: [
    NOTHING,
    shape({
      users: [1, repeated(shape({ name: [1, text], roles: [2, texts], hasPassword: [3, flag] }))],
      roles: [2, repeated(shape({ name: [1, text], permissions: [2, texts] }))],
    }),
  ],
  putUser: [shape({ name: [1, text], roles: [2, texts], keepRoles: [3, flag], password: [4, optional(text)] }), CHANGED],
  deleteUser: [NAMED, CHANGED],
  putRole: [shape({ name: [1, text], permissions: [2, texts] }), CHANGED],
  deleteRole: [NAMED, CHANGED],
  dump: [NOTHING, shape({ json: [1, text] })],
  load: [shape({ json: [1, text] }), CHANGED],
} as const

export type AuthMethod = keyof typeof accessShapes
type Content<Of> = Of extends Shape<infer Fields> ? Fields : never
export type AuthRequest<Name extends AuthMethod> = Content<(typeof accessShapes)[Name][0]>
export type AuthResponse<Name extends AuthMethod> = Content<(typeof accessShapes)[Name][1]>

export function shapesOf<Name extends AuthMethod>(name: Name) {
  return accessShapes[name] as unknown as readonly [Shape<AuthRequest<Name>>, Shape<AuthResponse<Name>>]
}

export function changesPolicy(name: AuthMethod): boolean {
  return accessShapes[name][1] === CHANGED
}
