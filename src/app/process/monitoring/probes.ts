import { setTimeout as sleep } from 'node:timers/promises'

/** A stopping runner or host goes on serving for this long, while load balancers notice that it is not ready. */
const UNREADY_MS = 5_000

/** The health of a process, as `/livez` and `/readyz` report it. */
export interface Probes {
  /** Returns why the process must be restarted, or null. Without this function, a process that answers is live. */
  readonly whyNotLive?: (() => string | null) | undefined
  /**
   * Returns why the process should get no requests, or none for the given app. Null means that it is ready. Without this
   * function, there is no `/readyz`.
   */
  readonly whyNotReady?: ((app?: string) => string | null) | undefined
}

/** Returns for how long a process with this grace period fails `/readyz` before it closes its ports. */
export function unreadyMsOf(graceMs: number): number {
  return Math.min(UNREADY_MS, graceMs / 2)
}

interface HostHealth {
  whyNotLive(): string | null
  whyNotReady(): string | null
}

/** The probes of a self-managed host. */
export class HostProbes implements Probes {
  readonly #app: string
  readonly #unreadyMs: number
  #health: HostHealth | null = null
  /** Whether the last answer of `/readyz` was 200, so that a load balancer may be sending requests here. */
  #isInRotation = false
  #withdrawn: Promise<void> | null = null

  constructor({ app, graceMs }: { app: string; graceMs: number }) {
    this.#app = app
    this.#unreadyMs = unreadyMsOf(graceMs)
  }

  readonly whyNotLive = (): string | null => this.#health?.whyNotLive() ?? null

  readonly whyNotReady = (app = this.#app): string | null => {
    if (app !== this.#app) return 'the host belongs to another app'
    if (this.#withdrawn !== null) return 'the host is stopping'
    const reason = this.#health === null ? 'the host is starting' : this.#health.whyNotReady()
    this.#isInRotation = reason === null
    return reason
  }

  onStarted(health: HostHealth): void {
    this.#health = health
  }

  /** Fails `/readyz` from now on. Resolves once load balancers have had time to notice, if any of them has asked. */
  withdraw(): Promise<void> {
    const isServing = this.#isInRotation && this.#health?.whyNotReady() === null
    this.#withdrawn ??= isServing ? sleep(this.#unreadyMs) : Promise.resolve()
    return this.#withdrawn
  }
}
