import { TokenBucket } from '../../../common/base/token-bucket.js'
import type { Outcome } from '../../model/entity/calls/outcome.js'
import { type ClientScope, limitMessage, type Visitor } from '../../model/entity/calls/visitor.js'
import type { AppPorts } from '../base/ports.js'

/**
 * A client may use the CPU quota of this much time at once. A watched view runs whenever somebody else changes the
 * entity, so watches are stopped at half of the burst. That leaves the other half to the client's own requests.
 */
const BURST_MS = { request: 10_000, watch: 5_000 }
/** A token is one millisecond's worth of an account's quota. */
const RATE = { capacity: BURST_MS.request, tokensPerMs: 1 }
export const NO_ACCOUNTS: readonly CpuAccount[] = []

/** One party whose CPU time is limited: a named caller, the anonymous visitors of an address, or a whole address. */
export interface CpuAccount {
  readonly scope: ClientScope
  readonly key: string
  readonly msPerSecond: number
  readonly burstMs: number
}

/** Returns who pays for a request, narrowest first. The app's own code pays nothing. */
export function cpuAccountsOf(
  caller: string | null,
  visitor: Visitor | null | undefined,
  use: keyof typeof BURST_MS = 'request',
): readonly CpuAccount[] {
  if (!visitor) return NO_ACCOUNTS
  const [network, clientMsPerSecond, networkMsPerSecond] = visitor
  const accountOf = (scope: ClientScope, name: string, msPerSecond: number): CpuAccount => ({
    scope,
    // The rate comes with the request. Were it not in the key, a tiny one could put any client in debt for years.
    key: `${scope} ${msPerSecond} ${name}`,
    msPerSecond,
    burstMs: BURST_MS[use],
  })
  const accounts = [
    accountOf(caller === null ? 'anonymous' : 'caller', caller ?? network, clientMsPerSecond),
    accountOf('address', network, networkMsPerSecond),
  ]
  return accounts.filter(({ msPerSecond }) => Number.isFinite(msPerSecond))
}

/**
 * Bounds the CPU time that visitors can make this host spend in commands and views (decision 0130). A visitor's server
 * cannot do that, because it would learn the cost of a burst only after all of it had run.
 */
export class CpuQuotas {
  readonly #ports: Pick<AppPorts, 'clock' | 'userCode' | 'metrics'>
  /** By the key of the account. An account without a bucket has its whole burst. */
  readonly #buckets = new Map<string, TokenBucket>()

  constructor(ports: Pick<AppPorts, 'clock' | 'userCode' | 'metrics'>) {
    this.#ports = ports
  }

  /** Runs `action`, and charges its CPU time to the accounts. */
  meter<T>(accounts: readonly CpuAccount[], action: () => T): T {
    const { clock, userCode } = this.#ports
    if (accounts.length === 0 || userCode.cpuTimeMs === undefined) return action()
    const startMs = clock.monotonicMs()
    const startCpuMs = userCode.cpuTimeMs()
    try {
      return action()
    } finally {
      // CPU time includes other threads, and elapsed time includes breakpoints and other processes.
      const usedMs = Math.min(userCode.cpuTimeMs() - startCpuMs, clock.monotonicMs() - startMs)
      for (const { key, msPerSecond } of accounts) {
        const bucket = this.#buckets.getOrInsertComputed(key, () => new TokenBucket(RATE))
        bucket.refill(startMs)
        bucket.take((1_000 * usedMs) / msPerSecond)
      }
    }
  }

  isExhausted(accounts: readonly CpuAccount[]): boolean {
    return this.#firstExhausted(accounts) !== undefined
  }

  /** Returns the outcome for a request that must not run, and counts it. */
  maybeRefuse(accounts: readonly CpuAccount[]): Outcome | null {
    const account = this.#firstExhausted(accounts)
    if (account === undefined) return null
    this.#ports.metrics?.onClientLimit(account.scope, 'cpuMsPerSecond')
    const message = limitMessage(account.scope, 'cpuMsPerSecond', account.msPerSecond)
    return { failed: 'OVERLOADED', message, isThrottled: true }
  }

  /** Forgets the accounts whose buckets are full. */
  sweep(): void {
    const nowMs = this.#ports.clock.monotonicMs()
    for (const [key, bucket] of this.#buckets) {
      bucket.refill(nowMs)
      if (bucket.isFull) this.#buckets.delete(key)
    }
  }

  #firstExhausted(accounts: readonly CpuAccount[]): CpuAccount | undefined {
    if (accounts.length === 0) return undefined
    const nowMs = this.#ports.clock.monotonicMs()
    for (const account of accounts) {
      const bucket = this.#buckets.get(account.key)
      if (bucket === undefined) continue
      bucket.refill(nowMs)
      if (RATE.capacity - bucket.tokens > account.burstMs) return account
    }
    return undefined
  }
}
