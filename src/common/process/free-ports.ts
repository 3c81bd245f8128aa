/**
 * Finds free loopback ports for local clusters, tests and benchmarks.
 *
 * Listening on port 0 is not enough. It returns an ephemeral port, which an outgoing connection can take before the node
 * listens on it, or while the node is down. So the ports come from below the ephemeral range. They are divided into
 * blocks, and a process reserves a block against other users of this module by listening on its first port.
 */
import { createServer, type Server } from 'node:net'
import { assert } from '../base/assert.js'
import { HoldfastError } from '../base/errors.js'

const FIRST_PORT = 12_000
const BLOCK_SIZE = 50
const BLOCK_COUNT = 400
/** Less than a block, so that a block is still usable if other programs hold some of its ports. */
const POOL_REFILL_SIZE = 30

let blocksTried = 0
/** Ports that `freePorts` has reserved but not yet returned. */
const pool: number[] = []

export interface PortReservation {
  readonly ports: readonly number[]
  /** Makes the ports available to others again. */
  release(): Promise<void>
}

/** Reserves fewer than 50 free ports until `release` is called. The reservation does not keep the process alive. */
export async function reservePorts(count: number): Promise<PortReservation> {
  assert(count < BLOCK_SIZE, 'too many ports for one block', count)
  for (let attempt = 0; attempt < BLOCK_COUNT; attempt++) {
    const first = FIRST_PORT + ((process.pid + blocksTried) % BLOCK_COUNT) * BLOCK_SIZE
    blocksTried++
    const guard = await listenOn(first)
    if (guard === null) continue
    const ports = await freeAmong(first + 1, first + BLOCK_SIZE, count)
    guard.unref()
    if (ports.length === count) return { ports, release: () => close(guard) }
    await close(guard)
  }
  throw new HoldfastError('UNAVAILABLE', `cannot find ${count} free loopback ports from ${FIRST_PORT} upwards`)
}

/** Reserves any number of free ports until this process exits. Never returns the same port twice. */
export async function freePorts(count: number): Promise<number[]> {
  while (pool.length < count) pool.push(...(await reservePorts(POOL_REFILL_SIZE)).ports)
  return pool.splice(0, count)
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
