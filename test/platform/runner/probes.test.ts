import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createProbe, listenForProbes } from '../../../src/platform/runner/node/probes.js'

it('a runner answers each probe', async () => {
  const { port, close } = await listenForProbes('127.0.0.1', undefined)
  onTestFinished(close)
  const probe = createProbe()
  const onAnswered = vi.fn()
  for (let n = 0; n < 3; n++) probe(`127.0.0.1:${port}`, onAnswered)
  await expect.poll(() => onAnswered).toHaveBeenCalledTimes(3)
})

it('probes stay on a silent connection until one of them is given up', async () => {
  const sockets: Socket[] = []
  const server = createServer((socket) => {
    sockets.push(socket)
    if (sockets.length > 1) socket.pipe(socket)
  })
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const probe = createProbe()
  const [onEarly, onLate] = [vi.fn(), vi.fn()]

  const giveUp = probe(address, onEarly)
  probe(address, onEarly)
  await expect.poll(() => sockets[0]?.bytesRead).toBe(3_000)
  giveUp()
  await once(sockets[0]!.resume(), 'close')
  probe(address, onLate)
  await expect.poll(() => onLate).toHaveBeenCalled()
  expect(onEarly).not.toHaveBeenCalled()
})

it('a runner keeps only 64 connections from one address', async () => {
  const { port, close } = await listenForProbes('127.0.0.1', undefined)
  onTestFinished(close)
  const isEchoed = () =>
    new Promise<boolean>((resolve) => {
      const socket = connect(port, '127.0.0.1').on('error', () => {})
      socket.once('data', () => resolve(true)).once('close', () => resolve(false))
      socket.write('x')
    })
  const answers = await Promise.all(Array.from({ length: 70 }, isEchoed))
  expect(answers.filter(Boolean)).toHaveLength(64)
})
