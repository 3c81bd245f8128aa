import { createHmac } from 'node:crypto'
import { unauthenticated } from './credentials.js'
import { constantTimeEqual } from './passwords.js'

export const TOKEN_LIFETIME_MS = 15 * 60_000
const FORMAT = 'hf1'

export interface TokenClaims {
  readonly user: string
  /** A random value that changes with the user's password, so that a password change invalidates the token. */
  readonly stamp: string
  /** The wall time at which the token expires. */
  readonly untilMs: number
  /**
   * The only app whose hosts (the processes that run its code) accept the token, or null if it is valid everywhere. A
   * host sees its callers' tokens, and could otherwise use them to impersonate the callers at a node or another app.
   */
  readonly app: string | null
}

/** Creates a bearer token: the claims as JSON, signed with HMAC-SHA256. */
export function signToken(content: TokenClaims, key: string): string {
  return signed(Buffer.from(JSON.stringify(content)).toString('base64url'), key)
}

/**
 * Verifies a token's signature and returns its claims. The caller checks expiry and audience.
 *
 * @throws HoldfastError `UNAUTHENTICATED` if the token was not signed with this key.
 */
export function verifyToken(token: string, key: string): TokenClaims {
  const [, content = ''] = token.split('.')
  if (!constantTimeEqual(token, signed(content, key)))
    throw unauthenticated('the token was not issued by this cluster, or has been revoked')
  return JSON.parse(Buffer.from(content, 'base64url').toString()) as TokenClaims
}

function signed(content: string, key: string): string {
  return `${FORMAT}.${content}.${createHmac('sha256', key).update(`${FORMAT}.${content}`).digest('base64url')}`
}
