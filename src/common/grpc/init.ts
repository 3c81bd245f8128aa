import { HoldfastError } from '../base/errors.js'
import type { Key } from '../base/ids.js'
import { Admin, type InitResponse } from '../protocol/generated/holdfast.js'
import { callOnce } from './calls.js'
import type { Dialer } from './dialer.js'
import { failureSource } from './statuses.js'

const INIT_TIMEOUT_MS = 30_000

/**
 * Creates a cluster, by calling Admin.Init on the first node that can be reached. The next address is tried only if no
 * connection was established. Once a request has been sent, that node may have created a cluster even if the call
 * fails.
 */
export async function init(
  address: string | readonly string[],
  options: { readonly replicas?: number; readonly splitAt?: readonly Key[]; readonly timeoutMs?: number } = {},
  dialer?: Dialer,
): Promise<InitResponse> {
  const connectionErrors: string[] = []
  for (const each of typeof address === 'string' ? [address] : address) {
    try {
      return await callOnce(each, {
        method: Admin.init,
        request: { replicas: options.replicas ?? null, splitAt: options.splitAt ?? [] },
        dialer,
        timeoutMs: options.timeoutMs ?? INIT_TIMEOUT_MS,
      })
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error
      const source = failureSource(error)
      if (source === 'node') throw error
      if (source === 'call') throw unknownOutcome(error)
      connectionErrors.push(error.message)
    }
  }
  throw new HoldfastError('UNAVAILABLE', connectionErrors.join('; '))
}

function unknownOutcome(cause: HoldfastError): HoldfastError {
  const what = `${cause.message}: the cluster may have been created, or may still be`
  return new HoldfastError('OUTCOME_UNKNOWN', `${what}. Run init again against the same node`, { cause })
}
