import { randomBytes, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { cp, readFile, writeFile } from 'node:fs/promises'
import net from 'node:net'
import { join } from 'node:path'
import { Duplex } from 'node:stream'
import tls from 'node:tls'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { serveConsole } from '../../../cli/admin/apps.js'
import { issueCertificates } from '../../../cli/admin/cert-folder.js'
import { realClock } from '../../../src/client/real-ports.js'
import { AuditLog } from '../../../src/common/access/audit.js'
import { createCa, issueCertificate } from '../../../src/common/security/ca.js'
import { Certificates } from '../../../src/common/security/certificates.js'
import { callIdentify } from '../../../src/server/peers/peer-calls.js'
import { freeAddress, RecordingLogger, waitUntilServing } from '../../server/support.js'
import { isFullVolume } from '../../support/volume.js'
import { WAIT } from '../../support/wait.js'
import { Box, DEADLINE_MS, TlsFixture } from './fixture.js'
import { STREAM, send } from './wire.js'

const NODE = { kind: 'node', name: 'all', hosts: ['127.0.0.1'] } as const
const fixture = new TlsFixture()
const consoleLines = new RecordingLogger()
let ports: Record<'client' | 'peer' | 'metrics' | 'host' | 'front' | 'console', string>

beforeAll(async () => {
  await fixture.start(3, { ann: ['read:*', 'write:*'], gone: ['admin'] })
  const { client, peer, http } = fixture.nodes[0]!
  ports = {
    client,
    peer,
    metrics: http!,
    host: await freeAddress(),
    front: await freeAddress(),
    console: await freeAddress(),
  }
  await fixture.open(await fixture.as('host-app'), { modules: [Box], listen: ports.host, http: ports.front })
  const own = {
    certificates: await Certificates.open(fixture.certs('host-app')),
    allowsPlaintext: false,
    audit: new AuditLog(consoleLines, realClock),
  }
  const served = await serveConsole(fixture.root, ports.console, {
    tls: own,
    connect: (login) => fixture.as('client', login),
  })
  fixture.onCleanup(async () => served.close())
})
afterAll(() => fixture.clear())

const at = (address: string) => ({ host: '127.0.0.1', port: Number(address.split(':')[1]) })
const secure = (address: string, files: object) =>
  tls.connect({ ...at(address), ...fixture.files('client'), ...files, ALPNProtocols: ['h2', 'http/1.1'] })

/** Resolves with all received data once the peer has closed the connection. */
function readUntilClose(socket: net.Socket): Promise<string> {
  let received = ''
  socket.on('data', (bytes: Buffer) => (received += bytes.toString('latin1'))).on('error', () => {})
  return new Promise((resolve) => socket.on('close', () => resolve(received)))
}

async function intruders(): Promise<((address: string) => Promise<unknown>)[]> {
  const [cert, key] = await Promise.all(
    ['ca.crt', 'ca.key'].map((name) => readFile(join(fixture.certs('authority'), name), 'utf8')),
  )
  const soon = Date.now() + 3_600_000
  const pairs = [
    await issueCertificate({ cert: cert!, key: key! }, NODE, Date.now() - 60_000),
    await issueCertificate(await createCa('holdfast', soon), NODE, soon),
  ]
  const hello = await new Promise<Buffer>((write) => tls.connect({ socket: new Duplex({ write, read() {} }) }))
  const bytes = [
    () => randomBytes(999),
    () => Buffer.concat([hello.subarray(0, 5), randomBytes(999)]),
    () => hello.subarray(0, 99),
    () => hello,
  ]
  return [
    ...bytes.map((make) => (address: string) => readUntilClose(net.connect(at(address)).end(make()))),
    ...pairs.map((pair) => async (address: string) => expect(await readUntilClose(secure(address, pair))).toBe('')),
  ]
}

function usedBytes(): number {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc(); gc()')
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

describe('random bytes, half handshakes, expired and foreign certificates', () => {
  it('are logged once each', async () => {
    const all = await intruders()
    for (const [lines, address] of [
      [fixture.nodes[1]!.lines, fixture.nodes[1]!.peer],
      [fixture.hostLines, ports.host],
      [consoleLines, ports.console],
    ] as const) {
      for (const intrude of all) await intrude(address)
      await lines.waitForCount(/access denied$/, all.length)
      const logged = lines.records
        .filter(({ message }) => message === 'access denied')
        .map(({ fields }) => fields as { from: string })
      expect(new Set(logged.map(({ from }) => from)).size).toBe(logged.length)
      expect(JSON.stringify(logged)).toContain('CERT_HAS_EXPIRED')
    }
  })

  it('and revoked tokens are rejected on every port, without leaking memory', async () => {
    const { token } = await (await fixture.as('user-gone')).auth.login()
    await fixture.root.auth.deleteUser('gone')
    const [all, dialer] = [await intruders(), await fixture.dialer('client', { token })]
    const round = async () => {
      await Promise.all(Object.values(ports).flatMap((address) => all.map((intrude) => intrude(address))))
      for (const [address, path] of [
        [ports.client, STREAM],
        [ports.host, '/holdfast.app.v1.Host/Connect'],
      ] as const) {
        expect(await send(dialer, address, { path, message: {} })).toMatch(/^(UNAUTHENTICATED|UNAVAILABLE)$/)
      }
      for (const url of [`${ports.metrics}/metrics`, `${ports.front}/box/x/n`, ports.console]) {
        expect(
          (await fixture.https('client', `https://${url}`, { headers: { authorization: `Bearer ${token}` } })).status,
        ).toBe(401)
      }
    }
    for (let n = 0; n < (isFullVolume ? 20 : 2); n++) await round()
    const before = usedBytes()
    for (let n = 0; n < (isFullVolume ? 100 : 3); n++) await round()
    // At full volume this makes 4,100 connections, and each leaked one would take at least 3 KB.
    expect(usedBytes() - before).toBeLessThan(8 * 2 ** 20)
    await waitUntilServing(fixture.root, { nodes: 3, ranges: 2 })
  })
})

it("a certificate must be a node's, and name the address that is dialled", async () => {
  const how = { dialer: await fixture.dialer('node-all'), timeoutMs: DEADLINE_MS }
  await expect(callIdentify(ports.peer.replace('127.0.0.1', 'localhost'), how)).rejects.toThrow(
    /not for localhost|ECONNREFUSED ::1/,
  )
  const node = await fixture.node()
  await expect(node.start({ certs: fixture.certs('node-all'), advertise: 'db:1' })).rejects.toThrow(
    'is for IP Address:127.0.0.1, not for db',
  )
  await expect(node.start({ certs: fixture.certs('host-app') })).rejects.toThrow('is a host certificate')
  fixture.nodes.pop()
})

it('certificates, and then the CA, are rotated without a restart or a failed call', async () => {
  const ann = await fixture.as('user-ann')
  let [added, isOver] = [0, false]
  const load = (async () => {
    while (!isOver) expect(await ann.increment('n')).toBe(++added)
  })()
  const shows = async (folder: string) => {
    const { fingerprint } = new X509Certificate(await readFile(join(folder, 'node-all/tls.crt')))
    for (const { client } of fixture.nodes) {
      await vi.waitUntil(async () => {
        const socket = secure(client, { rejectUnauthorized: false })
        await once(socket, 'secureConnect')
        const isNew = socket.getPeerCertificate().fingerprint === fingerprint
        socket.destroy()
        return isNew
      }, WAIT)
    }
  }
  await writeFile(join(fixture.certs('node-all'), 'tls.key'), 'half written')
  await fixture.nodes[0]!.lines.find(/The previous certificates stay in use/)
  const subjects = await issueCertificates(fixture.certs(), { subjects: [], days: 2, renew: true })
  await shows(fixture.certs())

  const old = secure(ports.client, fixture.files('user-root'))
  await once(old, 'data')
  const [closed, next] = [readUntilClose(old), join(await fixture.folder(), 'next')]
  await issueCertificates(next, { subjects, days: 1 })
  await cp(next, fixture.certs(), { recursive: true })
  await Promise.all([shows(next), closed])
  const seen = added
  await Promise.race([load, vi.waitFor(() => expect(added).toBeGreaterThan(seen + 10), WAIT)])
  isOver = true
  await load
})
