import { expectOptions } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'
import type { DialerOptions } from '../common/grpc/dialer.js'
import { Certificates } from '../common/security/certificates.js'
import { formatAuthorization } from '../common/security/credentials.js'

/**
 * How a client authenticates; see docs/guides/security.md. If none of `certs`, `user`, `password` and `token` is set,
 * they are read from `HOLDFAST_CERTS`, `HOLDFAST_USER`, `HOLDFAST_PASSWORD` and `HOLDFAST_TOKEN`.
 */
export interface CredentialOptions {
  /**
   * Enables TLS. The directory must contain `ca.crt`, plus `tls.crt` and `tls.key` to authenticate by certificate. The
   * files may be replaced while the client runs.
   *
   * @defaultValue the environment variable `HOLDFAST_CERTS`
   */
  readonly certs?: string | undefined
  /** The user to log in as. Requires `password`, and takes precedence over a client certificate. */
  readonly user?: string | undefined
  /** The password of `user`. */
  readonly password?: string | undefined
  /** A token from `db.auth.login()`, instead of `user` and `password`. Calls fail once it has expired. */
  readonly token?: string | undefined
}

export const expectedCredentials = {
  certs: 'a string or undefined',
  user: 'a string or undefined',
  password: 'a string or undefined',
  token: 'a string or undefined',
} as const

/**
 * Fills in credentials from the environment, and validates the combination.
 *
 * @throws HoldfastError `INVALID_ARGUMENT`
 */
export function credentialsFrom(options: CredentialOptions): CredentialOptions {
  const variable = (name: string) => process.env[`HOLDFAST_${name}`] || undefined
  const { certs = variable('CERTS') } = options
  const isExplicit = (options.certs ?? options.user ?? options.password ?? options.token) !== undefined
  const { user, password, token } = isExplicit
    ? options
    : { user: variable('USER'), password: variable('PASSWORD'), token: variable('TOKEN') }
  const all = { certs, user, password, token }
  expectOptions(all, expectedCredentials)
  const problem = [
    (user === undefined) !== (password === undefined) &&
      'expected both a user and a password (HOLDFAST_USER, HOLDFAST_PASSWORD), or neither',
    user !== undefined && token !== undefined && 'expected a user or a token, not both',
    token !== undefined &&
      !/^[\w.-]+$/.test(token) &&
      'the token is malformed; expected what `holdfast auth login` prints',
    (user ?? token) !== undefined &&
      certs === undefined &&
      'passwords and tokens are sent only over TLS; set certs (HOLDFAST_CERTS) to a directory with ca.crt',
  ].find(Boolean)
  if (problem) throw new HoldfastError('INVALID_ARGUMENT', problem)
  return all
}

export async function dialerOptionsFor({
  certs,
  user,
  password = '',
  token,
}: CredentialOptions): Promise<DialerOptions> {
  const login = user !== undefined ? { user, password } : token === undefined ? null : { token }
  return {
    certificates: certs === undefined ? null : await Certificates.open(certs),
    authorization: login && (async () => formatAuthorization(login)),
  }
}

/**
 * Adds a hint about TLS to a connection error, because a TLS node closes plaintext connections without an explanation.
 */
export function withTlsHint(error: unknown): unknown {
  if (!(error instanceof HoldfastError) || !/Failed to connect|ECONNRESET|EPIPE/.test(error.message)) return error
  return new HoldfastError(
    error.code,
    `${error.message}; if the cluster has TLS, set certs (--certs, HOLDFAST_CERTS)`,
    { cause: error },
  )
}
