import type { Http2Stream } from 'node:http2'
import type grpc from '@grpc/grpc-js'
import type { Principal } from '../access/principal.js'
import { assert } from '../base/assert.js'
import { HoldfastError } from '../base/errors.js'
import { subjectOf } from '../security/certificates.js'
import type { Credentials } from '../security/credentials.js'
import { BY_HAND_KEY } from './dialer.js'
import { holdfastErrorOf, statusOf } from './statuses.js'

/** Calls without a certificate whose caller is not known yet. */
const WAITING_MAX = 4_096

export type Admit = (credentials: Credentials, path: string) => Promise<Principal>

const principals = new WeakMap<grpc.Metadata, Principal>()

/**
 * Holds every call of a server until its caller is admitted. No message is read before, so strangers can't fill the
 * memory. The call is changed, not wrapped, which would cost time for each of its messages.
 */
export function gate(admit: Admit): grpc.ServerInterceptor {
  let waiting = 0
  const admitBounded: Admit = async (credentials, path) => {
    try {
      if (++waiting <= WAITING_MAX || credentials.subject !== null) return await admit(credentials, path)
      throw new HoldfastError('OVERLOADED', 'too many callers wait to be checked')
    } finally {
      waiting--
    }
  }
  return ({ path }, call) => {
    const start = call.start.bind(call)
    call.start = (listener) => {
      let isCancelled = false
      start({
        ...listener,
        onCancel() {
          isCancelled = true
          listener.onCancel()
        },
        onReceiveMetadata(metadata) {
          admitBounded(credentialsOf(call, metadata), path).then(
            (principal) => {
              principals.set(metadata, principal)
              if (!isCancelled) listener.onReceiveMetadata(metadata)
            },
            (error: unknown) => refuse(call, error),
          )
        },
      })
    }
    return call as grpc.ServerInterceptingCall
  }
}

/** grpc-js would keep the stream, which is not in its types, until the caller ends it: 1,024 on each connection. */
function refuse(call: grpc.ServerInterceptingCallInterface, error: unknown): void {
  call.sendStatus(statusOf(holdfastErrorOf(error)))
  setImmediate(() => (call as { stream?: Http2Stream }).stream?.close())
}

export function principalOf({ metadata }: { readonly metadata: grpc.Metadata }): Principal {
  const principal = principals.get(metadata)
  assert(principal !== undefined, 'a call has passed the gate')
  return principal
}

function credentialsOf(call: grpc.ServerInterceptingCallInterface, metadata: grpc.Metadata): Credentials {
  return {
    from: call.getPeer(),
    subject: subjectOf(call.getAuthContext().sslPeerCertificate ?? {}),
    authorization: metadata.get('authorization')[0]?.toString() ?? null,
    wantsAudit: metadata.get(BY_HAND_KEY).length > 0,
  }
}
