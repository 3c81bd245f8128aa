import { expectOptions } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'
import { Certificates } from '../common/security/certificates.js'
import { formatAuthorization } from '../common/security/credentials.js'
import type { DialerOptions } from '../common/grpc/dialer.js'

/** Who a client is (docs/guides/security.md). If none of the first four is given, they come from HOLDFAST_CERTS and so on. */
export interface CredentialOptions {
  /**
   * Turns TLS on: a folder with ca.crt, and with tls.crt and tls.key to be known by certificate. Its files may be
   * replaced at any time. Default: the environment variable HOLDFAST_CERTS.
   */
  readonly certs?: string | undefined
  /** With `password`. They count before a certificate. */
  readonly user?: string | undefined
  readonly password?: string | undefined
  /** From `access.login`, instead of `user`. Calls fail once it has expired. */
  readonly token?: string | undefined
  /** Has the changes of this client audited, like those of the command line. Default false. */
  readonly audit?: boolean | undefined
}

export const expectedCredentials = {
  certs: 'a string or nothing',
  user: 'a string or nothing',
  password: 'a string or nothing',
  token: 'a string or nothing',
  audit: 'true or false or nothing',
} as const

/** Adds what the environment says. @throws HoldfastError INVALID_ARGUMENT */
export function credentialsFrom(options: CredentialOptions): CredentialOptions {
  const variable = (name: string) => process.env[`HOLDFAST_${name}`] || undefined
  const { certs = variable('CERTS'), audit } = options
  const isGiven = (options.certs ?? options.user ?? options.password ?? options.token) !== undefined
  const { user, password, token } = isGiven
    ? options
    : { user: variable('USER'), password: variable('PASSWORD'), token: variable('TOKEN') }
  const all = { certs, user, password, token, audit }
  expectOptions(all, expectedCredentials)
  const problem = [
    (user === undefined) !== (password === undefined) &&
      'expected both a user and a password (HOLDFAST_USER, HOLDFAST_PASSWORD), or neither',
    user !== undefined && token !== undefined && 'expected a user or a token, not both',
    token !== undefined && !/^[\w.-]+$/.test(token) && 'the token is malformed; expected what `holdfast login` prints',
    (user ?? token) !== undefined &&
      certs === undefined &&
      'secrets and tokens are sent only over TLS; expected certs (HOLDFAST_CERTS), a folder with ca.crt',
  ].find(Boolean)
  if (problem) throw new HoldfastError('INVALID_ARGUMENT', problem)
  return all
}

export async function dialingAs({
  certs,
  user,
  password = '',
  token,
  audit = false,
}: CredentialOptions): Promise<DialerOptions> {
  const login = user !== undefined ? { user, password } : token === undefined ? null : { token }
  return {
    certificates: certs === undefined ? null : await Certificates.open(certs),
    authorization: login && (async () => formatAuthorization(login)),
    wantsAudit: audit,
  }
}

/** A node with TLS hangs up on a client without it, and says nothing. */
export function withTlsHint(error: unknown): unknown {
  if (!(error instanceof HoldfastError) || !/Failed to connect|ECONNRESET|EPIPE/.test(error.message)) return error
  return new HoldfastError(
    error.code,
    `${error.message}; if the cluster has TLS, set certs (--certs, HOLDFAST_CERTS)`,
    { cause: error },
  )
}
