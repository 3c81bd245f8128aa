import { describe, expect, it } from 'vitest'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import type { Clock } from '../../../src/common/base/ports.js'
import { ASSIGNMENT_LEASE_MS, PlanFollower } from '../../../src/platform/deploy/assignment.js'
import { simulate } from '../../../src/testing/index.js'

describe('the lease of a host', () => {
  it.each([
    { change: 'is still planned', phase: 'ready', outageMs: 2 * ASSIGNMENT_LEASE_MS, hasLease: true },
    { change: 'is told to drain', phase: 'stopping', outageMs: 0, hasLease: true },
    { change: 'was told to drain meanwhile', phase: 'stopping', outageMs: 2 * ASSIGNMENT_LEASE_MS, hasLease: false },
  ])('is $hasLease if it $change, after an outage of $outageMs ms', async ({ phase, outageMs, hasLease }) => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    await cluster.run(async () => {
      const db = cluster.client()
      const clock = { monotonicMs: () => cluster.clock.nowMs(), setTimer: cluster.clock.setTimer } as Clock
      await db.put(deployKeys.spec('shop'), { isStopped: false })
      await db.put(deployKeys.plan('shop'), { hosts: [{ id: 1, phase: 'ready' }] })
      let isCutOff = false
      const get = (key: Parameters<typeof db.get>[0]) => (isCutOff ? Promise.reject(new Error('cut off')) : db.get(key))
      const follower = new PlanFollower({ db: { get } as typeof db, clock }, { app: 'shop', id: 1 })
      expect(await follower.isPlanned()).toBe(true)

      isCutOff = true
      await db.put(deployKeys.plan('shop'), { hosts: [{ id: 1, phase }] })
      await cluster.clock.sleep(outageMs)
      isCutOff = false
      await cluster.clock.sleep(2 * ASSIGNMENT_LEASE_MS)
      expect(follower.hasLease()).toBe(hasLease)
    })
  })
})
