// Allows each address five attempts to log in per minute, over all web servers, and then blocks it for ten minutes.
import type { Holdfast } from 'holdfast'
import { RateLimiterHoldfast } from 'holdfast/rate-limiter-flexible'
import { RateLimiterRes } from 'rate-limiter-flexible'

export function limitLogins(db: Holdfast) {
  const limits = { points: 5, duration: 60, blockDuration: 600 } // rate-limiter-flexible takes seconds
  const logins = new RateLimiterHoldfast({ storeClient: db, keyPrefix: 'login', ...limits })

  return async function secondsToWait(address: string): Promise<number> {
    try {
      await logins.consume(address)
      return 0
    } catch (refusal) {
      if (!(refusal instanceof RateLimiterRes)) throw refusal
      return Math.ceil(refusal.msBeforeNext / 1_000)
    }
  }
}
