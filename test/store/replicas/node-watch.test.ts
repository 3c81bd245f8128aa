import { expect, it } from 'vitest'
import { limits } from '../../../src/common/base/limits.js'
import type { PeerFrame } from '../../../src/store/replicas/ports.js'
import { NodeHeartbeats, type NodeHeartbeatsDeps } from '../../../src/store/replicas/quiescence/node-heartbeats.js'

it('of the beats in a merged frame the last one counts, and they need no turn', () => {
  const parts = { self: 1, limits, replicas: new Map(), tick: () => 0, monotonicMs: () => 0, wake() {} }
  const watch = new NodeHeartbeats(parts as unknown as NodeHeartbeatsDeps)
  const messages = [[1, 3], [1]].map((hears) => ({ type: 'beat', hears }))
  const frame = { from: 2, boot: 1, wallMs: 0, messages } as unknown as PeerFrame
  expect([watch.onFrame(frame), watch.reachability.mutualHeartbeat(frame.from)?.hears]).toEqual([false, [1]])
})

it('the beat that tells of a lost node does not wait for a walk over all replicas', () => {
  const [looked, sent] = [new Set<number>(), [] as number[]]
  const replicaOf = (range: number) => ({
    get raft() {
      looked.add(range)
      return {}
    },
  })
  const replicas = new Map(Array.from({ length: 2_500 }, (_, range) => [range, replicaOf(range)]))
  let turns = 0
  const outbox = { message: () => sent.push(looked.size) }
  const parts = { self: 1, limits, replicas, outbox, tick: () => 0, monotonicMs: () => 0, others: () => [2] }
  const watch = new NodeHeartbeats({ ...parts, wake: () => turns++ } as unknown as NodeHeartbeatsDeps)
  watch.onFrame({ from: 2, boot: 1, messages: [{ type: 'beat', hears: [1] }] } as unknown as PeerFrame)
  while (turns-- > 0) watch.onIteration()
  expect([sent, looked.size]).toEqual([[0], 2_500])
})
