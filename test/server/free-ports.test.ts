import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, test } from 'vitest'
import { takeFreePorts } from '../../src/server/free-ports.js'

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
function subjectOf(port: number): number {
  return port - (port % 50)
}

test('ports are not given to others while they are reserved, and nothing listens after their release', async () => {
  const [one, other] = [await takeFreePorts(6), await takeFreePorts(6)]
  expect(new Set([...one.ports, ...other.ports]).size).toBe(12)
  expect(await canListen(subjectOf(one.ports[0]!))).toBe(false)
  await Promise.all([one.release(), other.release()])
  // Another process may have just been given one of the blocks, but not all of them.
  const isLeft = async () => {
    const { ports, release } = await takeFreePorts(1)
    await release()
    return canListen(subjectOf(ports[0]!))
  }
  await expect.poll(isLeft, { timeout: 60_000 }).toBe(true)
})

test('more ports than a block has are refused', async () => {
  await expect(takeFreePorts(50)).rejects.toThrow(/a block has fewer ports/)
})
