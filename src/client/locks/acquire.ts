import { durationMs, formatDuration, parseDuration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key } from '../../common/base/ids.js'
import type { ClientCore } from '../core.js'
import { checkOptions } from '../options.js'
import { expectOutsideTransaction } from '../transactions/callback-scope.js'
import { isTransient, RETRY_MS } from './claim.js'
import { Contender } from './contender.js'
import type { HeldLock } from './held-lock.js'
import type { Lock, LockOptions } from './types.js'
import { WaiterQueue } from './waiter-queue.js'
import { within } from './within.js'

const TTL_BOUNDS = { minMs: 1_000, maxMs: 86_400_000 }

/** Implements `Holdfast.tryLock`. */
export async function tryLock(core: ClientCore, key: Key, options: LockOptions): Promise<Lock | undefined> {
  const contender = new Contender(core, { key, ttlMs: lockTtlMs(options), value: undefined })
  const deadlineMs = core.clock.monotonicMs() + parseDuration(options.timeout ?? core.defaultTimeoutMs)
  for (;;) {
    try {
      const timeout = Math.max(1, deadlineMs - core.clock.monotonicMs())
      return await contender.tryAcquire({ timeout, signal: options.signal })
    } catch (error) {
      // If a split has separated the lock from its queue, an attempt is a two-phase commit, which another can abort.
      if ((error as HoldfastError).code !== 'CONFLICT' || core.clock.monotonicMs() >= deadlineMs) throw error
    }
  }
}

/** Implements `Holdfast.lock`, and with a `value`, `Election.campaign`. It keeps trying through outages. */
export async function waitForLock(core: ClientCore, key: Key, options: LockOptions, value?: unknown): Promise<Lock> {
  const request = { key, ttlMs: lockTtlMs(options), value }
  const queue = WaiterQueue.of(core, key)
  const contender = new Contender(core, request)
  const compete = async (signal: AbortSignal): Promise<HeldLock> => {
    for (;;) {
      try {
        const acquired = await contender.tryAcquire({ signal })
        queue.obstacle = 'it has another holder, or earlier waiters'
        if (acquired !== undefined) return acquired
        await contender.wait(signal)
      } catch (error) {
        if (!isTransient(error) || signal.aborted) throw error
        queue.obstacle = error.message
        await core.sleep(RETRY_MS, signal)
      }
    }
  }
  const lock = await within(core, options, (signal) =>
    queue.run(signal, () => compete(signal).finally(() => contender.leave())),
  )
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
