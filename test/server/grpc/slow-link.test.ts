import { expect, onTestFinished, test, vi } from 'vitest'
import { GrpcConnector, PING_EVERY_MS } from '../../../src/client/grpc/connector.js'
import type { Version } from '../../../src/common/base/ids.js'
import { FrameProgress } from '../../../src/common/grpc/frame-progress.js'
import { tunnelTo } from './slow-tunnel.js'
import { fakeNode, get, key, Mailbox, ManualClock, put, serve, written } from './support.js'

const value = Buffer.alloc(600_000)
const version = 3 as Version

test.each([
  ['request', put(1, value)],
  ['reply', get(1)],
])('a connection survives a %s that takes seconds to arrive, but not a stalled tunnel', async (_, request) => {
  const clock = new ManualClock()
  const now = vi.spyOn(performance, 'now').mockImplementation(clock.monotonicMs)
  onTestFinished(() => now.mockRestore())
  const rows = [{ key: key('k'), version, codec: 'bytes' as const, value }]
  const node = fakeNode({
    answer: (each) => (each.kind === 'get' ? { id: each.id, version, kind: 'rows', rows } : written(each)),
  })
  const server = await serve(node.handler)
  onTestFinished(() => server.close(0))
  const { address, pump } = await tunnelTo(server.port)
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
  }
  expect(events.items).toEqual(['open', 'reply'])
  expect(onProgress.mock.calls.length).toBeGreaterThan(20)
  for (let interval = 0; interval < 7; interval++) clock.fire()
  expect(events.items.at(-1)).toBe('close')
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
