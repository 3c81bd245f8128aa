import { createServer } from 'node:net'
import { HoldfastError } from '../../src/common/base/errors.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { HTTP_PORT_OFFSET } from '../node/start-config.js'
import type { DevNode } from './directory.js'

const PEER_PORT_OFFSET = 100
const HOST = '127.0.0.1'

/**
 * Assigns ports to the nodes. Node 1 gets `port`, node 2 the next one, and so on. Peer ports are 100 higher and HTTP
 * ports 200 higher. If `port` is 0, any free ports are used.
 */
export async function choosePorts({ nodes, port }: { nodes: number; port: number }): Promise<DevNode[]> {
  const numbers = Array.from({ length: nodes }, (_, index) => index + 1)
  if (port > 0) {
    return numbers.map((number) => ({
      number,
      port: port + number - 1,
      peerPort: port + PEER_PORT_OFFSET + number - 1,
      httpPort: port + HTTP_PORT_OFFSET + number - 1,
    }))
  }
  const free = await freePorts(nodes * 3)
  return numbers.map((number) => {
    const [port, peerPort, httpPort] = free.slice(number * 3 - 3)
    return { number, port: port!, peerPort: peerPort!, httpPort: httpPort! }
  })
}

/** Throws if a port is in use, before anything is started. `advice` says how to change the ports. */
export async function checkPortsFree(nodes: readonly DevNode[], advice: string): Promise<void> {
  for (const { number, port, peerPort, httpPort } of nodes) {
    for (const candidate of [port, peerPort, httpPort]) {
      const problem = await tryListen(candidate)
      if (problem === null) continue
      const reason = problem === 'EADDRINUSE' ? 'is in use by another process' : `cannot be opened (${problem})`
      throw new HoldfastError('UNAVAILABLE', `port ${candidate} of node ${number} ${reason}: ${advice}`)
    }
  }
}

function tryListen(port: number): Promise<string | null> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message))
    server.listen({ host: HOST, port }, () => server.close(() => resolve(null)))
  })
}
