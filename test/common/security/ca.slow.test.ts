import { webcrypto } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type grpc from '@grpc/grpc-js'
import { afterAll, afterEach, expect, it, vi } from 'vitest'
import { silentLogger } from '../../../src/common/base/ports.js'
import { Dialer } from '../../../src/common/grpc/dialer.js'
import { listen } from '../../../src/common/grpc/listener.js'
import { streamMethods } from '../../../src/common/grpc/methods.js'
import { createCa, issueCertificate, type KeyPair } from '../../../src/common/security/ca.js'
import { Certificates } from '../../../src/common/security/certificates.js'
import { ServerFixture } from '../../server/support.js'

const x509 = await import('@peculiar/x509')
const NODE = { kind: 'node', name: 'n', hosts: ['127.0.0.1'] } as const
const HOUR_MS = 3_600_000
const UNTIL_MS = Date.now() + 9 * HOUR_MS
const [old, next] = [await createCa('c', UNTIL_MS), await createCa('c', UNTIL_MS)]
const fixture = new ServerFixture()
let folders = 0
afterEach(() => vi.useRealTimers())
afterAll(() => fixture.clear())

async function certificatesOf({ cert, key }: KeyPair, ca: string): Promise<Certificates> {
  const folder = join(await fixture.folder(), String(++folders))
  await mkdir(folder)
  for (const [name, text] of Object.entries({ 'ca.crt': ca, 'tls.crt': cert, 'tls.key': key }))
    await writeFile(join(folder, name), text)
  return Certificates.open(folder)
}

/** Opens a long-lived stream between two nodes. `closed` resolves when it ends. */
async function connection(server: Certificates, client: Certificates) {
  const connect = (call: grpc.ServerDuplexStream<Buffer, Buffer>) => call.write(Buffer.of(1))
  const listener = await listen({
    ...{ host: '127.0.0.1', port: 0, logger: silentLogger },
    tls: { certificates: server, allowsPlaintext: false, isForNodes: true, audit: { logRejection() {} } },
    addServices: (grpcServer) => grpcServer.addService(streamMethods, { connect }),
  })
  fixture.onCleanup(() => listener.close(0))
  const { path, requestSerialize, responseDeserialize } = streamMethods.connect
  const dialled = new Dialer({ certificates: client }).client(`127.0.0.1:${listener.port}`)
  const call = dialled.makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
  await once(call, 'data')
  return { closed: once(call, 'error').finally(() => dialled.close()) }
}

/** Forges a CA certificate with the given subject, public key and issuer name, signed by an untrusted key. */
async function lookalike(of: KeyPair, issuer: KeyPair, untilMs: number): Promise<string> {
  const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
  const { privateKey: signingKey } = await webcrypto.subtle.generateKey(algorithm, false, ['sign'])
  const { subjectName: subject, publicKey, extensions, notBefore } = new x509.X509Certificate(of.cert)
  const made = await x509.X509CertificateGenerator.create({
    ...{ subject, publicKey, extensions, notBefore, signingKey, signingAlgorithm: algorithm },
    issuer: new x509.X509Certificate(issuer.cert).subjectName,
    notAfter: new Date(untilMs),
  })
  return `${made.toString('pem')}\n`
}

const UNAVAILABLE = [{ code: 14 }]

it.concurrent('a client disconnects once it no longer trusts the CA of the server', async () => {
  const both = old.cert + next.cert
  const client = await certificatesOf(await issueCertificate(next, NODE, UNTIL_MS), both)
  const { closed } = await connection(await certificatesOf(await issueCertificate(old, NODE, UNTIL_MS), both), client)
  await writeFile(join(client.folder, 'ca.crt'), next.cert)
  expect(await closed).toMatchObject(UNAVAILABLE)
})

it.concurrent('a forged chain that names the new CA does not keep a connection from the old CA open', async () => {
  const both = old.cert + next.cert
  const server = await certificatesOf(await issueCertificate(next, NODE, UNTIL_MS), both)
  const stolen = await issueCertificate(old, NODE, UNTIL_MS)
  const cert = stolen.cert + (await lookalike(old, next, UNTIL_MS)) + old.cert
  const { closed } = await connection(server, await certificatesOf({ ...stolen, cert }, both))
  await writeFile(join(server.folder, 'ca.crt'), next.cert)
  expect(await closed).toMatchObject(UNAVAILABLE)
})

it('a connection ends when its CA expires, even if its certificate is still valid', async () => {
  const brief = await createCa('c', Date.now() + HOUR_MS)
  // The forged CA certificate stops `issueCertificate` from capping the expiry at the real CA's.
  const lasting = await issueCertificate({ ...brief, cert: await lookalike(brief, brief, UNTIL_MS) }, NODE, UNTIL_MS)
  const both = brief.cert + next.cert
  const server = await certificatesOf(await issueCertificate(next, NODE, UNTIL_MS), both)
  const { closed } = await connection(server, await certificatesOf(lasting, both))
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 2 * HOUR_MS })
  expect(await closed).toMatchObject(UNAVAILABLE)
})
