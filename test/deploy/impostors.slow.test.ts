// A host of `shop` dies, and a process of `blog` takes its port. The certificates come from the documented commands.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import tls from 'node:tls'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { readHosts } from '../../src/app/runtime/storage/inspect/lists.js'
import { CliProcess, holdfast } from '../cli/cli-process.js'
import { Box, TlsFixture } from '../common/security/fixture.js'
import { guide, Section } from './lifecycle/guides.js'
import { readDeployFile } from './manifests.js'

const urlOf = (path: string) => new URL(path, import.meta.url).href
const HOST_SOURCE = `import { createApp, entity } from '${urlOf('../../src/app/index.js')}'
import { connect } from '${urlOf('../../src/client/index.js')}'
const model = { initialState: () => ({ n: 0 }), events: {} }
const Box = entity('box', model, { createdBy: 'any', commands: { add: () => 'the real host' } })
await createApp(await connect(), { name: 'shop', modules: [Box] })
console.log('ready')`

/** An app can read the certificate of its runner too. Those of `wiki` follow the reference instead of the guide. */
const IMPOSTORS = ['host-blog', 'host-blog-runner', 'host-wiki', 'host-wiki-runner']

const fixture = new TlsFixture()

async function issue(command: string): Promise<void> {
  const script = `holdfast() { "${process.execPath}" "${holdfast}" "$@"; }\n${command}`
  const options = { cwd: dirname(fixture.certs()), env: { MACHINES: '127.0.0.1' } }
  await promisify(execFile)('sh', ['-ec', script], options)
}

beforeAll(async () => {
  await fixture.start(1, { ann: ['call:shop/*'] })
  const keys = guide('production', '2. Create the keys')
  await issue(keys.command('cert create'))
  await issue(keys.command('cert create', { shop: 'blog', 'runner=': 'blog-runner=' }))
  await issue(new Section('docs/reference/security.md', 'Keeping apps apart', { blog: 'wiki' }).command('cert create'))
  await fixture.root.auth.grant('shop', ['host:shop'])
})
afterAll(() => fixture.clear())

/** Listens with a certificate of the cluster, and counts what clients send after the handshake. */
async function listenAs(certName: string, port: number) {
  const listener = { port, receivedBytes: 0 }
  const server = tls.createServer({ ...fixture.files(certName), ALPNProtocols: ['h2'] }, (socket) => {
    socket.on('error', () => {})
    socket.on('data', (bytes: Buffer) => {
      listener.receivedBytes += bytes.length
      socket.destroy()
    })
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  listener.port = (server.address() as AddressInfo).port
  return listener
}

/** Starts a host of `shop`, calls it, and kills it. Returns its port, which is still registered. */
async function portOfKilledHost(): Promise<number> {
  const program = join(await fixture.folder(), 'host.mjs')
  writeFileSync(program, HOST_SOURCE)
  const env = { HOLDFAST_ENDPOINTS: fixture.endpoints.join(), HOLDFAST_CERTS: fixture.certs('host-shop') }
  const host = new CliProcess([], { env }, program)
  fixture.onCleanup(async () => void host.child.kill('SIGKILL'))
  await host.until(/^ready$/m)
  const caller = await fixture.open(await fixture.as('user-ann'), { name: 'shop' })
  expect(await caller.entity(Box, 'a').add()).toBe('the real host')
  await caller.close()
  const hosts = await readHosts(fixture.root, ['shop'], Date.now())
  await host.stop('SIGKILL')
  return Number(hosts.find(({ up }) => up)!.address.split(':')[1])
}

describe("a process at the port of shop's dead host", () => {
  let port: number
  beforeAll(async () => {
    port = await portOfKilledHost()
  })

  async function callShop(): Promise<unknown> {
    const caller = await fixture.open(await fixture.as('user-ann'), { name: 'shop', timeout: 2_000 })
    return caller
      .entity(Box, 'a')
      .add()
      .finally(() => caller.close())
  }

  it.each(IMPOSTORS)('gets nothing from a caller if it has the certificate %s', async (certName) => {
    const impostor = await listenAs(certName, port)
    await expect(callShop()).rejects.toThrow('not for the app shop')
    expect(impostor.receivedBytes).toBe(0)
  })

  it('is called if its certificate names no app, which is a known limit', async () => {
    const impostor = await listenAs('host-app', port)
    await expect(callShop()).rejects.toThrow()
    expect(impostor.receivedBytes).toBeGreaterThan(0)
  })
})

describe("a client that verifies the name in the load balancer's configuration", () => {
  const [, servername] = /verifyhost (\S+)/.exec(readDeployFile('haproxy.cfg'))!

  async function handshakeWith(certName: string): Promise<void> {
    const { port } = await listenAs(certName, 0)
    const socket = tls.connect({ host: '127.0.0.1', port, servername, ...fixture.files('client') })
    await once(socket, 'secureConnect').finally(() => socket.destroy())
  }

  it.each(['host-shop', 'host-runner'])('accepts %s', async (certName) => {
    await expect(handshakeWith(certName)).resolves.toBeUndefined()
  })

  it.each(IMPOSTORS)('rejects %s', async (certName) => {
    await expect(handshakeWith(certName)).rejects.toMatchObject({ code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
  })
})
