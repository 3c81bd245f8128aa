// Certificates that name an app. All of them are valid for the same address, as those of pods are.
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import tls from 'node:tls'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { issueCertificates } from '../../../cli/admin/cert-folder.js'
import { appUri } from '../../../src/common/security/certificates.js'
import { Box, TlsFixture } from './fixture.js'

const APPS_BY_USER = { own: ['app'], both: ['blog', 'app'], blog: ['blog'], longer: ['app2'] }

let fixture: TlsFixture
beforeEach(async () => {
  fixture = new TlsFixture()
  await fixture.start(1, { ann: ['call:app/*'] })
  for (const [name, apps] of Object.entries(APPS_BY_USER)) {
    const hosts = ['127.0.0.1', ...apps.map(appUri)]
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

it.each(['blog', 'longer'] as const)('a host does not start with the certificate of %s', async (user) => {
  const opened = fixture.open(await fixture.as(`host-${user}`), { modules: [Box] })
  await expect(opened).rejects.toThrow(`is for the app ${APPS_BY_USER[user]}, not for app`)
})

it.each([
  ['a visitor', 'user-ann'],
  ['another process of the app', 'host-own'],
])("%s sends nothing to another app's process at the address of a host", async (_, certName) => {
  const impostor = await startImpostor('host-blog')
  await fixture.open(await fixture.as('host-own'), { modules: [Box], advertise: impostor.address })
  const caller = await fixture.open(await fixture.as(certName), { timeout: 2_000 })
  await expect(caller.entity(Box, 'a').add()).rejects.toThrow('its certificate is for the app blog, not for app')
  expect(impostor.receivedBytes).toBe(0)
})
