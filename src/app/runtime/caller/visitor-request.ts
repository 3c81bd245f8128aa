import { AsyncLocalStorage } from 'node:async_hooks'
import type { Clock } from '../../../common/base/ports.js'
import type { VisitorWait } from '../../model/entity/calls/visitor.js'
import { AWAITED_MS } from '../base/awaited-work.js'

/** The request of one of the app's own routes. Holdfast's routes pass theirs explicitly, which is cheaper. */
const currentRequest = new AsyncLocalStorage<VisitorRequest>()

interface RequestLifetime {
  /** Aborts when the request has been answered, or its client has gone. */
  readonly signal: AbortSignal
  /** Whether the response is complete. What the route's code begins after that is no longer a part of the request. */
  isAnswered?(): boolean
}

/** An HTTP or socket request, as the runs that it waits for see it. Their work is charged to it, and its waits end with it. */
export class VisitorRequest {
  readonly #client: string
  readonly #lifetime: RequestLifetime
  readonly #awaitedMs: number
  #wait: { readonly id: string; readonly untilMs: number } | null = null

  /** `client` is the key under which the request has taken its turn in the scheduler. */
  constructor(client: string, lifetime: RequestLifetime, awaitedMs = AWAITED_MS) {
    this.#awaitedMs = awaitedMs
    this.#client = client
    this.#lifetime = lifetime
  }

  /** Returns the request of the route whose code is running, if there is one. */
  static current(): VisitorRequest | undefined {
    const request = currentRequest.getStore()
    return request === undefined || request.#lifetime.isAnswered?.() ? undefined : request
  }

  get signal(): AbortSignal {
    return this.#lifetime.signal
  }

  /** Whether the request has started a run, or waited for one. */
  get hasWaited(): boolean {
    return this.#wait !== null
  }

  /** Makes this the current request for `action`, and for all the asynchronous work that it starts. */
  run<T>(action: () => T): T {
    return currentRequest.run(this, action)
  }

  /** Returns the one wait that all runs of the request share, or undefined once it has lasted too long. */
  wait({ clock, newWaitId }: { readonly clock: Clock; newWaitId(): string }): VisitorWait | undefined {
    const nowMs = clock.monotonicMs()
    this.#wait ??= { id: newWaitId(), untilMs: nowMs + this.#awaitedMs }
    const remainingMs = Math.ceil(this.#wait.untilMs - nowMs)
    return remainingMs > 0 ? { id: this.#wait.id, client: this.#client, remainingMs } : undefined
  }
}
