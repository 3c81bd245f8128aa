import { expect, it } from 'vitest'
import { limits } from '../../src/base/limits.js'
import type { PeerFrame } from '../../src/replicas/ports.js'
import { NodeWatch, type NodeWatchParts } from '../../src/replicas/rest/node-watch.js'

it('of the beats in a merged frame the last one counts, and they need no turn', () => {
  const parts = { self: 1, limits, replicas: new Map(), tick: () => 0, wake() {} }
  const watch = new NodeWatch(parts as unknown as NodeWatchParts)
  const messages = [[1, 3], [1]].map((hears) => ({ type: 'beat', hears }))
  const frame = { from: 2, boot: 1, wallMs: 0, messages } as unknown as PeerFrame
  expect([watch.received(frame), watch.contacts.with(frame.from)?.hears]).toEqual([false, [1]])
})
