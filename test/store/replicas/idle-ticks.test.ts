import { expect, it } from 'vitest'
import { META_RANGE, type NodeId } from '../../../src/common/base/ids.js'
import type { PeerMessage } from '../../../src/store/replicas/ports.js'
import { Bench } from './bench.js'
import { heartbeat } from './followers.js'
import { DATA } from './requests.js'

it.each([1, 2, 3])('idle ticks do not pass over a timeout that begins between two turns, seed %i', async (seed) => {
  const bench = await Bench.open({ nodes: 3, seed })
  const beats = (heardByThird: number[]) => {
    bench.receive(2, { type: 'beat', hears: [1, 3] as NodeId[] })
    bench.receive(3, { type: 'beat', hears: heardByThird as NodeId[] })
  }
  bench.scheduler.schedule(690, () => {
    bench.store.peerDown(2 as NodeId)
    // As at the end of a repair: the follower wakes, and is to campaign with the next tick.
    bench.replica(DATA).isBeingRepaired = false
  })
  beats([1, 2])
  for (const pauseMs of [41, 60]) {
    for (const range of [META_RANGE, DATA]) bench.receive(2, heartbeat(2, 1, range))
    await bench.runFor(pauseMs)
  }
  for (const range of [META_RANGE, DATA]) bench.receive(2, { ...heartbeat(2, 1, range), rests: true } as PeerMessage)
  for (const heard of [[1, 2], [1, 2], [1, 2], [1, 2], [1]]) {
    await bench.runFor(100)
    beats(heard)
  }
  await bench.runFor(300)
  expect(bench.failures).toEqual([])
})
