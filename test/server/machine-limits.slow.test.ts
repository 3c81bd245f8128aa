import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createConnection } from 'node:net'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { initCluster } from '../../src/client/index.js'
import { holdfast } from '../cli/cli-process.js'
import { WAIT } from '../support/wait.js'
import { freeAddress, ServerFixture } from './support.js'

const HTTP2_PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

/** Starts a cluster of one process, under the given options of `ulimit`. */
async function startLimited(ulimit: string) {
  const node = await fixture.node()
  const http = await freeAddress()
  const addresses = ['--listen', node.client, '--peer-listen', node.peer, '--http', http]
  const start = [
    process.execPath,
    holdfast,
    'start',
    '--data-dir',
    node.directory,
    '--cache-size',
    '256MiB',
    ...addresses,
  ]
  const child = spawn('bash', ['-c', `ulimit ${ulimit} && exec "$@" 2>&1`, 'bash', ...start])
  const exited = once(child, 'exit')
  fixture.onCleanup(() => {
    child.kill('SIGKILL')
    return exited
  })
  let log = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    log += text
  })
  await vi.waitFor(() => initCluster(node.client), WAIT)
  const db = await fixture.connect([node])
  await db.put('first', 1)
  return { child, node, db, addresses: [node.client, node.peer, http], log: () => log }
}

/** Opens a connection that makes no call. Resolves once the node has answered or refused it. */
function occupy(address: string): Promise<unknown> {
  const [host, port] = address.split(':')
  const socket = createConnection({ host, port: Number(port) }).on('error', () => {})
  fixture.onCleanup(async () => socket.destroy())
  socket.write(HTTP2_PREFACE)
  return new Promise((resolve) => socket.on('data', resolve).on('close', resolve))
}

describe.skipIf(process.platform !== 'linux')('on Linux, a node warns at its start, and survives', () => {
  it('more connections than it may open files', async () => {
    const { child, node, db, addresses, log } = await startLimited('-n 256')
    for (const address of addresses) for (let count = 0; count < 260; count++) await occupy(address)
    // These writes need new WAL segments.
    for (let count = 0; count < 40; count++) await db.put('large', randomBytes(1_000_000))
    const newClient = await fixture.connect([node])
    expect(await newClient.get('first')).toBe(1)
    expect(log()).toContain('the limit of open files is 256')
    expect(log()).toMatch(/64 connections are open on port \d+, the maximum/)
    expect(child.exitCode ?? child.signalCode).toBeNull()
  })

  it('a file that reaches the limit of its size', async () => {
    const { child, db, log } = await startLimited('-f 20480')
    await expect
      .poll(
        async () => {
          await db.put('large', randomBytes(1_000_000)).catch(() => {})
          return log()
        },
        { interval: 1 },
      )
      .toContain('File too large')
    expect(log()).toContain("the limit of a file's size is 20 MiB")
    expect(await db.get('first')).toBe(1)
    expect(child.exitCode ?? child.signalCode).toBeNull()
  })
})
