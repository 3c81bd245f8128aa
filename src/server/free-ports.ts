import { createServer, type Server } from 'node:net'
import { assert } from '../common/base/assert.js'

/**
 * Ports below the range that systems use for outgoing connections, which could take one of those between this check and
 * its use, or while a node is down. Divided into blocks: whoever listens on the first port of a block owns the others.
 */
const PORTS = { from: 12_000, perBlock: 50, blocks: 400 } as const
/** Number of blocks that this process has tried. */
let looked = 0

export interface FreePorts {
  readonly ports: readonly number[]
  /** Makes the ports available to others. */
  release(): Promise<void>
}

/** Returns `count` free ports of the loopback interface. Other callers do not get them until they are released. */
export async function takeFreePorts(count: number): Promise<FreePorts> {
  assert(count < PORTS.perBlock, 'a block has fewer ports', count)
  for (let tries = 0; tries < PORTS.blocks; tries++) {
    const first = PORTS.from + ((process.pid + looked++) % PORTS.blocks) * PORTS.perBlock
    const holder = await listenOn(first)
    if (holder === null) continue
    const ports = await freeAmong(first + 1, first + PORTS.perBlock, count)
    holder.unref()
    if (ports.length === count) return { ports, release: () => close(holder) }
    await close(holder)
  }
  assert(false, 'no block of ports of the loopback interface is free', count, PORTS)
}

async function freeAmong(from: number, to: number, count: number): Promise<number[]> {
  const ports: number[] = []
  for (let port = from; port < to && ports.length < count; port++) {
    const server = await listenOn(port)
    if (server === null) continue
    await close(server)
    ports.push(port)
  }
  return ports
}

/** Returns null if the port is in use. */
function listenOn(port: number): Promise<Server | null> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', () => resolve(null))
    server.listen(port, '127.0.0.1', () => resolve(server))
  })
}

function close(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()))
}
