import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, test } from 'vitest'
import { freePorts, reservePorts } from '../../../src/common/process/free-ports.js'

async function canListen(port: number): Promise<boolean> {
  const server = createServer()
  const listens = await once(server.listen(port, '127.0.0.1'), 'listening').then(
    () => true,
    () => false,
  )
  server.close()
  return listens
}

/** The first port of its block of 50. */
function guardPortOf(port: number): number {
  return port - (port % 50)
}

test('ports are not given to others while they are reserved, and nothing listens after their release', async () => {
  const [one, other] = [await reservePorts(6), await reservePorts(6)]
  expect(new Set([...one.ports, ...other.ports]).size).toBe(12)
  expect(await canListen(guardPortOf(one.ports[0]!))).toBe(false)
  await Promise.all([one.release(), other.release()])
  // Another process may have just been given one of the blocks, but not all of them.
  const isReleased = async () => {
    const { ports, release } = await reservePorts(1)
    await release()
    return canListen(guardPortOf(ports[0]!))
  }
  await expect.poll(isReleased, { timeout: 60_000 }).toBe(true)
})

test('reserving more ports than a block holds fails', async () => {
  await expect(reservePorts(50)).rejects.toThrow(/too many ports for one block/)
})

test('freePorts returns distinct ports across blocks and concurrent calls', async () => {
  const ports = await Promise.all([freePorts(60), freePorts(3), freePorts(3)])
  expect(new Set(ports.flat()).size).toBe(66)
})
