import { Auth, PolicyChangeResponse } from './generated/holdfast.js'
import type { MethodCodecs, RequestOf, ResponseOf } from './wire/runtime.js'

/** The name of a method of the Auth service. */
export type AuthMethod = keyof typeof Auth
export type AuthRequest<Name extends AuthMethod> = RequestOf<(typeof Auth)[Name]>
export type AuthResponse<Name extends AuthMethod> = ResponseOf<(typeof Auth)[Name]>

/** The Auth service, typed so that a generic method name determines the types of its request and response. */
export const authService: { [Name in AuthMethod]: MethodCodecs<AuthRequest<Name>, AuthResponse<Name>> } = Auth

/** Whether the method changes users or roles, which makes it unsafe to retry. */
export function changesPolicy(name: AuthMethod): boolean {
  return Auth[name].response === PolicyChangeResponse
}
