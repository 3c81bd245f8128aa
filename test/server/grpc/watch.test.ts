import { once } from 'node:events'
import type grpc from '@grpc/grpc-js'
import { expect, onTestFinished, test } from 'vitest'
import type { Key, Version } from '../../../src/common/base/ids.js'
import { protoWatch } from '../proto-client.js'
import { fakeNode, serve } from './support.js'

test('a Watch caller that stops reading pauses the source, misses nothing later, and gets an error when the node stops', async () => {
  const change = {
    key: 'k' as Key,
    version: 1 as Version,
    codec: 'bytes',
    value: new Uint8Array(64 * 1024),
    deleted: false,
    expiresAtMs: null,
  } as const
  let produced = 0
  let closed = 0
  const { handler } = fakeNode({
    unary: {
      async *watch({ cursor }) {
        try {
          for (produced = Number(cursor ?? 0); ;) {
            yield { changes: [change], cursor: String(++produced), snapshot: false }
          }
        } finally {
          closed++
        }
      },
    },
  })
  const server = await serve(handler)
  onTestFinished(() => server.close(0))
  const stream = protoWatch(server.address, {})
  // Before its first read, a client of grpc-js buffers without a limit.
  stream.read(0)
  await expect.poll(() => closed).toBeGreaterThan(0)
  expect(produced).toBeLessThan(50)

  const cursors: number[] = []
  stream.on('data', ({ cursor }) => cursors.push(Number(cursor)))
  await expect.poll(() => cursors.length).toBeGreaterThan(60)
  const [[error]] = await Promise.all([once(stream, 'error'), server.close(30_000)])
  expect((error as grpc.ServiceError).details).toMatch(/the node is stopping/)
  expect(cursors).toEqual(cursors.map((_, at) => at + 1))
})
