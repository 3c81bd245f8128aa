import { createPrivateKey, KeyObject, randomBytes, webcrypto } from 'node:crypto'
import { isIP } from 'node:net'
import type { Holder } from './certificates.js'

// The library needs this before it is loaded.
await import('reflect-metadata')
const x509 = await import('@peculiar/x509')

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
/** Certificates are valid from this long ago, for machines whose clocks lag. */
const BACKDATED_MS = 3_600_000

/** Both in PEM. */
export interface KeyPair {
  readonly cert: string
  readonly key: string
}

export interface Applicant extends Omit<Holder, 'cluster'> {
  /** The names and addresses under which it is dialled. */
  readonly hosts: readonly string[]
}

export async function newAuthority(cluster: string, untilMs: number): Promise<KeyPair> {
  const keys = await newKeys()
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    // Unique, as two authorities are trusted while one replaces the other.
    name: [{ O: [cluster] }, { CN: [`authority ${randomBytes(4).toString('hex')}`] }],
    keys,
    ...termsOf(untilMs),
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  return pairOf(certificate.toString('pem'), keys)
}

/** With a new key. It expires with the authority at the latest. */
export async function issue(authority: KeyPair, { kind, name, hosts }: Applicant, untilMs: number): Promise<KeyPair> {
  const { subjectName: issuer, publicKey, notAfter } = new x509.X509Certificate(authority.cert)
  const keys = await newKeys()
  const secret = createPrivateKey(authority.key).export({ type: 'pkcs8', format: 'der' })
  const { clientAuth, serverAuth } = x509.ExtendedKeyUsage
  const names = hosts.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }) as const)
  const certificate = await x509.X509CertificateGenerator.create({
    subject: [{ O: issuer.getField('O') }, { OU: [kind] }, { CN: [name] }],
    issuer,
    publicKey: keys.publicKey,
    signingKey: await webcrypto.subtle.importKey('pkcs8', secret, ALGORITHM, false, ['sign']),
    ...termsOf(Math.min(untilMs, notAfter.getTime())),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(kind === 'user' ? [clientAuth] : [clientAuth, serverAuth]),
      await x509.AuthorityKeyIdentifierExtension.create(publicKey),
      ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
    ],
  })
  return pairOf(certificate.toString('pem'), keys)
}

/** What `issue` or `newAuthority` has put into a certificate. */
export function contentOf(cert: string): Applicant & { readonly cluster: string; readonly until: Date } {
  const certificate = new x509.X509Certificate(cert)
  const [cluster, kind, name] = ['O', 'OU', 'CN'].map((field) => certificate.subjectName.getField(field)[0])
  const hosts =
    certificate.getExtension(x509.SubjectAlternativeNameExtension)?.names.items.map(({ value }) => value) ?? []
  return { cluster: cluster!, kind: kind as Holder['kind'], name: name!, hosts, until: certificate.notAfter }
}

function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])
}

function termsOf(untilMs: number) {
  const serialNumber = `01${randomBytes(16).toString('hex')}`
  return {
    serialNumber,
    notBefore: new Date(Date.now() - BACKDATED_MS),
    notAfter: new Date(untilMs),
    signingAlgorithm: ALGORITHM,
  }
}

function pairOf(cert: string, { privateKey }: webcrypto.CryptoKeyPair): KeyPair {
  return { cert: `${cert}\n`, key: KeyObject.from(privateKey).export({ type: 'pkcs8', format: 'pem' }).toString() }
}
