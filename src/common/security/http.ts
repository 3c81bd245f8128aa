import type { IncomingMessage, Server } from 'node:http'
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { addressOf, type ListenerTls, TlsAcceptor } from './acceptor.js'
import { holderOf } from './certificates.js'
import type { Credentials } from './credentials.js'

/** For answers with status 401. */
export const CHALLENGE = ['WWW-Authenticate', 'Basic realm="holdfast", charset="UTF-8"'] as const

/** Makes a new HTTP server speak HTTPS. Close the result with the server. */
export function withTls(server: Server, tls: ListenerTls | null | undefined): TlsAcceptor | null {
  if (!tls) return null
  const serve = server.listeners('connection')[0] as (socket: Socket) => void
  const acceptor = new TlsAcceptor(tls, 'http/1.1', (socket) => serve.call(server, socket))
  server.off('connection', serve).on('connection', (socket) => acceptor.take(socket))
  return acceptor
}

export function credentialsOf({ socket, headers }: IncomingMessage): Credentials {
  const holder = socket instanceof TLSSocket && socket.authorized ? holderOf(socket.getPeerCertificate() ?? {}) : null
  return { from: addressOf(socket), holder, authorization: headers.authorization ?? null, isByHand: false }
}
