import type { Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import { expect, it, onTestFinished } from 'vitest'
import { TlsAcceptor } from '../../../src/common/security/acceptor.js'
import type { Certificates } from '../../../src/common/security/certificates.js'

it('a flood of TLS handshakes from one address evicts only its own', () => {
  const rejected: string[] = []
  const audit = { logRejection: (from: string) => void rejected.push(from) }
  // No connection sends a byte, so the certificates are never read.
  const acceptor = new TlsAcceptor({ audit, allowsPlaintext: false, certificates: {} as Certificates }, 'h2', () => {})
  onTestFinished(() => acceptor.close())
  const open = (remoteAddress: string, remotePort: number) =>
    acceptor.handleConnection(Object.assign(new PassThrough(), { remoteAddress, remotePort }) as unknown as Socket)
  open('192.0.2.1', 1)
  for (let port = 1; port <= 513; port++) open('192.0.2.2', port)
  expect(rejected).toEqual(['192.0.2.2:1', '192.0.2.2:2'])
})
