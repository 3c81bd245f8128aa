import { expect, it } from 'vitest'
import type { NodeId } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import type { PeerFrame } from '../../../src/store/replicas/ports.js'
import { NodeHeartbeats, type NodeHeartbeatsDeps } from '../../../src/store/replicas/quiescence/node-heartbeats.js'

const OTHER = 2 as NodeId

/** It has heard a beat of the other node at tick 0 and at 0 ms. */
function watching() {
  const now = { tick: 0, ms: 0 }
  const parts = { self: 1, limits, replicas: new Map(), tick: () => now.tick, monotonicMs: () => now.ms, wake() {} }
  const watch = new NodeHeartbeats(parts as unknown as NodeHeartbeatsDeps)
  const receive = (type: string, from: number = OTHER) =>
    watch.onFrame({ from, boot: 1, messages: [{ type, hears: [1] }] } as unknown as PeerFrame)
  const isLeaseOverAt = (ms: number) => {
    now.ms = ms
    watch.expireLeases()
    return watch.reachability.isLeaseOver(OTHER)
  }
  receive('beat')
  return { now, watch, receive, isLeaseOverAt }
}

it('the leases of a lost node end 500 ms after its last frame, even one without a beat', () => {
  const { now, watch, receive, isLeaseOverAt } = watching()
  watch.disconnected(OTHER)
  now.ms = 300
  receive('heartbeat')
  expect([799, 800].map(isLeaseOverAt)).toEqual([false, true])
})

it('the leases of a node that is not lost, or not known, do not end with those of another', () => {
  const { watch, receive, isLeaseOverAt } = watching()
  receive('heartbeat', 3)
  expect([isLeaseOverAt(5_000), watch.reachability.isLeaseOver(null)]).toEqual([false, false])
})

it.each([
  { tick: 24, ms: 999, isLost: false },
  { tick: 12, ms: 5_000, isLost: false },
  { tick: 13, ms: 1_000, isLost: true },
])('a node that was silent for $tick ticks and $ms ms is lost: $isLost', ({ tick, ms, isLost }) => {
  const { now, watch } = watching()
  Object.assign(now, { tick, ms })
  expect(watch.reachability.dropSilent()).toBe(isLost)
})
