import { once } from 'node:events'
import http2 from 'node:http2'
import net from 'node:net'
import { afterEach, describe, expect, test } from 'vitest'
import { listen } from '../../../src/common/grpc/listener.js'

const cleanups: (() => unknown)[] = []
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end()
})

async function start(connectionsMax: number) {
  const lines: string[] = []
  const logger = { log: (_: string, message: string) => void lines.push(message) }
  const listener = await listen({ host: '127.0.0.1', port: 0, logger, addServices() {}, connectionsMax })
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

/** Resolves when the other side has answered or closed the connection. */
async function connectHttp2(port: number): Promise<'served' | 'rejected'> {
  const session = http2.connect(`http://127.0.0.1:${port}`).on('error', () => {})
  cleanups.push(() => session.destroy())
  return Promise.race([
    once(session, 'remoteSettings').then(() => 'served' as const),
    once(session, 'close').then(() => 'rejected' as const),
  ])
}

describe('a listener at its limit of connections', () => {
  // Only Linux answers at all loopback addresses.
  test.runIf(process.platform === 'linux')('takes a connection from the host that has the most', async () => {
    const { port } = await start(2)
    for (let count = 0; count < 2; count++) {
      const createConnection = () => net.connect({ port, host: '127.0.0.1', localAddress: '127.0.0.2' })
      const session = http2.connect(`http://127.0.0.1:${port}`, { createConnection }).on('error', () => {})
      cleanups.push(() => session.destroy())
      await once(session, 'localSettings')
    }
    expect(await connectHttp2(port)).toBe('served')
  })

  test('closes one that never sent data in favour of a new one', async () => {
    const { port, lines } = await start(2)
    const first = await silent(port)
    const second = await silent(port)
    const gone = once(first, 'close')
    expect(await connectHttp2(port)).toBe('served')
    await gone
    expect(second.destroyed).toBe(false)
    expect(lines).toEqual(['2 connections are open, the maximum: one that has never sent data is disconnected'])
  })

  test('closes the new one if all others have sent data', async () => {
    const { port } = await start(2)
    expect([await connectHttp2(port), await connectHttp2(port), await connectHttp2(port)]).toEqual([
      'served',
      'served',
      'rejected',
    ])
  })
})
