import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { afterEach, describe, expect, test } from 'vitest'
import { freePort, rejectionOf, ServerFixture } from './support.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

describe('a node fails to start and says why', () => {
  test.each([
    ['listen', { listen: '0.0.0.0:0' }, 'listen 0.0.0.0:0 is outside loopback'],
    ['peer-listen', { peerListen: '[::]:0' }, 'peer-listen [::]:0 is outside loopback'],
    ['a routable address', { listen: '192.0.2.1:7400' }, 'listen 192.0.2.1:7400 is outside loopback'],
  ])('outside loopback without --insecure: %s', async (_, overrides, expected) => {
    const { code, message } = await rejectionOf((await fixture.node()).start(overrides))
    expect([code, message]).toEqual(['INVALID_ARGUMENT', expect.stringContaining(expected)])
    expect(message).toMatch(/neither encrypted nor authenticated.*--insecure/)
  })

  test.each([
    ['no port', { listen: '127.0.0.1' }, 'listen: expected host:port, got "127.0.0.1"'],
    ['a port above 65535', { listen: '127.0.0.1:65536' }, 'listen: expected host:port, got "127.0.0.1:65536"'],
    ['nothing', { peerListen: '' }, 'peer-listen: expected host:port, got ""'],
    ['a URL', { peerListen: 'http://127.0.0.1:1' }, 'peer-listen: expected host:port'],
    ['a bare IPv6 address', { listen: '::1:7400' }, 'listen: expected host:port'],
    ['join without a port', { join: ['a:1', 'somewhere'] }, 'join: expected host:port, got "somewhere"'],
    ['join at port 0', { join: ['a:0'] }, 'join: expected a port from 1 to 65535, got "a:0"'],
    ['a malformed advertise', { advertise: 'me' }, 'advertise: expected host:port, got "me"'],
    ['advertise at port 0', { advertise: 'me:0' }, 'advertise: expected a port from 1 to 65535, got "me:0"'],
    ['a malformed peer-advertise', { peerAdvertise: 'me:x' }, 'peer-advertise: expected host:port, got "me:x"'],
    [
      'a wildcard listen without advertise',
      { listen: '0.0.0.0:0', insecure: true },
      'set --advertise to the host:port',
    ],
    [
      'a wildcard peer-listen without peer-advertise',
      { peerListen: '[::]:0', insecure: true },
      'set --peer-advertise to the host:port',
    ],
  ])('a bad address: %s', async (_, overrides, expected) => {
    const { code, message } = await rejectionOf((await fixture.node()).start(overrides))
    expect([code, message]).toEqual(['INVALID_ARGUMENT', expect.stringContaining(expected)])
  })

  test('but does start outside loopback with --insecure and --advertise', async () => {
    const node = await fixture.node()
    const overrides = { insecure: true, advertise: node.client, listen: node.client.replace('127.0.0.1', '0.0.0.0') }
    await node.start(overrides)
  })

  test.each(['client', 'peer'] as const)(
    'with a %s port in use; the data directory and the other port are released',
    async (which) => {
      const node = await fixture.node()
      const server = createServer()
      const port = await freePort()
      await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
      const overrides = which === 'client' ? { listen: `127.0.0.1:${port}` } : { peerListen: `127.0.0.1:${port}` }
      expect(await rejectionOf(node.start(overrides))).toMatchObject({ code: 'EADDRINUSE', port })
      await new Promise((resolve) => server.close(resolve))
      await node.start(overrides)
    },
  )

  test('with a data directory in use, naming the process that holds it', async () => {
    const holder = await fixture.node()
    await holder.start()
    const other = await fixture.node()
    Object.assign(other, { directory: holder.directory })
    const { code, message } = await rejectionOf(other.start())
    expect(code).toBe('FAILED_PRECONDITION')
    expect(message).toContain(`${holder.directory} is in use by process ${process.pid}`)
    await holder.stop()
    await other.start()
  })

  test('with a data directory of a newer format, which is not changed', async () => {
    const node = await fixture.node()
    await node.start()
    await node.stop()
    await writeFile(join(node.directory, 'FORMAT'), 'holdfast 5\n')
    const before = await contents(node.directory)
    const { code, message } = await rejectionOf(node.start())
    expect(code).toBe('FAILED_PRECONDITION')
    expect(message).toContain(
      `${node.directory} cannot be used: it has format 5, but this version of Holdfast reads only format 4`,
    )
    expect(await contents(node.directory)).toEqual(before)
  })

  test('with a corrupt node.json, which is not replaced', async () => {
    const [node] = await fixture.cluster(1)
    await node!.stop()
    const file = join(node!.directory, 'node.json')
    const original = await readFile(file, 'utf8')
    await writeFile(file, original.replace('"node": 1', '"node": 2'))
    const { code, message } = await rejectionOf(node!.start())
    expect([code, message]).toEqual(['FAILED_PRECONDITION', expect.stringContaining('its checksum does not match')])
    await writeFile(file, original)
    await node!.start()
  })

  test('with a data directory whose node.json is missing, and none is created', async () => {
    const [node] = await fixture.cluster(1)
    await node!.stop()
    const file = join(node!.directory, 'node.json')
    const original = await readFile(file, 'utf8')
    await rm(file)
    const { code, message } = await rejectionOf(node!.start())
    expect([code, message]).toEqual([
      'FAILED_PRECONDITION',
      expect.stringContaining('it is missing, but wal/ is not empty'),
    ])
    await writeFile(file, original)
    await node!.start()
  })

  test('with a directory that contains unrelated files, naming them', async () => {
    const node = await fixture.node()
    await mkdir(node.directory)
    await writeFile(join(node.directory, 'thesis.tex'), 'years of work')
    const { code, message } = await rejectionOf(node.start())
    expect([code, message]).toEqual(['FAILED_PRECONDITION', expect.stringContaining('contains thesis.tex')])
    expect(await readdir(node.directory)).toEqual(['thesis.tex'])
  })
})

async function contents(directory: string): Promise<Record<string, string>> {
  const names = (await readdir(directory, { withFileTypes: true })).filter((entry) => entry.isFile())
  const read = names.map(async ({ name }) => [name, await readFile(join(directory, name), 'latin1')] as const)
  return Object.fromEntries(await Promise.all(read))
}
