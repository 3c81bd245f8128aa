import { hash, randomBytes } from 'node:crypto'
import type { Holdfast, Transaction } from 'holdfast'

export const SESSION_SECONDS = 12 * 3_600

/** Only a hash of the token is stored, so that a backup lets nobody log in. */
const sessionKey = (token: string) => ['shop', 'session', hash('sha256', token)]

/** Returns the token of a new session, which the store deletes when it expires. */
export async function startSession(store: Holdfast | Transaction, customer: string): Promise<string> {
  const token = randomBytes(32).toString('base64url')
  await store.put(sessionKey(token), customer, { ttl: `${SESSION_SECONDS}s` })
  return token
}

/** Returns the name of the session's customer, or undefined if the session has ended. */
export function findSession(db: Holdfast, token: string): Promise<string | undefined> {
  return db.get<string>(sessionKey(token))
}

export async function endSession(db: Holdfast, token: string): Promise<void> {
  await db.delete(sessionKey(token))
}

/** Reads every session of the shop, so it suits only rare jobs. */
export async function endAllSessions(db: Holdfast, customer: string): Promise<void> {
  for await (const { key, value } of db.scan({ prefix: ['shop', 'session'] })) {
    if (value === customer) await db.delete(key)
  }
}
