import grpc from '@grpc/grpc-js'
import { expect, it, onTestFinished, vi } from 'vitest'
import { asIs, keyValueMethods } from '../../../src/common/grpc/methods.js'
import { GetRequest } from '../../../src/common/protocol/generated/holdfast.js'
import { encodeMessage } from '../../../src/common/protocol/wire/frames.js'
import { realClock } from '../../../src/server/node/real-ports.js'
import { fakeNode, serve } from './support.js'

const CALLS = 100
const REFUSED = 'the call waited too long behind other calls of this client'
const request = encodeMessage(GetRequest, { keyType: 'raw', key: Buffer.from('k'), weak: null })

it.each([
  { deadlineMs: Number.POSITIVE_INFINITY, waitMs: 20_000, last: 'OK' },
  { deadlineMs: Number.POSITIVE_INFINITY, waitMs: 31_000, last: REFUSED },
  { deadlineMs: 30_000, waitMs: 20_000, last: REFUSED },
])(
  'a get with a deadline of $deadlineMs ms that waits $waitMs ms in a burst ends with $last',
  async ({ deadlineMs, waitMs, last }) => {
    let unblock = () => {}
    const blocked = new Promise<void>((resolve) => {
      unblock = resolve
    })
    const server = await serve(fakeNode({ unary: { get: () => blocked.then(() => ({ entry: null })) } }).handler)
    const client = new grpc.Client(server.address, grpc.credentials.createInsecure())
    const clock = vi.spyOn(realClock, 'monotonicMs').mockReturnValue(0)
    onTestFinished(async () => {
      clock.mockRestore()
      client.close()
      await server.close(0)
    })
    const options = { deadline: Date.now() + deadlineMs }
    const get = () =>
      new Promise<string>((resolve) => {
        client.makeUnaryRequest(keyValueMethods.get.path, asIs, asIs, request, options, (error) =>
          resolve(error?.details ?? 'OK'),
        )
      })

    const outcomes = Promise.all(Array.from({ length: CALLS }, get))
    await expect.poll(() => server.stats().requests).toBe(CALLS)
    clock.mockReturnValue(waitMs)
    unblock()
    expect((await outcomes).at(-1)).toBe(last)
  },
)
