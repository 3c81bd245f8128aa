import { once } from 'node:events'
import { PassThrough, Readable } from 'node:stream'
import { setImmediate as nextTick } from 'node:timers/promises'
import grpc from '@grpc/grpc-js'
import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { limits } from '../../../src/common/base/limits.js'
import { readDirectly, withMessagePrefix } from '../../../src/common/grpc/direct-messages.js'
import { FrameWriter } from '../../../src/common/grpc/frame-writer.js'
import { asIs, channelOptions, serverOptions, streamMethods } from '../../../src/common/grpc/methods.js'
import { Mailbox } from './support.js'

/** A call that is read directly, with the private property through which grpc-js reaches its HTTP/2 stream. */
function fakeCall() {
  const stream = new PassThrough()
  const leftToGrpc: Buffer[] = []
  stream.on('data', (chunk: Buffer) => leftToGrpc.push(chunk))
  const call = Object.assign(new Readable({ objectMode: true, read() {} }), { stream })
  const messages: Buffer[] = []
  readDirectly(call)
  call.on('data', (message: Buffer) => messages.push(message))
  return { call, stream, messages, leftToGrpc }
}

const prefixed = (message: Buffer): Buffer => withMessagePrefix([message], message.length)

describe('reading directly', () => {
  it('finds the same messages however the stream is cut into chunks', async () => {
    const message = fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes))
    const chunkSizes = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 })
    await fc.assert(
      fc.property(fc.array(message), chunkSizes, (sent, sizes) => {
        const { stream, messages } = fakeCall()
        let rest = Buffer.concat(sent.map(prefixed))
        for (let index = 0; rest.length > 0; index++) {
          const size = sizes[index % sizes.length]!
          stream.emit('data', rest.subarray(0, size))
          rest = rest.subarray(size)
        }
        expect(messages).toEqual(sent)
      }),
    )
  })

  it.each([
    { what: 'a compressed message', flag: 1, length: 3 },
    { what: 'a message above the limit', flag: 0, length: limits.messageBytesMax + 1 },
  ])('leaves $what and all that follows to grpc-js', ({ flag, length }) => {
    const { stream, messages, leftToGrpc } = fakeCall()
    const prefix = Buffer.alloc(5, flag)
    prefix.writeUInt32BE(length, 1)
    stream.emit('data', Buffer.concat([prefixed(Buffer.from('first')), prefix.subarray(0, 2)]))
    stream.emit('data', prefix.subarray(2))
    stream.emit('data', Buffer.from('abc'))
    expect(messages.map(String)).toEqual(['first'])
    expect(Buffer.concat(leftToGrpc)).toEqual(Buffer.concat([prefix, Buffer.from('abc')]))
  })

  it('stops while the call is paused, even if it was resumed just before', async () => {
    const { call, stream, messages } = fakeCall()
    call.pause().resume().pause()
    stream.write(prefixed(Buffer.from('held')))
    await nextTick()
    expect(messages).toEqual([])
    call.resume()
    await nextTick()
    expect(messages.map(String)).toEqual(['held'])
  })
})

/** Connects to a real server that greets and then echoes. `readByGrpc` counts the messages that grpc-js delivers. */
async function connectToEcho(options: grpc.ChannelOptions = {}) {
  const readByGrpc = vi.fn(asIs)
  const method = { ...streamMethods.connect, requestDeserialize: readByGrpc }
  const server = new grpc.Server(serverOptions)
  const connect = (call: grpc.ServerDuplexStream<Buffer, Buffer>): void => {
    const writer = new FrameWriter(call, () => {})
    readDirectly(call)
    call.on('data', (message: Buffer) => writer.writeAlone(message))
    writer.writeAlone(Buffer.from('hello'))
  }
  server.addService({ connect: method }, { connect })
  const port = await new Promise((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  )
  const client = new grpc.Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure(), {
    ...channelOptions,
    ...options,
  })
  const call = client.makeBidiStreamRequest(method.path, asIs, readByGrpc).on('error', () => {})
  onTestFinished(() => {
    call.cancel()
    client.close()
    server.forceShutdown()
  })
  await once(call, 'data')
  readDirectly(call)
  const echoes = new Mailbox<Buffer>()
  call.on('data', (message: Buffer) => echoes.put(message))
  return { call, echoes, readByGrpc, writer: new FrameWriter(call, () => {}) }
}

describe('with grpc-js', () => {
  // This fails if another version of grpc-js hides its HTTP/2 streams. Everything would still work, but more slowly.
  it('only the first small message in each direction passes through it', async () => {
    const { call, echoes, readByGrpc, writer } = await connectToEcho()
    const writtenByGrpc = vi.spyOn(call, 'write')
    for (const text of ['a', '', 'c']) writer.writeAlone(Buffer.from(text))
    expect((await echoes.count(3)).map(String)).toEqual(['a', '', 'c'])
    expect(writtenByGrpc).toHaveBeenCalledTimes(1)
    expect(readByGrpc).toHaveBeenCalledTimes(1)
  })

  it('small messages do not overtake large ones when all are flushed at once', async () => {
    const { echoes, writer } = await connectToEcho()
    writer.writeAlone(Buffer.alloc(1))
    await echoes.count(1)
    const sizes = [2, 100_000, 3, 200_000, 4]
    for (const size of sizes) writer.writeAlone(Buffer.alloc(size))
    writer.flush()
    expect((await echoes.count(6)).map(({ length }) => length)).toEqual([1, ...sizes])
  })

  it('a client may compress its messages', async () => {
    const { call, echoes } = await connectToEcho({
      'grpc.default_compression_algorithm': grpc.compressionAlgorithms.gzip,
    })
    for (const text of ['a', 'b']) call.write(Buffer.from(text))
    expect((await echoes.count(2)).map(String)).toEqual(['a', 'b'])
  })
})
