import { expect, onTestFinished, test, vi } from 'vitest'
import { GrpcConnector, PING_EVERY_MS } from '../../../src/client/grpc/connector.js'
import type { Version } from '../../../src/common/base/ids.js'
import { FrameProgress, WriteProgress, writeQueueOf } from '../../../src/common/grpc/frame-progress.js'
import { tunnelTo } from './slow-tunnel.js'
import { fakeNode, get, key, Mailbox, ManualClock, put, serve, written } from './support.js'

const value = Buffer.alloc(600_000)
const version = 3 as Version

test.each([
  ['request', put(1, value), false],
  ['blocked socket write', put(1, Buffer.alloc(1_000_000)), true],
  ['reply', get(1), false],
])(
  'a connection survives a %s that takes seconds to arrive, but not a stalled tunnel',
  async (_, request, hasSmallBuffer) => {
    const clock = new ManualClock()
    const now = vi.spyOn(performance, 'now').mockImplementation(clock.monotonicMs)
    onTestFinished(() => now.mockRestore())
    const rows = [{ key: key('k'), version, codec: 'bytes' as const, value }]
    const node = fakeNode({
      answer: (each) => (each.kind === 'get' ? { id: each.id, version, kind: 'rows', rows } : written(each)),
    })
    const server = await serve(node.handler)
    onTestFinished(() => server.close(0))
    const { address, pump } = await tunnelTo(server.port, { hasSmallBuffer })
    const events = new Mailbox<string>()
    const onProgress = vi.fn()
    const connection = new GrpcConnector({ clock }).connect(address, {
      onOpen: () => events.put('open'),
      onReplies: () => events.put('reply'),
      onClose: () => events.put('close'),
      onProgress,
    })
    onTestFinished(() => connection.close())
    while (events.items.length < 1) await pump()
    connection.send([request])
    while (events.items.length < 2) {
      clock.nowMs += PING_EVERY_MS
      clock.fire()
      await pump()
      if (hasSmallBuffer) await pump().then(() => pump())
    }
    expect(events.items).toEqual(['open', 'reply'])
    expect(onProgress.mock.calls.length).toBeGreaterThan(hasSmallBuffer ? 5 : 20)
    for (let interval = 0; interval < 7; interval++) clock.fire()
    expect(events.items.at(-1)).toBe('close')
  },
)

test.each([
  ['a write that never advances', [900, 900], [500, 500], 0],
  ['different writes on a fast link', [900, 1_800], [500, 100], 0],
  ['a slow write that completes', [900, 900, 900], [500, 100, 0], 1],
  ['a slow write that stalls', [900, 900], [500, 100], 16],
])('%s cannot keep a dead connection open', (_, written, queued, expectedPolls) => {
  const progress = new WriteProgress()
  const polls = Array.from({ length: 100 }, (_, at) =>
    progress.poll({ bytesWritten: written[at] ?? written.at(-1)!, writeQueueSize: queued[at] ?? queued.at(-1)! }),
  )
  expect(polls.filter(Boolean)).toHaveLength(expectedPolls)
})

test('after the node has reported a slow frame, a blocked write counts as progress for four seconds', () => {
  const progress = new WriteProgress()
  progress.onSlowArrival()
  const polls = Array.from({ length: 100 }, () => progress.poll({ bytesWritten: 900, writeQueueSize: 500 }))
  expect(polls.filter(Boolean).length * PING_EVERY_MS).toBe(4_000)
})

test.each([
  ['no socket', undefined],
  ['no handle', { _handle: null }],
  ['a handle without counters', { _handle: {} }],
  ['only one of the counters', { _handle: { bytesWritten: 9 } }],
])('a runtime whose session has %s reports no write queue', (_, socket) => {
  expect(writeQueueOf({ stream: { session: { socket } } })).toBeNull()
})

test('frames that arrive quickly are not reported as slow transfers', () => {
  const report = vi.fn()
  const progress = new FrameProgress(report)
  for (const startMs of [0, 250, 500]) {
    progress.onChunk(startMs)
    progress.onChunk(startMs + 50)
    progress.onFrame()
  }
  expect(report).not.toHaveBeenCalled()
})
