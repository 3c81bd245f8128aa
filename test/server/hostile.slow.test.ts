import http2 from 'node:http2'
import net from 'node:net'
import tls from 'node:tls'
import grpc from '@grpc/grpc-js'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { Holdfast } from '../../src/client/index.js'
import { limits } from '../../src/common/base/limits.js'
import {
  adminMethods,
  keyValueMethods,
  peerMethods,
  serverOptions,
  streamMethods,
} from '../../src/common/grpc/methods.js'
import { encodeRequests } from '../../src/common/protocol/client-frames.js'
import { REPLY_BYTES_MAX } from '../../src/server/api/client-session.js'
import { get, key, nonReadingStream, unaryCall } from './grpc/support.js'
import { rejectionOf, ServerFixture, type TestNode } from './support.js'

const fixture = new ServerFixture()
let nodes: TestNode[] = []
let db: Holdfast
const seededKeys = Array.from({ length: 100 }, (_, i) => `kept-${i}`)

beforeAll(async () => {
  nodes = await fixture.cluster(3, ['kept-5'])
  db = await fixture.connect(nodes)
  await Promise.all(seededKeys.map((each) => db.put(each, each)))
})
afterAll(() => fixture.clear())

/** After each test every node must be running, the cluster must serve, and the data must be there. */
afterEach(async () => {
  for (const node of nodes) {
    expect(node.fatalErrors).toEqual([])
    const client = await fixture.connect([node])
    await client.put('serves', node.client)
    expect(await db.get('serves')).toBe(node.client)
  }
  expect(await db.getMany(seededKeys)).toEqual(seededKeys)
})

/** The same bytes in every run. */
function noise(seed: number, length: number): Buffer {
  const bytes = Buffer.alloc(length)
  let state = seed
  for (let i = 0; i < length; i++) {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0
    bytes[i] = state >>> 24
  }
  return bytes
}

const sockets: net.Socket[] = []
afterEach(() => {
  for (const socket of sockets.splice(0)) socket.destroy()
})

async function dial(address: string): Promise<net.Socket> {
  const [host, port] = address.split(':')
  const socket = net.connect(Number(port), host)
  sockets.push(socket.on('error', () => {}).resume())
  await new Promise<void>((resolve) => socket.once('connect', resolve))
  return socket
}

/** Resolves when the node closes the connection, or sends a GOAWAY frame (type 7). */
function closedOrGoAway(socket: net.Socket): Promise<void> {
  return new Promise((resolve) => {
    let received = Buffer.alloc(0)
    socket.once('close', () => resolve())
    socket.on('data', (bytes: Buffer) => {
      received = Buffer.concat([received, bytes])
      for (let at = 0; at + 9 <= received.length; at += 9 + received.readUIntBE(at, 3))
        if (received[at + 3] === 7) resolve()
    })
  })
}

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
const SETTINGS = Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0])

function frame(type: number, length: number, body: Buffer): Buffer {
  return Buffer.concat([Buffer.from([length >> 16, length >> 8, length, type, 0, 0, 0, 0, 1]), body])
}

const payloads: [string, Buffer][] = [
  ['random bytes', noise(1, 50_000)],
  ['one byte', Buffer.from([0])],
  ['an HTTP/1 request', Buffer.from('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n')],
  ['an HTTP/1 request without an end', Buffer.from(`POST / HTTP/1.1\r\nX: ${'x'.repeat(100_000)}`)],
  [
    'half a TLS hello',
    Buffer.from([0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00, 0x01, 0xfc, 0x03, 0x03, ...noise(2, 20)]),
  ],
  ['the beginning of HTTP/2, then random bytes', Buffer.concat([PREFACE, SETTINGS, noise(3, 50_000)])],
  ['a frame of 16 MiB', Buffer.concat([PREFACE, SETTINGS, frame(0, 0xff_ffff, noise(4, 10_000))])],
  ['malformed headers', Buffer.concat([PREFACE, SETTINGS, frame(1, 1_000, noise(5, 1_000))])],
]

describe.each(['client', 'peer'] as const)('a node survives on its %s port', (which) => {
  test.each(payloads)('%s', async (_, bytes) => {
    for (const node of nodes) {
      const socket = await dial(node[which])
      // Requests that never end stay open while the cluster must serve.
      await new Promise<void>((resolve) => socket.write(bytes, () => resolve()))
      const ended = await dial(node[which])
      const gone = closedOrGoAway(ended)
      ended.end(bytes)
      await gone
    }
  })

  test('a TLS client', async () => {
    for (const node of nodes) {
      const [host, port] = node[which].split(':')
      const failed = new Promise<Error>((resolve) => {
        tls.connect({ host: host!, port: Number(port), rejectUnauthorized: false }).once('error', resolve)
      })
      expect(await failed).toBeInstanceOf(Error)
    }
  })

  test('200 connections that send nothing', async () => {
    await Promise.all(Array.from({ length: 200 }, () => dial(nodes[0]![which])))
  })

  const methods = { client: [keyValueMethods, adminMethods, streamMethods], peer: [peerMethods] }[which]
  const paths = methods.flatMap((service) => Object.values(service).map(({ path }) => path))
  test.each(paths)('random bytes as the message of %s', async (path) => {
    for (let seed = 1; seed <= 10; seed++) {
      const answer = unaryCall(nodes[0]![which], path, noise(seed * 7_919, seed * 50)).then(
        () => null,
        (error: { code: number }) => error,
      )
      expect([null, expect.objectContaining({ code: expect.any(Number) })]).toContainEqual(await answer)
    }
  })

  test.each(paths)('a message of %s that claims to have 4 GiB', async (path) => {
    const session = http2.connect(`http://${nodes[0]![which]}`)
    const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' }
    const stream = session.request(headers)
    const status = new Promise<unknown>((resolve) => {
      stream.once('trailers', (trailers) => resolve(trailers['grpc-status']))
      stream.once('response', (answer) => answer['grpc-status'] !== undefined && resolve(answer['grpc-status']))
    })
    stream.on('error', () => {}).resume()
    stream.write(Buffer.concat([Buffer.from([0, 255, 255, 255, 255]), noise(6, 1_000)]))
    expect(await status).toBe(String(grpc.status.RESOURCE_EXHAUSTED))
    session.destroy()
  })

  test('a message above the limit, with an error that names both sizes', async () => {
    const path = which === 'client' ? keyValueMethods.put.path : peerMethods.join.path
    const client = new grpc.Client(nodes[0]![which], grpc.credentials.createInsecure(), {
      'grpc.max_send_message_length': -1,
    })
    const asIs = (bytes: Buffer): Buffer => bytes
    const error = await new Promise<grpc.ServiceError | null>((resolve) => {
      client.makeUnaryRequest(path, asIs, asIs, Buffer.alloc(limits.messageBytesMax + 1), resolve)
    })
    client.close()
    expect(error).toMatchObject({ code: grpc.status.RESOURCE_EXHAUSTED })
    expect(error?.details).toContain(`${limits.messageBytesMax + 1} vs ${limits.messageBytesMax}`)
  })
})

test('connections that stay silent or ignore GOAWAY are closed when keepalive pings go unanswered', async () => {
  expect(serverOptions).toMatchObject({ 'grpc.keepalive_time_ms': 30_000, 'grpc.keepalive_timeout_ms': 20_000 })
  const fastKeepalive = { ...serverOptions, 'grpc.keepalive_time_ms': 50, 'grpc.keepalive_timeout_ms': 50 }
  const server = new grpc.Server(fastKeepalive)
  const injector = server.createConnectionInjector(grpc.ServerCredentials.createInsecure())
  const acceptor = net.createServer((socket) => injector.injectConnection(socket.on('error', () => {})))
  await new Promise<void>((resolve) => acceptor.listen(0, '127.0.0.1', resolve))
  const address = `127.0.0.1:${(acceptor.address() as net.AddressInfo).port}`
  for (const bytes of [Buffer.alloc(0), payloads.find(([name]) => name === 'a frame of 16 MiB')![1]]) {
    const socket = await dial(address)
    const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()))
    socket.write(bytes)
    await closed
  }
  acceptor.close()
  server.forceShutdown()
})

describe('a client that never reads', () => {
  const isolated = new ServerFixture()
  afterEach(() => isolated.clear())

  test('is disconnected with a log message, memory stays limited, and others are served', async () => {
    const [node] = await isolated.cluster(1)
    const other = await isolated.connect([node!])
    await other.put('big', new Uint8Array(limits.valueBytesMax), { codec: 'bytes' })
    await other.put('small', new Uint8Array(900), { codec: 'bytes' })
    const before = process.memoryUsage().arrayBuffers
    let peakBytes = 0
    const stalledClient = nonReadingStream(node!.client)
    isolated.onCleanup(async () => stalledClient.close())
    let id = 0
    let isDisconnected = false
    let isOver = false
    const sample = (): void => {
      peakBytes = Math.max(peakBytes, process.memoryUsage().arrayBuffers)
      if (!isOver) setImmediate(sample)
    }
    sample()
    const getFrames = (name: string, count: number): Buffer[] =>
      encodeRequests(Array.from({ length: count }, () => get(++id, key(name))))
    for (const frame of getFrames('big', 600)) await stalledClient.send(frame)
    expect(await other.get<Uint8Array>('big')).toHaveLength(limits.valueBytesMax)
    isOver = true
    // Unread responses and disk reads in flight are both limited. The factors allow for garbage that has not been
    // collected yet.
    const bound = 2 * REPLY_BYTES_MAX + 4 * limits.coldReadsInFlightMax * limits.valueBytesMax
    expect(peakBytes - before).toBeLessThan(bound)

    const keepSending = (): void => {
      if (!isDisconnected)
        for (const frame of getFrames('small', 2_000))
          void stalledClient.send(frame).then(() => setImmediate(keepSending))
    }
    keepSending()
    const line = await node!.lines.find(/the client does not read/)
    isDisconnected = true
    expect(line).toMatch(/client 127\.0\.0\.1:\d+ is disconnected: .* bytes of replies wait, expected at most \d+/)
    expect(await other.get<Uint8Array>('small')).toHaveLength(900)
  })
})

describe('for anything over a limit the SDK reports the value and the limit', () => {
  const big = (bytes: number): Uint8Array => new Uint8Array(bytes)
  const asBytes = { codec: 'bytes' } as const

  test.each<[string, string, () => Promise<unknown>, RegExp]>([
    ['an empty key', 'INVALID_ARGUMENT', () => db.put('', 1), /empty/],
    ['a key', 'TOO_LARGE', () => db.put('k'.repeat(4_093), 1), /409[37].*at most 409[26]/],
    [
      'a value',
      'TOO_LARGE',
      () => db.put('k', big(1_048_577), asBytes),
      /"k" has 1048577 bytes, expected at most 1048576/,
    ],
    [
      'keys of a batch',
      'TOO_LARGE',
      () => db.batch(Array.from({ length: 18_000 }, (_, i) => ({ delete: `${i}` }))),
      /18000 writes .* expected at most 4194304/,
    ],
    [
      'bytes of a batch',
      'TOO_LARGE',
      () =>
        db.batch(
          Array.from({ length: 5 }, (_, i) => ({ put: `${i}`, value: big(900_000) })),
          asBytes,
        ),
      /the values in a batch have 4500000 bytes or more, expected at most 4194304/,
    ],
    ['an empty batch', 'INVALID_ARGUMENT', () => db.batch([]), /no operations/],
    [
      'a reversed span',
      'INVALID_ARGUMENT',
      async () => db.scan({ start: 'b', end: 'a' })[Symbol.asyncIterator]().next(),
      /reversed/,
    ],
    ['an unsafe version', 'INVALID_ARGUMENT', () => db.put('k', 1, { ifVersion: 2 ** 53 }), /9007199254740992/],
  ])('%s', async (_, code, call, expected) => {
    const error = await rejectionOf(call())
    expect([error.code, error.message]).toEqual([code, expect.stringMatching(expected)])
  })

  test('more values than fit into a message are read in several requests', async () => {
    const names = Array.from({ length: 12 }, (_, i) => `large-${i}`)
    await Promise.all(names.map((name) => db.put(name, big(1_000_000), asBytes)))
    const found = await db.getMany<Uint8Array>(names)
    expect(found.map((value) => value?.length)).toEqual(names.map(() => 1_000_000))
  })

  test('values exactly at the limit are accepted', async () => {
    const key = 'k'.repeat(4_092)
    await db.put(key, big(1_048_576), asBytes)
    expect(await db.get<Uint8Array>(key)).toHaveLength(1_048_576)
    const full = Array.from({ length: 4 }, (_, i) => ({ put: `b${i}`, value: big(1_000_000) }))
    await db.batch(full, asBytes)
    await db.batch(Array.from({ length: 1_000 }, (_, i) => ({ put: `c${i}`, value: i })))
    await db.delete(key)
  })
})
