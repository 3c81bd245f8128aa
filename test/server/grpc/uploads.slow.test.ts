import http2 from 'node:http2'
import { setTimeout } from 'node:timers/promises'
import grpc from '@grpc/grpc-js'
import { expect, it, onTestFinished } from 'vitest'
import type { Version } from '../../../src/common/base/ids.js'
import { withMessagePrefix } from '../../../src/common/grpc/direct-messages.js'
import { asIs, channelOptions, keyValueMethods } from '../../../src/common/grpc/methods.js'
import { PutRequest } from '../../../src/common/protocol/generated/holdfast.js'
import { encodeMessage } from '../../../src/common/protocol/wire/frames.js'
import { fakeNode, serve } from './support.js'

const { path } = keyValueMethods.put
const largePut = encodeMessage(PutRequest, {
  keyType: 'raw',
  key: Buffer.from('k'),
  value: Buffer.alloc(1_000_000),
  codec: 'bytes',
  condition: null,
  ttlMs: null,
})

/** Starts a node that spends 20 ms on each put, and records the most request bytes that it has held. */
async function start() {
  const peak = { bytes: 0 }
  const put = async () => {
    peak.bytes = Math.max(peak.bytes, server.stats().requestBytes)
    await setTimeout(20)
    return { version: 1 as Version }
  }
  const server = await serve(fakeNode({ unary: { put } }).handler)
  const client = new grpc.Client(server.address, grpc.credentials.createInsecure(), channelOptions)
  onTestFinished(async () => {
    client.close()
    await server.close(0)
  })
  const send = () =>
    new Promise<string>((resolve) => {
      client.makeUnaryRequest(path, asIs, asIs, largePut, (error) => resolve(error?.details ?? 'OK'))
    })
  return { address: server.address, peak, send }
}

it('a burst of large puts is read a few at a time, so that none is read only to be rejected', async () => {
  const { peak, send } = await start()
  const outcomes = await Promise.all(Array.from({ length: 100 }, send))
  expect(new Set(outcomes)).toEqual(new Set(['OK']))
  expect(peak.bytes).toBeLessThan(25 * largePut.length)
})

it('senders that stop in the middle of a large request do not block others for good', async () => {
  const { address, send } = await start()
  const session = http2.connect(`http://${address}`).on('error', () => {})
  onTestFinished(() => session.destroy())
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' }
  const beginning = withMessagePrefix([largePut], largePut.length).subarray(0, 1_000)
  const stall = () =>
    new Promise((resolve) => {
      const stream = session.request(headers).on('error', () => {})
      stream.write(beginning, resolve)
    })
  await Promise.all(Array.from({ length: 10 }, stall))
  expect(await Promise.all(Array.from({ length: 10 }, send))).toEqual(Array(10).fill('OK'))
})
