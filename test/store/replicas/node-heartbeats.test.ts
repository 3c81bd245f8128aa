import { expect, it } from 'vitest'
import { limits } from '../../../src/common/base/limits.js'
import type { PeerFrame } from '../../../src/store/replicas/base/ports.js'
import { NodeHeartbeats, type NodeHeartbeatsDeps } from '../../../src/store/replicas/node/quiescence/node-heartbeats.js'

it('the last node heartbeat in a merged frame wins, and is handled outside the main loop', () => {
  const deps = { self: 1, limits, replicas: new Map(), tick: () => 0, monotonicMs: () => 0, wake() {} }
  const watch = new NodeHeartbeats(deps as unknown as NodeHeartbeatsDeps)
  const messages = [[1, 3], [1]].map((reachable) => ({ type: 'nodeHeartbeat', reachable }))
  const frame = { from: 2, incarnation: 1, wallMs: 0, messages } as unknown as PeerFrame
  expect([watch.onFrame(frame), watch.reachability.mutualHeartbeat(frame.from)?.reachable]).toEqual([false, [1]])
})

it('a heartbeat that reports a reachability change is sent before the replicas are scanned', () => {
  const [scanned, sent] = [new Set<number>(), [] as number[]]
  const replicaOf = (range: number) => ({
    get raft() {
      scanned.add(range)
      return {}
    },
  })
  const replicas = new Map(Array.from({ length: 2_500 }, (_, range) => [range, replicaOf(range)]))
  let iterations = 0
  const outbox = { message: () => sent.push(scanned.size) }
  const deps = { self: 1, limits, replicas, outbox, tick: () => 0, monotonicMs: () => 0, others: () => [2] }
  const watch = new NodeHeartbeats({ ...deps, wake: () => iterations++ } as unknown as NodeHeartbeatsDeps)
  watch.onFrame({
    from: 2,
    incarnation: 1,
    messages: [{ type: 'nodeHeartbeat', reachable: [1] }],
  } as unknown as PeerFrame)
  while (iterations-- > 0) watch.onIteration()
  expect([sent, scanned.size]).toEqual([[0], 2_500])
})

it('a heartbeat becomes due in real time if ticks fall behind', () => {
  let nowMs = 0
  const deps = { self: 1, limits, replicas: new Map(), tick: () => 1, monotonicMs: () => nowMs, others: () => [] }
  const heartbeats = new NodeHeartbeats(deps as unknown as NodeHeartbeatsDeps)
  heartbeats.onIteration()
  expect(heartbeats.isDue(1)).toBe(false)
  nowMs += 2 * limits.heartbeatTicks * limits.tickMs
  expect(heartbeats.isDue(1)).toBe(true)
})
