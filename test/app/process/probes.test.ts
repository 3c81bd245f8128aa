import { expect, it, vi } from 'vitest'
import { HostProbes } from '../../../src/app/process/monitoring/probes.js'
import { StoreContact } from '../../../src/app/runtime/base/store-contact.js'
import { type ErrorCode, HoldfastError } from '../../../src/common/base/errors.js'
import type { Clock } from '../../../src/common/base/ports.js'

const HOUR_MS = 3_600_000

/** Returns the contact of a process whose heartbeats have failed with this code for an hour. */
async function failingWith(code: ErrorCode): Promise<StoreContact> {
  const monotonicMs = vi.fn(() => 0)
  const contact = new StoreContact({ monotonicMs } as unknown as Clock)
  await contact.track(() => Promise.reject(new HoldfastError(code, 'it failed'))).catch(() => {})
  monotonicMs.mockReturnValue(HOUR_MS)
  return contact
}

it.each([
  ['DISK_FULL', { isLive: true, isReady: true }],
  ['UNAVAILABLE', { isLive: true, isReady: false }],
  ['OUTCOME_UNKNOWN', { isLive: true, isReady: false }],
  ['UNAUTHENTICATED', { isLive: true, isReady: false }],
  ['WRONG_CLUSTER', { isLive: false, isReady: false }],
] as const)('a process whose heartbeats fail with %s has %o', async (code, expected) => {
  const contact = await failingWith(code)
  expect({ isLive: contact.whyNotLive() === null, isReady: contact.whyNotReady() === null }).toEqual(expected)
})

it('a process is healthy again once its own cluster answers', async () => {
  const contact = await failingWith('WRONG_CLUSTER')
  await contact.track(async () => {})
  expect([contact.whyNotLive(), contact.whyNotReady()]).toEqual([null, null])
})

it('a host that nobody has probed closes without a delay', async () => {
  const probes = new HostProbes({ app: 'shop', graceMs: HOUR_MS })
  probes.onStarted(await failingWith('DISK_FULL'))
  const nextTurn = new Promise((resolve) => setImmediate(resolve, 'delayed'))
  expect(await Promise.race([probes.withdraw(), nextTurn])).toBeUndefined()
})

it('a host is not ready for another app', async () => {
  const probes = new HostProbes({ app: 'shop', graceMs: 0 })
  probes.onStarted(await failingWith('DISK_FULL'))
  expect([probes.whyNotReady('shop'), probes.whyNotReady('blog')]).toEqual([null, 'the host belongs to another app'])
})
