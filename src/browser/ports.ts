import type { Clock, Random } from '../common/base/ports.js'

/** The part of a standard WebSocket that the client uses. */
export interface ClientSocket {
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

const BACKOFF_MS = { initial: 100, max: 3_000 }

/** Exponential backoff with jitter. */
export function backoffMs({ random }: ClientPorts, failures: number): number {
  return (Math.min(BACKOFF_MS.max, BACKOFF_MS.initial * 2 ** failures) * (1 + random.next())) / 2
}
