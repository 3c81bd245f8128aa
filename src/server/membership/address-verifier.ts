import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import { callIdentify } from '../peers/peer-calls.js'
import type { IncarnationClaim } from '../peers/peer-types.js'

/** Must be shorter than the time that the connecting node waits for its handshake to complete. */
const IDENTIFY_TIMEOUT_MS = 1_500

/**
 * Verifies that a connecting node is reachable at the peer address that it advertises, by dialling it back.
 *
 * This protects against a cloned machine, which has the node id and advertised address of the original. If peers
 * admitted the clone while the original was down, they would later reject the original as outdated. Yet the clone would
 * be of no use, because no node can reach it at that address.
 */
export class AddressVerifier {
  readonly #checks = new Map<NodeId, { readonly incarnation: IncarnationId; readonly verified: Promise<void> }>()

  /**
   * Rejects with UNAVAILABLE unless the same process answers at the address. Success is cached per incarnation (one run
   * of a node's process).
   */
  check({ info, incarnation }: Pick<IncarnationClaim, 'info' | 'incarnation'>, dialer: Dialer): Promise<void> {
    const cached = this.#checks.get(info.node)
    if (cached?.incarnation === incarnation) return cached.verified
    const entry = { incarnation, verified: verify(info.peerAddress, incarnation, dialer) }
    this.#checks.set(info.node, entry)
    entry.verified.catch(() => {
      if (this.#checks.get(info.node) === entry) this.#checks.delete(info.node)
    })
    return entry.verified
  }
}

async function verify(peerAddress: string, incarnation: IncarnationId, dialer: Dialer): Promise<void> {
  const response = await callIdentify(peerAddress, { timeoutMs: IDENTIFY_TIMEOUT_MS, dialer }).catch(
    (error: Error) => error,
  )
  if (response instanceof Error) {
    throw new HoldfastError(
      'UNAVAILABLE',
      `a node claims the address ${peerAddress}, but does not answer there: ${response.message}`,
    )
  }
  if (response.incarnation === incarnation) return
  throw new HoldfastError('UNAVAILABLE', `a node claims the address ${peerAddress}, but another process answers there`)
}
