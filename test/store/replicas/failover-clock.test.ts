import { expect, it } from 'vitest'
import type { NodeId } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import type { PeerFrame } from '../../../src/store/replicas/base/ports.js'
import { NodeHeartbeats, type NodeHeartbeatsDeps } from '../../../src/store/replicas/node/quiescence/node-heartbeats.js'

const OTHER = 2 as NodeId

/** A node that received a heartbeat from the other node at tick 0 and 0 ms. */
function createFixture() {
  const now = { tick: 0, ms: 0 }
  const deps = { self: 1, limits, replicas: new Map(), tick: () => now.tick, monotonicMs: () => now.ms, wake() {} }
  const watch = new NodeHeartbeats(deps as unknown as NodeHeartbeatsDeps)
  const receive = (type: string, from: number = OTHER) =>
    watch.onFrame({ from, incarnation: 1, messages: [{ type, reachable: [1] }] } as unknown as PeerFrame)
  const isLeaseOverAt = (ms: number) => {
    now.ms = ms
    watch.expireLeases()
    return watch.reachability.isLeaseOver(OTHER)
  }
  receive('nodeHeartbeat')
  return { now, watch, receive, isLeaseOverAt }
}

it('the leases of an unreachable node expire 500 ms after its last frame of any kind', () => {
  const { now, watch, receive, isLeaseOverAt } = createFixture()
  watch.disconnected(OTHER)
  now.ms = 300
  receive('heartbeat')
  expect([799, 800].map(isLeaseOverAt)).toEqual([false, true])
})

it('the leases of a reachable or unknown node do not expire with those of another node', () => {
  const { watch, receive, isLeaseOverAt } = createFixture()
  receive('heartbeat', 3)
  expect([isLeaseOverAt(5_000), watch.reachability.isLeaseOver(null)]).toEqual([false, false])
})

it.each([
  { tick: 24, ms: 999, isLost: false },
  { tick: 12, ms: 5_000, isLost: false },
  { tick: 13, ms: 1_000, isLost: true },
])('a node that was silent for $tick ticks and $ms ms is lost: $isLost', ({ tick, ms, isLost }) => {
  const { now, watch } = createFixture()
  Object.assign(now, { tick, ms })
  expect(watch.reachability.dropSilent()).toBe(isLost)
})
