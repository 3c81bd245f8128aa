import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { gatewayLimits } from '../../../src/app/http/limits.js'
import { createLimitedServer } from '../../../src/app/http/server.js'
import { realClock } from '../../../src/client/real-ports.js'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }))
afterEach(() => void vi.useRealTimers())

/** Sends the headers of a request to a server that reads the body, and never responds. */
async function startUpload(bodyBytes = 1_000_000) {
  const server = createLimitedServer(async (request) => void request.resume(), {
    clock: realClock,
    limits: gatewayLimits,
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1').setNoDelay()
  onTestFinished(() => {
    client.destroy()
    server.close()
  })
  client.write(`POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${bodyBytes}\r\n\r\n`)
  const [request] = (await once(server, 'request')) as [IncomingMessage]
  const { socket } = request

  /** Sends `bytesAt(second)` in each second of a minute. Returns the second in which it was cut off, if it was. */
  async function sendForAMinute(bytesAt: (second: number) => number): Promise<number | null> {
    for (let second = 1; second <= 60; second++) {
      client.write(Buffer.alloc(bytesAt(second)))
      while (socket.bytesRead < client.bytesWritten) await nextTurn()
      vi.advanceTimersByTime(1_000)
      if (socket.destroyed) return second
    }
    return null
  }
  return { server, client, request, sendForAMinute }
}

it.each<[string, number | null, (second: number) => number]>([
  ['is slow but steady', null, () => 2_000],
  ['comes in bursts', null, (second) => (second % 8 === 0 ? 20_000 : 0)],
  ['never starts', 10, () => 0],
  ['stops after a fast start', 11, (second) => (second === 1 ? 200_000 : 0)],
  ['drips', 11, () => 10],
])('a body that %s is cut off in second %s', async (_, expected, bytesAt) => {
  const { sendForAMinute } = await startUpload()
  expect(await sendForAMinute(bytesAt)).toBe(expected)
})

it('responds to a stalled body with 408', async () => {
  const { client, sendForAMinute } = await startUpload()
  await sendForAMinute(() => 0)
  expect(String(await once(client, 'data'))).toMatch(/^HTTP\/1.1 408/)
})

it('does not blame the client for a handler that is slow to read', async () => {
  const { request, sendForAMinute } = await startUpload()
  request.pause()
  expect(await sendForAMinute((second) => (second === 1 ? request.readableHighWaterMark : 0))).toBeNull()
})

it('does not limit the time after the body is complete', async () => {
  const { request, sendForAMinute } = await startUpload(5)
  request.pause()
  expect(await sendForAMinute((second) => (second === 1 ? 5 : 0))).toBeNull()
})

// Node enforces these two with timers that cannot be faked.
it('allows ten seconds for the headers, and an hour for the whole request', async () => {
  const { server } = await startUpload()
  expect([server.headersTimeout, server.requestTimeout]).toEqual([10_000, 3_600_000])
})
