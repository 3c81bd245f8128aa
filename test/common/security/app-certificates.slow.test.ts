// Certificates that name an app. All of them are valid for the same address, as those of pods are.
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import tls from 'node:tls'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { issueCertificates } from '../../../cli/admin/cert-folder.js'
import { keys, registryChange } from '../../../src/app/model/entity/rows.js'
import { readHome } from '../../../src/app/runtime/routing/home.js'
import { readRegistry } from '../../../src/app/runtime/routing/registry.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { appUri } from '../../../src/common/security/certificates.js'
import { readAppUser } from '../../../src/platform/runner/node/child/permissions.js'
import { Box, TlsFixture } from './fixture.js'

const URIS_BY_USER = {
  own: [appUri('app')],
  both: [appUri('blog'), appUri('app')],
  blog: [appUri('blog')],
  longer: [appUri('app2')],
  misspelled: ['HOLDFAST://apps/blog'],
}

let fixture: TlsFixture
beforeEach(async () => {
  fixture = new TlsFixture()
  await fixture.start(1, { ann: ['call:app/*'] })
  for (const [name, uris] of Object.entries(URIS_BY_USER)) {
    const hosts = ['127.0.0.1', ...uris]
    await issueCertificates(fixture.certs(), { subjects: [{ kind: 'host', name, hosts }], days: 1 })
    await fixture.root.auth.grant(name, ['host:app'])
  }
})
afterEach(() => fixture.clear())

/** Listens with a valid certificate of the cluster, and counts what callers send after the handshake. */
async function startImpostor(certName: string) {
  const impostor = { address: '', receivedBytes: 0 }
  const server = tls.createServer({ ...fixture.files(certName), ALPNProtocols: ['h2'] }, (socket) => {
    socket.on('error', () => {})
    socket.on('data', (bytes: Buffer) => {
      impostor.receivedBytes += bytes.length
      socket.destroy()
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  fixture.onCleanup(async () => void server.close())
  impostor.address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  return impostor
}

it.each(['host-app', 'host-own', 'host-both'])('a host with the certificate %s is called', async (certName) => {
  await fixture.open(await fixture.as(certName), { modules: [Box] })
  const caller = await fixture.open(await fixture.as('user-ann'))
  expect(await caller.entity(Box, 'a').add()).toEqual([1, null])
})

it('a host that may host only its own app raises it from format 8', async () => {
  const { root } = fixture
  const db = await fixture.as('host-own')
  await (await fixture.open(db, { modules: [Box] })).close()
  const home = { put: deployKeys.home('app'), value: { ...(await readHome(root, 'app')).home, format: 8 } }
  // The host looks for runners only if the app is deployed.
  const spec = { put: deployKeys.spec('app'), value: {} }
  await root.batch([{ put: keys.format('app'), value: 8 }, home, spec, registryChange('app')], { codec: 'msgpack' })
  await fixture.open(db, { modules: [Box] })
  expect([(await readRegistry(root, 'app')).format.number, (await readHome(root, 'app')).home?.format]).toEqual([9, 9])
})

it.each(['blog', 'longer', 'misspelled'] as const)('a host does not start with the certificate of %s', async (user) => {
  const opened = fixture.open(await fixture.as(`host-${user}`), { modules: [Box] })
  await expect(opened).rejects.toThrow(`is for URI:${URIS_BY_USER[user]}, not for the app app`)
})

it.each([
  ['a visitor', 'user-ann'],
  ['another process of the app', 'host-own'],
])("%s sends nothing to another app's process at the address of a host", async (_, certName) => {
  const impostor = await startImpostor('host-blog')
  await fixture.open(await fixture.as('host-own'), { modules: [Box], advertise: impostor.address })
  const caller = await fixture.open(await fixture.as(certName), { timeout: 2_000 })
  await expect(caller.entity(Box, 'a').add()).rejects.toThrow(
    'its certificate is for URI:holdfast://app/blog, not for the app app',
  )
  expect(impostor.receivedBytes).toBe(0)
})

it("the advice for an app without a user names the user of its certificate, and not the app's namesake", async () => {
  await fixture.root.auth.deleteUser('own')
  vi.stubEnv('HOLDFAST_ENDPOINTS', fixture.endpoints.join())
  vi.stubEnv('HOLDFAST_CERTS', fixture.certs('host-own'))
  fixture.onCleanup(async () => void vi.unstubAllEnvs())
  await expect(readAppUser('app')).rejects.toThrow('holdfast user grant own host:app')
})
