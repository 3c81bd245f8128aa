import { createHmac } from 'node:crypto'
import { unauthenticated } from './credentials.js'
import { isSameText } from './secrets.js'

export const TOKEN_MS = 15 * 60_000
const FORMAT = 'hf1'

export interface TokenContent {
  readonly user: string
  /** See `User.stamp`. */
  readonly stamp: string
  /** Wall time. */
  readonly untilMs: number
  /** Valid only at the hosts of this app, which so can't act as their callers elsewhere. Null: anywhere. */
  readonly app: string | null
}

export function signToken(content: TokenContent, key: string): string {
  return signed(Buffer.from(JSON.stringify(content)).toString('base64url'), key)
}

/** @throws HoldfastError UNAUTHENTICATED, unless it was signed with this key. */
export function readToken(token: string, key: string): TokenContent {
  const [, content = ''] = token.split('.')
  if (!isSameText(token, signed(content, key))) throw unauthenticated('the token is not one of this cluster')
  return JSON.parse(Buffer.from(content, 'base64url').toString()) as TokenContent
}

function signed(content: string, key: string): string {
  return `${FORMAT}.${content}.${createHmac('sha256', key).update(`${FORMAT}.${content}`).digest('base64url')}`
}
