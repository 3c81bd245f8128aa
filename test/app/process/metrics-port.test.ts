import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { MetricsServer } from '../../../src/app/process/monitoring/server.js'
import { silentLogger } from '../../../src/common/base/ports.js'

/** More than the port admits. */
const CONNECTIONS = 140

async function startServer(): Promise<number> {
  const admit = () => Promise.reject(new Error('probes need no credentials'))
  const server = new MetricsServer({ render: async () => '' }, { logger: silentLogger, tls: null, admit })
  onTestFinished(() => server.close())
  return Number(new URL(await server.listen({ host: '127.0.0.1', port: 0 })).port)
}

async function open(port: number, localAddress = '127.0.0.1'): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port, localAddress }).on('error', () => {})
  onTestFinished(() => void socket.destroy())
  await once(socket, 'connect')
  return socket
}

/** Opens idle connections, and returns once the server has closed one of them. */
async function fill(port: number, localAddress?: string): Promise<void> {
  const sockets: Socket[] = []
  for (let count = 0; count < CONNECTIONS; count++) sockets.push((await open(port, localAddress)).resume())
  await expect.poll(() => sockets.some(({ closed }) => closed)).toBe(true)
}

function probe(socket: Socket): Promise<string> {
  socket.write('GET /livez HTTP/1.0\r\n\r\n')
  return text(socket)
}

it('a probe of a runner or host is answered while idle connections fill its port', async () => {
  const port = await startServer()
  await fill(port)
  expect(await probe(await open(port))).toMatch(/^HTTP\/1.1 200 /)
})

// Only Linux has a second loopback address by default.
it.skipIf(process.platform !== 'linux')('a slow probe outlasts the later connections of another address', async () => {
  const port = await startServer()
  const slow = await open(port)
  await fill(port, '127.0.0.2')
  expect(await probe(slow)).toMatch(/^HTTP\/1.1 200 /)
})
