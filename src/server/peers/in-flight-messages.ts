import type { PeerMessage } from '../../store/replicas/base/ports.js'

/** A payload of this size is worth tracking, because copies of it would congest a slow link. */
const LARGE_PAYLOAD_BYTES = 16 * 1024

/**
 * Tracks the large messages of one session whose arrival has not been confirmed. The store retries after fixed
 * timeouts, so on a slow link it would queue copies faster than they leave. Only the transport knows that the original
 * is not lost: a session delivers everything in order, or fails.
 */
export class InFlightMessages {
  /** `pings` is the number of pings that were sent before the last copy. */
  readonly #messages = new Map<string, { readonly copies: number; readonly pings: number }>()

  /** Records a message that follows `pings` pings. Returns false if it is redundant and should not be sent. */
  maybeAdd(message: PeerMessage, pings: number): boolean {
    const key = isLarge(message) ? retryKeyOf(message) : null
    if (key === null) return true
    const copies = this.#messages.get(key)?.copies ?? 0
    // A follower may have rejected the first copy of an append. Holding the second back would delay commits.
    if (copies === (message.type === 'append' ? 2 : 1)) return false
    this.#messages.set(key, { copies: copies + 1, pings })
    return true
  }

  /** Forgets the messages that were sent before the last answered ping. */
  confirm(pongs: number): void {
    for (const [key, { pings }] of this.#messages) if (pings < pongs) this.#messages.delete(key)
  }
}

export function isLarge(message: PeerMessage): boolean {
  return payloadBytes(message) >= LARGE_PAYLOAD_BYTES
}

/** The size of the entries or records that a message carries. */
export function payloadBytes(message: PeerMessage): number {
  switch (message.type) {
    case 'append':
      return message.entries.reduce((sum, { payload }) => sum + payload.length, 0)
    case 'snapshotChunk':
      return message.bytes.length
    case 'fetchedRecords':
      return message.found?.bytes.length ?? 0
    case 'fetchedEntry':
      return message.entry?.payload.length ?? 0
    default:
      return 0
  }
}

/** A key that a message shares with its retries. */
function retryKeyOf(message: PeerMessage): string | null {
  switch (message.type) {
    case 'append':
      return `append ${message.range} ${message.to} ${message.term} ${message.previousIndex}`
    case 'snapshotChunk':
      return `chunk ${message.id} ${message.sequence}`
    case 'fetchedRecords':
      return `records ${message.id}`
    case 'fetchedEntry':
      return `entry ${message.range} ${message.index}`
    default:
      return null
  }
}
