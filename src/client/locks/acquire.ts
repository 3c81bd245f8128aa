import { onAbort } from '../../common/base/abort.js'
import { durationMs, formatDuration, parseDuration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key } from '../../common/base/ids.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { cancelled } from '../errors.js'
import { checkOptions } from '../options.js'
import { expectOutsideTransaction } from '../transactions/callback-scope.js'
import { Claim, isTransient, type LockRequest, RETRY_MS } from './claim.js'
import { HeldLock } from './held-lock.js'
import type { Lock, LockOptions } from './types.js'
import { WaiterQueue } from './waiter-queue.js'
import { watchLock } from './watch-lock.js'

const TTL_BOUNDS = { minMs: 1_000, maxMs: 86_400_000 }

/** Implements `Holdfast.tryLock`. */
export function tryLock(core: ClientCore, key: Key, options: LockOptions): Promise<Lock | undefined> {
  return attempt(core, { key, ttlMs: lockTtlMs(options), value: undefined }, options)
}

/** Implements `Holdfast.lock`, and with a `value`, `Election.campaign`. It keeps trying through outages. */
export async function waitForLock(core: ClientCore, key: Key, options: LockOptions, value?: unknown): Promise<Lock> {
  const request = { key, ttlMs: lockTtlMs(options), value }
  const queue = WaiterQueue.of(core, key)
  const compete = async (signal: AbortSignal): Promise<Lock> => {
    for (;;) {
      try {
        const acquired = await attempt(core, request, { signal })
        queue.obstacle = 'it has another holder'
        if (acquired !== undefined) return acquired
        // Try again once per TTL in any case, because a new leader may take a while to find the expired key.
        await within(core, { signal, timeout: request.ttlMs }, (signal) => untilFree(core, key, signal))
      } catch (error) {
        if (!isTransient(error) || signal.aborted) throw error
        queue.obstacle = error.message
        await core.sleep(RETRY_MS, signal)
      }
    }
  }
  const lock = await within(core, options, (signal) => queue.run(signal, () => compete(signal)))
  if (lock !== undefined) return lock
  const waited = formatDuration(parseDuration(options.timeout))
  throw new HoldfastError(
    'DEADLINE_EXCEEDED',
    `the lock ${formatKey(key)} was not acquired within ${waited}: ${queue.obstacle}`,
  )
}

function lockTtlMs(options: LockOptions): number {
  expectOutsideTransaction('lock, tryLock or campaign', 'take the lock first, and pass its guard to tx.check')
  checkOptions('lock', options)
  const { ttl = '10s' } = options
  return durationMs('ttl', ttl, TTL_BOUNDS)
}

async function attempt(
  core: ClientCore,
  request: LockRequest,
  { timeout, signal }: CoreCallOptions,
): Promise<Lock | undefined> {
  const claim = new Claim(core, request)
  let token: number | null = null
  try {
    token = await claim.acquire({ timeout, signal })
    if (token === null) return undefined
    // After a slow put, little or nothing may be left of the TTL.
    const renewal = { signal, timeout: Math.min(claim.ttlMs / 2, parseDuration(timeout ?? core.defaultTimeoutMs)) }
    if (claim.msUntilRenewal === 0 && !(await claim.renew(renewal))) return undefined
    return new HeldLock(core, claim, token)
  } catch (error) {
    // Nobody will use or renew this claim. If it cannot be withdrawn either, it expires.
    if (token !== null || (error as HoldfastError).mayHaveBeenApplied) claim.release().catch(() => {})
    throw error
  }
}

async function untilFree(core: ClientCore, key: Key, signal: AbortSignal): Promise<void> {
  for await (const record of watchLock(core, key, { signal })) if (record === null) return
}

/** Runs `action` with a signal that also aborts after `timeout`. Returns undefined if the timeout has ended it. */
async function within<T>(
  core: ClientCore,
  { timeout, signal }: Omit<LockOptions, 'ttl'>,
  action: (signal: AbortSignal) => Promise<T>,
): Promise<T | undefined> {
  const controller = new AbortController()
  const abort = () => controller.abort()
  const stops = [onAbort(signal, abort)]
  if (timeout !== undefined) stops.push(core.clock.setTimer(parseDuration(timeout), abort))
  try {
    signal?.throwIfAborted()
    return await action(controller.signal)
  } catch (error) {
    if (signal?.aborted) throw cancelled(signal)
    if (controller.signal.aborted) return undefined
    throw error
  } finally {
    for (const stop of stops) stop()
  }
}
