import type { Clock, Random } from '../common/base/ports.js'

/** The part of a standard WebSocket that the client uses. */
export interface ClientSocket {
  readonly readyState?: number
  onmessage: ((event: { readonly data: unknown }) => void) | null
  onclose: (() => void) | null
  onerror: (() => void) | null
  send(text: string): void
  close(code: number): void
}

/** What the client needs from its environment, injected so that the simulator can replace it. */
export interface ClientPorts {
  /** The wall clock only serves to notice that the device has slept, so one that never does need not have it. */
  readonly clock: Pick<Clock, 'monotonicMs' | 'setTimer'> & Partial<Pick<Clock, 'wallMs'>>
  /** It generates idempotency keys, so other clients must not be able to predict it. */
  readonly random: Random
  /** Throws if no socket can ever be opened, for example because the URL is invalid. */
  openSocket(protocols: string[]): ClientSocket
}

/** The backoff before reconnecting, and before resending a request. */
export const BACKOFF = { initialMs: 100, maxMs: 3_000 }
