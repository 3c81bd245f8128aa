/** A client retries for as long as its timeout allows. Somebody who looks at a page needs to hear of an outage sooner. */
import { HoldfastError } from '../../common/base/errors.js'

/** Longer than the election of a leader takes. */
export const ANSWER_WAIT_MS = 5_000

/** Fails with `UNAVAILABLE` unless the cluster answers a request in time. The request ends at its own timeout. */
export async function unlessUnanswered<T>(request: Promise<T>, waitMs = ANSWER_WAIT_MS): Promise<T> {
  const { promise, reject } = Promise.withResolvers<never>()
  const problem = `the cluster has not answered within ${waitMs / 1_000} s`
  const advice = 'most of its nodes may be down, which the overview shows'
  using _ = setTimeout(() => reject(new HoldfastError('UNAVAILABLE', `${problem}; ${advice}`)), waitMs)
  return await Promise.race([request, promise])
}
