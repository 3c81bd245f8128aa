import { once } from 'node:events'
import { createServer, type Server } from 'node:net'

/**
 * Lower than the ports that systems assign to outgoing connections. Such a connection could otherwise take a port
 * before its node does, or while the node is down. Ports are reserved in blocks per process: while a process runs, it
 * listens on the first port of its block.
 */
const FIRST = 12_000
const PER_BLOCK = 50
const BLOCKS = 400
/** The current block: from `next` to before `end`. */
const own = { next: 0, end: 0, looked: 0 }

/** Ports that are free now. Never returns the same port twice. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    if (own.next >= own.end) await takeBlock()
    const port = own.next++
    const server = await listenOn(port)
    if (server === null) continue
    await once(server.close(), 'close')
    ports.push(port)
  }
  return ports
}

async function takeBlock(): Promise<void> {
  for (;;) {
    if (own.looked === BLOCKS) throw new Error(`there are no free ports from ${FIRST} on`)
    const first = FIRST + ((process.pid + own.looked++) % BLOCKS) * PER_BLOCK
    const server = await listenOn(first)
    if (server === null) continue
    server.unref()
    Object.assign(own, { next: first + 1, end: first + PER_BLOCK })
    return
  }
}

/** null: another process listens on it. */
async function listenOn(port: number): Promise<Server | null> {
  const server = createServer((socket) => socket.destroy())
  const isFree = await once(server.listen(port, '127.0.0.1'), 'listening').then(
    () => true,
    () => false,
  )
  return isFree ? server : null
}
