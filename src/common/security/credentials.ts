import type { Audit } from '../access/audit.js'
import { ROOT } from '../access/policy.js'
import { ANYBODY, type Identity, Principal, unlimited } from '../access/principal.js'
import { HoldfastError } from '../base/errors.js'
import type { Holder } from './certificates.js'

export const NO_CREDENTIALS = 'expected a certificate, a user with a secret, or a token'

/** What comes with a call, over gRPC or HTTP. */
export interface Credentials {
  readonly from: string
  /** Of a certificate that was checked in the handshake. */
  readonly holder: Pick<Holder, 'kind' | 'name'> | null
  /** The header of this name. It counts before the certificate. */
  readonly authorization: string | null
  readonly isByHand: boolean
}

/** Either a user whom a certificate has proved, or a header that is still to be checked. */
export interface Claim {
  readonly user: string | null
  readonly authorization: string | null
}

/** Rejects with UNAUTHENTICATED, or with an error after which the call may be repeated. */
export type Authenticate = (credentials: Credentials) => Promise<Principal>

/** `takesAnybody`: who shows nothing may do everything. `identify`: null if there is no TLS, so nothing is checked. */
export function authenticator(parts: {
  readonly takesAnybody: boolean
  readonly identify: ((claim: Claim, from: string) => Promise<Identity>) | null
  readonly audit: Audit
}): Authenticate {
  const { takesAnybody, identify, audit } = parts
  const identityOf = async ({ from, holder, authorization }: Credentials): Promise<Identity> => {
    if (identify === null) return ANYBODY
    if (authorization !== null) return identify({ user: null, authorization }, from)
    if (holder?.kind === 'node') return unlimited('node', `node/${holder.name}`)
    if (holder?.kind === 'user' && holder.name === ROOT) return unlimited('user', ROOT)
    if (holder !== null) return identify({ user: holder.name, authorization }, from)
    if (takesAnybody) return ANYBODY
    throw unauthenticated(NO_CREDENTIALS)
  }
  return async (credentials) => {
    try {
      return new Principal(await identityOf(credentials), credentials, audit)
    } catch (error) {
      if ((error as HoldfastError).code === 'UNAUTHENTICATED') audit.refused(credentials.from, (error as Error).message)
      throw error
    }
  }
}

export function unauthenticated(why: string): HoldfastError {
  return new HoldfastError('UNAUTHENTICATED', why)
}

export type Login = { readonly user: string; readonly secret: string } | { readonly token: string }

/** RFC 7617 and RFC 6750. */
export function authorizationOf(login: Login): string {
  return 'token' in login
    ? `Bearer ${login.token}`
    : `Basic ${Buffer.from(`${login.user}:${login.secret}`).toString('base64')}`
}

/** @throws HoldfastError UNAUTHENTICATED */
export function loginOf(authorization: string): Login {
  const [, scheme, text = ''] = /^(basic|bearer) +([!-~]{1,2048})$/i.exec(authorization) ?? []
  if (scheme?.toLowerCase() === 'bearer') return { token: text }
  const [, user, secret] = /^([^:]+):(.+)$/s.exec(Buffer.from(text, 'base64').toString()) ?? []
  if (user !== undefined && secret !== undefined) return { user, secret }
  throw unauthenticated('expected an authorization of Basic with a user and a secret, or of Bearer with a token')
}
