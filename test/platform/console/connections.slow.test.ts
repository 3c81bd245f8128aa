import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { createApp } from '../../../src/app/index.js'
import { startConsole } from '../../../src/platform/console/console.js'
import { startLocalCluster } from '../../../src/testing/index.js'

/** More than the console admits. */
const CONNECTIONS = 300

it('the console answers while idle connections fill its port', async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  onTestFinished(() => cluster.stop())
  const running = await startConsole({ db: cluster.db, open: (name) => createApp(cluster.db, { name }) }, '127.0.0.1:0')
  onTestFinished(() => running.close())

  const sockets: Socket[] = []
  while (sockets.length < CONNECTIONS) {
    const socket = connect(Number(new URL(running.url).port), '127.0.0.1').on('error', () => {})
    onTestFinished(() => void socket.destroy())
    await once(socket, 'connect')
    sockets.push(socket.resume())
  }
  await expect.poll(() => sockets.some(({ closed }) => closed)).toBe(true)

  expect((await fetch(running.url)).status).toBe(200)
})
