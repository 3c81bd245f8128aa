import { HoldfastError } from '../common/base/errors.js'
import type { IncarnationId, NodeId } from '../common/base/ids.js'
import type { Dialer } from '../common/grpc/dialer.js'
import { callIdentify } from './peers/peer-calls.js'
import type { IncarnationClaim } from './peers/peer-types.js'

/** Shorter than the time that a connecting node waits for the reply to its hello. */
const ANSWER_MS_MAX = 1_500

/**
 * Verifies that a node that connects is reachable at the peer address that it claims. The clone of a machine claims the
 * address of the original. If the original is down, the clone would otherwise take its place and lock it out, although
 * nobody reaches the clone at that address.
 */
export class AddressVerifier {
  readonly #found = new Map<NodeId, { readonly boot: IncarnationId; readonly isThere: Promise<void> }>()

  /** Checks each boot once. Rejects with UNAVAILABLE if another process answers at the address, or none. */
  check({ info, incarnation }: Pick<IncarnationClaim, 'info' | 'incarnation'>, dialer: Dialer): Promise<void> {
    const known = this.#found.get(info.node)
    if (known?.boot === incarnation) return known.isThere
    const found = { boot: incarnation, isThere: verify(info.peerAddress, incarnation, dialer) }
    this.#found.set(info.node, found)
    found.isThere.catch(() => {
      if (this.#found.get(info.node) === found) this.#found.delete(info.node)
    })
    return found.isThere
  }
}

async function verify(peerAddress: string, boot: IncarnationId, dialer: Dialer): Promise<void> {
  const there = await callIdentify(peerAddress, { timeoutMs: ANSWER_MS_MAX, dialer }).catch((error: Error) => error)
  if (there instanceof Error) {
    throw new HoldfastError(
      'UNAVAILABLE',
      `a node claims the address ${peerAddress}, but does not answer there: ${there.message}`,
    )
  }
  if (there.incarnation === boot) return
  throw new HoldfastError('UNAVAILABLE', `a node claims the address ${peerAddress}, but another process answers there`)
}
