import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { Scope } from '../../runner/command.js'

/** Starts a TCP load balancer that gives each connection to the next of the ports that accepts it. Returns its URL. */
export async function startBalancer(scope: Scope, ports: readonly number[]): Promise<string> {
  const visitors = new Set<Socket>()
  let turn = 0
  const forward = (visitor: Socket, [port, ...others]: readonly number[]) => {
    if (port === undefined) return void visitor.destroy()
    const server = connect(port, '127.0.0.1')
    const tryOthers = () => forward(visitor, others)
    server.once('error', tryOthers).once('connect', () => {
      server.off('error', tryOthers).on('error', () => visitor.destroy())
      visitor.once('close', () => server.destroy())
      visitor.pipe(server).pipe(visitor)
    })
  }
  const balancer = createServer((visitor) => {
    visitors.add(visitor)
    visitor.on('error', () => {}).once('close', () => visitors.delete(visitor))
    turn++
    forward(
      visitor,
      ports.map((_, at) => ports[(turn + at) % ports.length]!),
    )
  })
  scope.defer('a load balancer', () => {
    balancer.close()
    for (const visitor of visitors) visitor.destroy()
  })
  await once(balancer.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(balancer.address() as AddressInfo).port}`
}
