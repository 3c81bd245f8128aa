// Verifies the access tokens of an OpenID Connect provider, such as Auth0, Keycloak or Microsoft Entra ID.
import { type Authentication, RejectedError } from 'holdfast/app'
import { createRemoteJWKSet, errors, jwtVerify } from 'jose'

export interface Provider {
  /** The `issuer` in the provider's `/.well-known/openid-configuration`. */
  readonly issuer: string
  /** The `jwks_uri` in the same document. */
  readonly jwksUrl: string
  /** The name of your API at the provider. Without it, a token for any other site of that provider would work here. */
  readonly audience: string
}

/** The faults of a token. Any other error means that the provider's keys could not be fetched. */
const TOKEN_ERRORS = [
  errors.JWSInvalid,
  errors.JWTInvalid,
  errors.JOSEAlgNotAllowed,
  errors.JOSENotSupported,
  errors.JWKSNoMatchingKey,
  errors.JWKSMultipleMatchingKeys,
  errors.JWSSignatureVerificationFailed,
  errors.JWTClaimValidationFailed,
  errors.JWTExpired,
]

export function verifyTokensOf({ issuer, jwksUrl, audience }: Provider) {
  // The keys are cached for ten minutes. A token with an unknown key fetches them again, at most every 30 seconds.
  const keys = createRemoteJWKSet(new URL(jwksUrl))
  const rules = { issuer, audience, algorithms: ['RS256', 'ES256'], requiredClaims: ['sub', 'exp'] }

  return async ({ headers }: Request): Promise<Authentication> => {
    const [, token = ''] = /^Bearer (.+)$/i.exec(headers.get('authorization') ?? '') ?? []
    try {
      const { payload } = await jwtVerify(token, keys, rules)
      // A caller's name cannot contain "/". With `expiresAt`, its streams end when the token does.
      return { caller: encodeURIComponent(payload.sub!), expiresAt: 1_000 * payload.exp! }
    } catch (error) {
      if (TOKEN_ERRORS.some((type) => error instanceof type)) throw new RejectedError('UNAUTHENTICATED')
      throw error // The client gets 503 and tries again, instead of logging its user out.
    }
  }
}
