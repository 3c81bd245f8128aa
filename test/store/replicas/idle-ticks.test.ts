import { expect, it } from 'vitest'
import { META_RANGE, type NodeId } from '../../../src/common/base/ids.js'
import type { PeerMessage } from '../../../src/store/replicas/base/ports.js'
import { heartbeat } from './followers.js'
import { StoreHarness } from './harness.js'
import { DATA } from './requests.js'

it.each([1, 2, 3])(
  'idle ticks do not skip a timeout that is set between two loop iterations (seed %i)',
  async (seed) => {
    const harness = await StoreHarness.open({ nodes: 3, seed })
    const sendHeartbeats = (heardByThird: number[]) => {
      harness.receive(2, { type: 'nodeHeartbeat', reachable: [1, 3] as NodeId[], isReply: false })
      harness.receive(3, { type: 'nodeHeartbeat', reachable: heardByThird as NodeId[], isReply: false })
    }
    harness.scheduler.schedule(690, () => {
      harness.store.peerDown(2 as NodeId)
      // As at the end of a repair: the follower wakes, and is to campaign with the next tick.
      harness.replica(DATA).isBeingRepaired = false
    })
    sendHeartbeats([1, 2])
    for (const pauseMs of [41, 60]) {
      for (const range of [META_RANGE, DATA]) harness.receive(2, heartbeat(2, 1, range))
      await harness.runFor(pauseMs)
    }
    for (const range of [META_RANGE, DATA])
      harness.receive(2, { ...heartbeat(2, 1, range), quiesce: true } as PeerMessage)
    for (const heard of [[1, 2], [1, 2], [1, 2], [1, 2], [1]]) {
      await harness.runFor(100)
      sendHeartbeats(heard)
    }
    await harness.runFor(300)
    expect(harness.failures).toEqual([])
  },
)
