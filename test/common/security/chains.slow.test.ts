import { KeyObject, webcrypto } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, expect, test, vi } from 'vitest'
import { Certificates } from '../../../src/common/security/certificates.js'
import { ServerFixture } from '../../server/support.js'

await import('reflect-metadata')
const x509 = await import('@peculiar/x509')

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const YEAR_MS = 365 * 86_400_000
const NODE = { kinds: ['node'], hosts: [] } as const
const { clientAuth, serverAuth } = x509.ExtendedKeyUsage

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

/** Writes a root CA (0), an intermediate CA (1) and a node certificate (2). `ca` and `cert` list those of each file. */
async function writeChain(
  folder: string,
  { ca = [0], cert = [2, 1], intermediateMs = YEAR_MS, pathLength = 1, usages = [clientAuth, serverAuth] },
) {
  const names = ['CN=root', 'CN=intermediate', 'O=test, OU=node, CN=a']
  const keys = await Promise.all(names.map(() => webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])))
  const chain = await Promise.all(
    names.map((subject, at) =>
      x509.X509CertificateGenerator.create({
        subject,
        issuer: names[Math.max(0, at - 1)]!,
        publicKey: keys[at]!.publicKey,
        signingKey: keys[Math.max(0, at - 1)]!.privateKey,
        signingAlgorithm: ALGORITHM,
        notBefore: new Date(Date.now() - YEAR_MS),
        notAfter: new Date(Date.now() + (at === 1 ? intermediateMs : YEAR_MS)),
        extensions: [
          at < 2
            ? new x509.BasicConstraintsExtension(true, pathLength, true)
            : new x509.ExtendedKeyUsageExtension(usages),
        ],
      }),
    ),
  )
  const pem = (indexes: number[]) => indexes.map((at) => `${chain[at]!.toString('pem')}\n`).join('')
  await writeFile(join(folder, 'ca.crt'), pem(ca))
  await writeFile(join(folder, 'tls.crt'), pem(cert))
  await writeFile(join(folder, 'tls.key'), KeyObject.from(keys[2]!.privateKey).export({ type: 'pkcs8', format: 'pem' }))
  return folder
}

test.each([{}, { ca: [0, 1], cert: [2] }])('a certificate expires with its intermediate CA: %j', async (files) => {
  const folder = await writeChain(await fixture.folder(), { ...files, intermediateMs: 40_000 })
  const remainingMs = (await Certificates.open(folder, NODE)).expiresMs - Date.now()
  expect(remainingMs).toBeGreaterThan(0)
  expect(remainingMs).toBeLessThanOrEqual(40_000)
})

test.each([
  [{ ca: [1] }, 'ca.crt has only intermediate CAs; add the root CA, CN=root'],
  [{ cert: [2] }, 'its chain needs CN=intermediate'],
  [{ intermediateMs: -5_000 }, 'depends on the CA CN=intermediate, which expired on'],
  [{ pathLength: 0 }, 'PATH_LENGTH_EXCEEDED'],
  [{ usages: [serverAuth] }, 'wrong key usage'],
  [{ usages: [clientAuth] }, 'wrong key usage'],
])('a chain that peers would reject is refused at start: %j', async (flaw, message) => {
  await expect(Certificates.open(await writeChain(await fixture.folder(), flaw), NODE)).rejects.toThrow(message)
})

test('a chain that peers would reject is not reloaded', async () => {
  const log = vi.fn()
  const certificates = await Certificates.open(await writeChain(await fixture.folder(), {}), NODE, { log })
  const before = certificates.current
  await writeChain(certificates.folder, { intermediateMs: -5_000 })
  // Reading the certificates is what checks the files for changes.
  await expect.poll(() => certificates.current !== before || log.mock.calls.length > 0).toBe(true)
  expect(log).toHaveBeenCalledWith('warn', expect.stringContaining('which expired on'))
  expect(certificates.current).toBe(before)
})
