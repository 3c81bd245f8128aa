import { afterEach, describe, expect, test } from 'vitest'
import { GrpcConnector } from '../../../src/client/grpc/connector.js'
import { limits } from '../../../src/common/base/limits.js'
import { keyValueMethods } from '../../../src/common/grpc/methods.js'
import { encodeRequests } from '../../../src/common/protocol/client-frames.js'
import type { Reply, Request } from '../../../src/common/protocol/requests.js'
import {
  connectTo,
  fakeNode,
  get,
  key,
  logTo,
  Mailbox,
  nonReadingStream,
  serve,
  unaryCall,
  written,
} from './support.js'

const cleanups: (() => Promise<unknown> | unknown)[] = []
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end()
})

async function start(options: Parameters<typeof fakeNode>[0]) {
  const node = fakeNode(options)
  const lines = new Mailbox<string>()
  const server = await serve(node.handler, logTo(lines))
  cleanups.push(() => server.close(0))
  return { ...node, ...server, lines }
}

/** Connects without keepalive pings, because the test's own load may stall this process. */
function client(address: string) {
  const connected = connectTo(address, new GrpcConnector({ clock: { setTimer: () => () => {} } }))
  cleanups.push(() => connected.connection.close())
  return connected
}

const wait = () => new Promise<void>((resolve) => setImmediate(resolve))

describe('node-wide limits on client load', () => {
  test('greedy clients get OVERLOADED with a retry hint before the limit is reached, and a modest one is served', async () => {
    const { address, stats } = await start({ answer: (request) => (request.id === 9_999 ? written(request) : null) })
    const each = limits.clientRequestsInFlightMax
    const clients = Array.from({ length: limits.nodeRequestsInFlightMax / each + 1 }, () => client(address))
    const ids = Array.from({ length: each }, (_, at) => at + 1)
    for (const { open, connection } of clients) {
      await open()
      connection.send(ids.map((id) => get(id)))
    }
    const rejections = () => clients.flatMap(({ replies }) => replies.items)
    while (stats().requests + rejections().length < clients.length * each) await wait()
    expect(rejections()[0]).toMatchObject({
      kind: 'error',
      error: { code: 'OVERLOADED', retryAfterMs: expect.any(Number), message: expect.stringMatching(/of all clients/) },
    })
    expect(stats().requests).toBeLessThan(limits.nodeRequestsInFlightMax)

    const late = client(address)
    await late.open()
    late.connection.send([get(9_999)])
    expect(await late.replies.count(1)).toMatchObject([{ kind: 'written' }])
    expect(stats().connections).toBe(clients.length + 1)
    for (const { connection } of [...clients, late]) connection.close()
    while (stats().requests > 0) await wait()
    expect(stats()).toMatchObject({ requestBytes: 0, replyBytes: 0 })
  })

  test('when unread replies exceed the limit, the client with the most is disconnected and others are served', async () => {
    const value = Buffer.alloc(900_000, 'x')
    const row = { key: key('k'), version: 3 as never, codec: 'utf8' as const, value }
    const rows = ({ id }: Request): Reply => ({ id, version: 3 as never, kind: 'rows', rows: [row] })
    const { address, lines, stats } = await start({ answer: rows })
    let peakBytes = 0
    let isDisconnected = false
    void lines
      .find((line) => line.includes('does not read'))
      .then(() => {
        isDisconnected = true
      })
    // Each client may have 16 MiB of waiting results before they turn into OVERLOADED; ten of them exceed the common
    // limit.
    for (let each = 1; !isDisconnected; each++) {
      const stream = nonReadingStream(address)
      cleanups.push(stream.close)
      const requests = Array.from({ length: 19 }, (_, at) => get(at + 1))
      await Promise.all(encodeRequests(requests).map((frame) => stream.send(frame)))
      for (let iteration = 0; iteration < 100 && !isDisconnected; iteration++) {
        peakBytes = Math.max(peakBytes, stats().replyBytes)
        await wait()
      }
      expect(each).toBeLessThan(20)
    }
    expect(peakBytes).toBeLessThanOrEqual(limits.nodeReplyBytesMax + limits.frameBytesMax)
    const other = client(address)
    await other.open()
    other.connection.send([get(1)])
    await other.replies.count(1)
    for (const end of cleanups.splice(1).reverse()) await end()
    while (stats().replyBytes > 0) await wait()
  })

  test('a unary call counts towards the byte limit until its caller has the result', async () => {
    const answers: (() => void)[] = []
    const unary = { get: () => new Promise<{ entry: null }>((resolve) => answers.push(() => resolve({ entry: null }))) }
    const { address, stats } = await start({ unary })
    const bytes = Buffer.from([0x12, 1, 0x6b])
    const call = unaryCall(address, keyValueMethods.get.path, bytes)
    while (stats().requests === 0) await wait()
    expect(stats()).toMatchObject({ requests: 1, requestBytes: bytes.length })
    while (answers.length === 0) await wait()
    answers[0]!()
    await call
    while (stats().requests > 0) await wait()
    expect(stats().requestBytes).toBe(0)
  })
})
