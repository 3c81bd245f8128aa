import { HoldfastError } from '../base/errors.js'
import type { Key } from '../base/ids.js'
import { callOnce } from './calls.js'
import type { Dialer } from './dialer.js'
import { adminMethods } from './methods.js'
import { whoFailed } from './statuses.js'
import { type CreatedCluster, decodeInitResult, encodeInit } from './unary/init.js'

const INIT_DEADLINE_MS = 30_000

/**
 * Calls Admin.Init on the first node that can be reached. If that call fails, no other node is tried, because the first
 * may have created a cluster.
 */
export async function init(
  address: string | readonly string[],
  options: { readonly replicas?: number; readonly splitAt?: readonly Key[]; readonly deadlineMs?: number } = {},
  dialer?: Dialer,
): Promise<CreatedCluster> {
  const unreached: string[] = []
  for (const each of typeof address === 'string' ? [address] : address) {
    try {
      return await callOnce(each, {
        method: adminMethods.init,
        request: encodeInit({ replicas: options.replicas ?? null, splitAt: options.splitAt ?? [] }),
        dialer,
        decode: decodeInitResult,
        deadlineMs: options.deadlineMs ?? INIT_DEADLINE_MS,
      })
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error
      const who = whoFailed(error)
      if (who === 'node') throw error
      if (who === 'call') throw unknownOutcome(error)
      unreached.push(error.message)
    }
  }
  throw new HoldfastError('UNAVAILABLE', unreached.join('; '))
}

function unknownOutcome(cause: HoldfastError): HoldfastError {
  const what = `${cause.message}: the cluster may have been created, or may still be`
  return new HoldfastError('OUTCOME_UNKNOWN', `${what}. Run init again against the same node`, { cause })
}
