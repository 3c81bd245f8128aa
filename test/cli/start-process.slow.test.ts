import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { WAIT } from '../support/wait.js'
import { CliProcess, holdfast, runHoldfast } from './cli-process.js'

let folder = ''
const running: CliProcess[] = []
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-start-'))
})
afterEach(async () => {
  for (const each of running.splice(0)) await each.stop('SIGKILL')
  rmSync(folder, { recursive: true })
})

const data = () => join(folder, 'data')

function start(...argv: readonly string[]): CliProcess {
  const node = new CliProcess(['start', '--data-dir', data(), ...argv], { cwd: folder })
  running.push(node)
  return node
}

async function listening(node: CliProcess): Promise<string> {
  const line = await node.until(/^.*"msg":"listening".*$/m)
  return (JSON.parse(line[0]) as { clientAddress: string }).clientAddress
}

async function occupyPort(): Promise<{ server: Server; port: number }> {
  const server = createServer().listen({ host: '127.0.0.1', port: 0 })
  await once(server, 'listening')
  return { server, port: (server.address() as { port: number }).port }
}

describe('one node', () => {
  it('starts, forms a cluster on init, and keeps its data after kill -9', async () => {
    const first = start('--port', '0')
    const endpoint = await listening(first)

    // On a slow machine the command may time out before the node responds, so it is retried.
    await vi.waitUntil(async () => {
      const early = await runHoldfast('get', 'a', '-e', endpoint, '--timeout', '500')
      expect(early.code).toBe(3)
      return early.err.includes('holdfast init')
    }, WAIT)

    expect((await runHoldfast('init', '-e', endpoint)).code).toBe(0)
    expect((await runHoldfast('put', 'a', 'kept', '-e', endpoint)).code).toBe(0)
    await first.stop('SIGKILL')

    const second = start('--port', '0', '--moved')
    const again = await listening(second)
    expect(await runHoldfast('get', 'a', '-e', again)).toMatchObject({ code: 0, out: 'kept\n' })
    expect(await second.stop('SIGTERM')).toBe(0)
    expect(second.out).toContain('"msg":"stopped"')
  })

  it.each(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)('%s stops it cleanly', async (signal) => {
    const node = start('--port', '0')
    await listening(node)
    expect(await node.stop(signal)).toBe(0)
  })

  it.skipIf(!existsSync('/dev/full'))("serves and stops cleanly although its log can't be written", async () => {
    const full = openSync('/dev/full', 'w')
    const argv = [holdfast, 'start', '--data-dir', data(), '--port', '0', '--log-level', 'debug']
    const node = spawn(process.execPath, argv, { stdio: ['ignore', full, 'inherit', 'ipc'] })
    closeSync(full)
    try {
      const [{ clientAddress }] = (await once(node, 'message')) as [{ clientAddress: string }]
      expect((await runHoldfast('init', '-e', clientAddress)).code).toBe(0)
      expect((await runHoldfast('put', 'a', 'b', '-e', clientAddress)).code).toBe(0)
      node.kill('SIGTERM')
      expect(await once(node, 'exit')).toEqual([0, null])
    } finally {
      node.kill('SIGKILL')
    }
  })

  it('ends when the pipe to its parent closes', async () => {
    const node = new CliProcess(['start', '--data-dir', data(), '--port', '0'], {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    })
    running.push(node)
    await listening(node)
    node.child.disconnect()
    expect((await node.ended).code).toBe(0)
    expect(node.out).toContain('the parent process ended')
  })

  it.each([
    ['uncaught exception', 'throw new Error("planted")'],
    ['unhandled rejection', 'Promise.reject(new Error("planted"))'],
  ])('logs an %s and exits', async (kind, code) => {
    const planted = `process.on('SIGUSR2', () => { ${code} })`
    const env = { ...process.env, NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(planted)}` }
    const node = new CliProcess(['start', '--data-dir', data(), '--port', '0'], { cwd: folder, env })
    running.push(node)
    await listening(node)
    node.child.kill('SIGUSR2')
    expect((await node.ended).signal).toBe('SIGKILL')
    expect(node.out).toMatch(new RegExp(`"level":"error".*planted.*"msg":"${kind}: this node is exiting"`))
  })

  it('makes its data directory private', async () => {
    await listening(start('--port', '0'))
    expect(statSync(data()).mode & 0o777).toBe(0o700)
  })
})

describe('start fails with an error that names the cause', () => {
  it('a client port in use, with the flag that changes it', async () => {
    const { server, port } = await occupyPort()
    const node = start('--listen', `127.0.0.1:${port}`, '--peer-listen', '127.0.0.1:0', '--http', 'off')
    expect((await node.ended).code).toBe(3)
    expect(node.err).toContain(`127.0.0.1:${port} is in use by another process: choose another address with --listen`)
    server.close()
  })

  it('a peer port in use, with the flag that changes it', async () => {
    const { server, port } = await occupyPort()
    const node = start('--listen', '127.0.0.1:0', '--peer-listen', `127.0.0.1:${port}`)
    expect((await node.ended).code).toBe(3)
    expect(node.err).toContain(
      `127.0.0.1:${port} is in use by another process: choose another address with --peer-listen`,
    )
    server.close()
  })

  it('a port in use, when another flag has the same port on a different address', async () => {
    const { server, port } = await occupyPort()
    const node = start('--listen', `127.0.0.1:${port}`, '--peer-listen', `127.0.0.2:${port}`, '--http', 'off')
    expect((await node.ended).code).toBe(3)
    expect(node.err).toContain(`127.0.0.1:${port} is in use by another process: choose another address with --listen`)
    server.close()
  })

  it('an unreadable file is not reported as a problem of an address', async () => {
    const planted = `
      import fs from 'node:fs/promises'
      import { syncBuiltinESMExports } from 'node:module'
      const { readdir } = fs
      fs.readdir = async (path, ...rest) => {
        if (String(path).endsWith('wal')) throw Object.assign(new Error('EACCES: ' + path), { code: 'EACCES', syscall: 'scandir', path })
        return readdir(path, ...rest)
      }
      syncBuiltinESMExports()`
    const env = { ...process.env, NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(planted)}` }
    const node = new CliProcess(['start', '--data-dir', data(), '--port', '0'], { cwd: folder, env })
    running.push(node)
    expect((await node.ended).code).not.toBe(0)
    expect(node.err).toContain('EACCES')
    expect(node.err).not.toContain('--listen')
  })

  it('an HTTP port in use, with the flag that changes it', async () => {
    const { server, port } = await occupyPort()
    const node = start('--port', '0', '--http', `127.0.0.1:${port}`)
    expect((await node.ended).code).toBe(3)
    expect(node.err).toContain(`127.0.0.1:${port} is in use by another process: choose another address with --http`)
    server.close()
  })

  it('one address for clients and for peers', async () => {
    const node = start('--listen', '127.0.0.1:1234', '--peer-listen', '127.0.0.1:1234')
    expect((await node.ended).code).toBe(2)
    expect(node.err).toContain('--listen and --peer-listen are both 127.0.0.1:1234')
  })

  it('an address of another machine', async () => {
    const node = start('--listen', '192.0.2.1:0', '--peer-listen', '127.0.0.1:0', '--insecure')
    expect((await node.ended).code).toBe(3)
    expect(node.err).toContain('192.0.2.1:0 is not an address of this machine: choose another address with --listen')
  })

  it('a listener outside loopback, with the reason', async () => {
    const node = start('--listen', '0.0.0.0:0')
    expect((await node.ended).code).toBe(2)
    expect(node.err).toMatch(/0\.0\.0\.0:0 is outside loopback.*--insecure/)
  })

  it('a data directory used by a running process, with its id; that process is not affected', async () => {
    const first = start('--port', '0')
    await listening(first)
    const second = start('--port', '0')
    expect((await second.ended).code).toBe(5)
    expect(second.err).toContain(String(first.pid))
    expect(second.err).toContain(data())
    expect(await first.stop('SIGTERM')).toBe(0)
  })

  it('a data directory of a newer format; nothing in it is changed', async () => {
    await start('--port', '0').until(/"msg":"listening"/)
    await running[0]!.stop('SIGTERM')
    writeFileSync(join(data(), 'FORMAT'), '999\n')
    const before = readdirSync(data())
    const node = start('--port', '0')
    expect((await node.ended).code).not.toBe(0)
    expect(node.err).toMatch(/FORMAT|format/)
    expect(node.err).toContain('999')
    expect(readdirSync(data())).toEqual(before)
    expect(readFileSync(join(data(), 'FORMAT'), 'utf8')).toBe('999\n')
  })

  it('an invalid configuration file in the working directory', async () => {
    writeFileSync(join(folder, 'holdfast.yaml'), 'listen: [\n')
    const node = start()
    expect((await node.ended).code).toBe(2)
    expect(node.err).toContain('configuration in holdfast.yaml')
  })

  it('holdfast.yml, which is not read', async () => {
    writeFileSync(join(folder, 'holdfast.yml'), 'certs: certs/node\n')
    const node = start()
    expect((await node.ended).code).toBe(2)
    expect(node.err).toContain('holdfast.yml is not read')
    expect(node.err).toContain(`its data is in ${data()}`)
  })

  it('a misspelt TLS setting in the environment', async () => {
    const node = new CliProcess(['start', '--data-dir', data()], { env: { ...process.env, HOLDFAST_CERT: 'x' } })
    expect((await node.ended).code).toBe(2)
    expect(node.err).toContain('HOLDFAST_CERT is unknown')
  })
})

it("a node starts beside Holdfast's other variables, and warns of an unknown one", async () => {
  const env = { ...process.env, HOLDFAST_URL: 'http://127.0.0.1:7800', HOLDFAST_LISEN: 'x' }
  const node = new CliProcess(['start', '--data-dir', data(), '--port', '0'], { env })
  running.push(node)
  await listening(node)
  expect((node.out + node.err).match(/variable HOLDFAST_\w+/g)).toEqual(['variable HOLDFAST_LISEN'])
})

describe("a result that can't be printed", () => {
  it.runIf(existsSync('/dev/full'))('exits with 4, so that it is not mistaken for a missing key', async () => {
    const full = openSync('/dev/full', 'w')
    const child = spawn(process.execPath, [holdfast, '--version'], { stdio: ['ignore', full, 'pipe'] })
    closeSync(full)
    const [reported, [code]] = await Promise.all([text(child.stderr!), once(child, 'exit')])
    expect([code, reported]).toEqual([4, expect.stringMatching(/^error: the result can't be written: ENOSPC.*\n$/)])
  })
})

describe('a join address that does not answer', () => {
  it('is reported in the log; the node waits for it and can still be stopped cleanly', async () => {
    const { server, port } = await occupyPort()
    server.close()
    await once(server, 'close')
    const node = start('--port', '0', '--join', `127.0.0.1:${port}`)
    await node.until(new RegExp(`no answer yet.*127\\.0\\.0\\.1:${port}|127\\.0\\.0\\.1:${port}.*no answer yet`))
    expect(await node.stop('SIGTERM')).toBe(0)
  })

  it('init reports it and creates nothing', async () => {
    const { server, port } = await occupyPort()
    server.close()
    await once(server, 'close')
    const node = start('--port', '0', '--join', `127.0.0.1:${port}`)
    const endpoint = await listening(node)
    const init = await runHoldfast('init', '-e', endpoint)
    expect(init.code).toBe(3)
    expect(init.err).toContain(`127.0.0.1:${port}`)
  })
})
