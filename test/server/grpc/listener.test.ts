import { once } from 'node:events'
import http2 from 'node:http2'
import net from 'node:net'
import type grpc from '@grpc/grpc-js'
import { afterEach, describe, expect, test } from 'vitest'
import { listen } from '../../../src/common/grpc/listener.js'

const EMPTY_MESSAGE = Buffer.alloc(5)
const asIs = (bytes: Buffer) => bytes
const PING = {
  path: '/test.Test/Ping',
  requestStream: false,
  responseStream: false,
  requestSerialize: asIs,
  requestDeserialize: asIs,
  responseSerialize: asIs,
  responseDeserialize: asIs,
}

function addServices(server: grpc.Server): void {
  const ping: grpc.handleUnaryCall<Buffer, Buffer> = ({ request }, respond) => respond(null, request)
  server.addService({ ping: PING }, { ping })
}

const cleanups: (() => unknown)[] = []
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end()
})

async function start(connectionsMax: number) {
  const lines: string[] = []
  const logger = { log: (_: string, message: string) => void lines.push(message) }
  const listener = await listen({ host: '127.0.0.1', port: 0, logger, addServices, connectionsMax })
  cleanups.push(() => listener.close(0))
  return { port: listener.port, lines }
}

/** A connection that never sends anything. */
async function silent(port: number): Promise<net.Socket> {
  const socket = net.connect(port, '127.0.0.1').on('error', () => {})
  cleanups.push(() => socket.destroy())
  await once(socket, 'connect')
  return socket.resume()
}

function connectHttp2(port: number, localAddress = '127.0.0.1'): http2.ClientHttp2Session {
  const createConnection = () => net.connect({ port, host: '127.0.0.1', localAddress })
  const session = http2.connect(`http://127.0.0.1:${port}`, { createConnection }).on('error', () => {})
  cleanups.push(() => session.destroy())
  return session
}

/** A connection that completes the HTTP/2 handshake, and makes no call. */
async function idle(port: number): Promise<http2.ClientHttp2Session> {
  const session = connectHttp2(port)
  await once(session, 'localSettings')
  return session
}

/** Makes a call on a new connection, which stays open. */
function call(port: number, localAddress?: string): Promise<'served' | 'rejected'> {
  const headers = { ':method': 'POST', ':path': PING.path, 'content-type': 'application/grpc' }
  const stream = connectHttp2(port, localAddress).request(headers)
  stream.end(EMPTY_MESSAGE)
  return new Promise((resolve) => {
    stream.on('response', () => resolve('served'))
    stream.on('error', () => resolve('rejected'))
    stream.on('close', () => resolve('rejected'))
  })
}

describe('a listener at its limit of connections', () => {
  // Only Linux answers at all loopback addresses.
  test.runIf(process.platform === 'linux')('takes a connection from the host that has the most', async () => {
    const { port } = await start(2)
    for (let count = 0; count < 2; count++) await call(port, '127.0.0.2')
    expect(await call(port)).toBe('served')
  })

  test.each([
    ['never sent data', silent],
    ['never made a call', idle],
  ])('closes one that %s in favour of a new one', async (_, occupy) => {
    const { port, lines } = await start(2)
    const first = await occupy(port)
    const second = await occupy(port)
    const gone = new Promise((resolve) => first.once('close', resolve))
    expect(await call(port)).toBe('served')
    await gone
    expect(second.destroyed).toBe(false)
    expect(lines).toEqual([
      `2 connections are open on port ${port}, the maximum: one that has never made a call is disconnected. ` +
        'Find out who holds them (ss -tn), or raise the limit of open files (ulimit -Hn)',
    ])
  })

  test('closes the new one if all others have made a call', async () => {
    const { port } = await start(2)
    expect([await call(port), await call(port), await call(port)]).toEqual(['served', 'served', 'rejected'])
  })
})
