// A market is a tenant. Whoever founds one can invite others, and so can they.
import { hash, randomBytes } from 'node:crypto'
import { APIError } from 'better-auth/api'
import type { Holdfast } from 'holdfast'
import { z } from 'zod'
import { tenantOf } from '../lib/ids'

/** Names are parts of ids, so they must not contain the separators. */
const Letters = z.string().regex(/^[A-Za-z]{1,20}$/)
const SignUp = z.object({ name: Letters, market: Letters.toLowerCase(), invitation: z.string().optional() })

/** Holds the token of a market's invitations. It outlives the members, so that nobody inherits their auctions. */
const marketKey = (market: string) => ['auction', 'market', market]

/** Returns the market of a new user, who either has an invitation to it, or founds it. */
export async function admitToMarket(db: Holdfast, form: unknown): Promise<string> {
  const parsed = SignUp.safeParse(form)
  if (!parsed.success) throw new APIError('BAD_REQUEST', { message: 'Use up to 20 letters for each name.' })
  const { market, invitation = '' } = parsed.data
  const isAdmitted = await db.transaction(async (tx) => {
    const token = await tx.get<string>(marketKey(market))
    // Comparing hashes keeps the duration from revealing how much of the token is right.
    if (token !== undefined) return hash('sha256', token) === hash('sha256', invitation)
    tx.put(marketKey(market), randomBytes(24).toString('base64url'))
    return true
  })
  if (isAdmitted) return market
  throw new APIError('FORBIDDEN', { message: `The market ${market} exists. Ask one of its members for an invitation.` })
}

/** Returns the link with which others can join the market of a user. */
export async function invitationTo(db: Holdfast, user: string): Promise<string> {
  const market = tenantOf(user)
  return `/login?market=${market}&invitation=${await db.get<string>(marketKey(market))}`
}
