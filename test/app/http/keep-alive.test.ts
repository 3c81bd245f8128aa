import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { connect, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { KeepAliveConnections } from '../../../src/app/http/keep-alive.js'
import { listenOn } from '../../../src/app/http/server.js'
import { realClock } from '../../../src/client/real-ports.js'
import { parseAddress } from '../../../src/common/process/addresses.js'

async function startServer(limits?: ConstructorParameters<typeof KeepAliveConnections>[2]) {
  const held: ServerResponse[] = []
  const accepted: Socket[] = []
  const server = createServer(({ url }, response) => (url === '/held' ? held.push(response) : response.end()))
  server.on('connection', (socket) => accepted.push(socket))
  const connections = new KeepAliveConnections(server, realClock, limits)
  const address = parseAddress('address', await listenOn(server, { host: '127.0.0.1', port: 0 }, 'the server'))
  onTestFinished(() => server.close().closeAllConnections())
  return { connections, held, accepted, dial: () => connect(address) }
}

async function get(socket: Socket, path = '/'): Promise<string> {
  socket.write(`GET ${path} HTTP/1.1\r\nHost: a\r\n\r\n`)
  return String(await once(socket, 'data'))
}

it('keeps an idle connection for longer than the ten minutes of a load balancer', async () => {
  const { dial, accepted } = await startServer()
  await get(dial())
  expect(accepted[0]!.timeout).toBeGreaterThan(600_000)
})

it('closes the oldest idle connection early when there are too many', async () => {
  const { dial } = await startServer({ timeoutMs: 620_000, connectionsMax: 2, surplusTimeoutMs: 1 })
  const [reused, oldest, newest] = [dial(), dial(), dial()] as const
  const closed = once(oldest, 'close')
  for (const socket of [reused, oldest, reused, newest]) await get(socket)
  await closed
  expect([await get(reused), await get(newest)]).toEqual(Array(2).fill(expect.stringContaining('200 OK')))
})

it('drains connections without losing a request', async () => {
  const { connections, dial, held, accepted } = await startServer()
  const [idle, busy, late] = [dial(), dial(), dial()] as const
  await Promise.all([get(idle), get(late)])
  const heldResponse = get(busy, '/held')
  await expect.poll(() => held).toHaveLength(1)
  connections.drain(accepted)
  expect(await get(late)).toContain('Connection: close')
  await once(idle, 'close')
  held[0]!.end()
  expect(await heldResponse).toContain('Connection: close')
})
