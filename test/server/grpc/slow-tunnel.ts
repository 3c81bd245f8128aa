import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'

const BYTES_PER_INTERVAL = 20_000

/**
 * Starts a tunnel whose bytes are held until `pump` passes some of them on, in both directions. Given a number, it
 * serves only that many of the oldest connections. A connection stalls once more than `mtu` bytes wait, as it does when
 * TCP repeats a packet that the path drops.
 */
export async function tunnelTo(port: number, { hasSmallBuffer = false, mtu = Number.POSITIVE_INFINITY } = {}) {
  const pipes: [net.Socket, net.Socket][] = []
  const server = net.createServer({ noDelay: true }, (near) => {
    const far = net.connect({ port, host: '127.0.0.1', noDelay: true })
    pipes.push([near, far], [far, near])
    for (const socket of [near, far]) socket.on('error', () => {})
  })
  // Loopback TCP buffers megabytes, whereas a Unix socket blocks a large write, as a slow network does.
  const path = hasSmallBuffer ? join(tmpdir(), `holdfast-${randomUUID()}`) : null
  await once(path === null ? server.listen(0, '127.0.0.1') : server.listen(path), 'listening')
  onTestFinished(() => {
    for (const [socket] of pipes) socket.destroy()
    server.close()
  })
  const pump = async (connections = pipes.length): Promise<void> => {
    for (const [from, to] of pipes.slice(0, 2 * connections)) {
      if (from.readableLength > mtu) continue
      to.write(from.read(Math.min(from.readableLength, BYTES_PER_INTERVAL)) ?? '')
    }
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate)
  }
  const address = path === null ? `127.0.0.1:${(server.address() as net.AddressInfo).port}` : `unix:${path}`
  return { address, pump }
}
