import { once } from 'node:events'
import net from 'node:net'
import { onTestFinished } from 'vitest'

const BYTES_PER_INTERVAL = 20_000

/** Starts a tunnel whose bytes are held until `pump` passes some of them on, in both directions. */
export async function tunnelTo(port: number) {
  const pipes: [net.Socket, net.Socket][] = []
  const server = net.createServer({ noDelay: true }, (near) => {
    const far = net.connect({ port, host: '127.0.0.1', noDelay: true })
    pipes.push([near, far], [far, near])
    for (const socket of [near, far]) socket.on('error', () => {})
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    for (const [socket] of pipes) socket.destroy()
    server.close()
  })
  const pump = async (): Promise<void> => {
    for (const [from, to] of pipes) to.write(from.read(Math.min(from.readableLength, BYTES_PER_INTERVAL)) ?? '')
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate)
  }
  return { address: `127.0.0.1:${(server.address() as net.AddressInfo).port}`, pump }
}
