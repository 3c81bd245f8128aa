import type { AcceptorState, BootstrapConfig } from '../../common/base/acceptor.js'
import { callOnce } from '../../common/grpc/calls.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import { peerMethods } from '../../common/grpc/methods.js'
import type { AcceptRequest, JoinAnswer, JoinRequest, NodeIdentification, PromiseRequest } from './peer-types.js'
import { decodeAcceptorState, encodeAccept, encodePromise } from './wire/founding.js'
import { decodeIdentification, decodeJoinAnswer, encodeBirth, encodeJoin } from './wire/peer-calls.js'

/** Calls between nodes that have no session yet. They reject with a HoldfastError that names the address. */

interface CallOptions {
  /** Default 5 s. */
  readonly deadlineMs?: number
  /** Default: without TLS. */
  readonly dialer?: Dialer
}

const DEADLINE_MS = 5_000

export function callJoin(address: string, request: JoinRequest, options: CallOptions = {}): Promise<JoinAnswer> {
  return callOnce(address, {
    method: peerMethods.join,
    request: encodeJoin(request),
    decode: decodeJoinAnswer,
    deadlineMs: DEADLINE_MS,
    ...options,
  })
}

export function callPromise(
  address: string,
  request: PromiseRequest,
  options: CallOptions = {},
): Promise<AcceptorState> {
  return callOnce(address, {
    method: peerMethods.promise,
    request: encodePromise(request),
    decode: decodeAcceptorState,
    deadlineMs: DEADLINE_MS,
    ...options,
  })
}

export function callAccept(address: string, request: AcceptRequest, options: CallOptions = {}): Promise<AcceptorState> {
  return callOnce(address, {
    method: peerMethods.accept,
    request: encodeAccept(request),
    decode: decodeAcceptorState,
    deadlineMs: DEADLINE_MS,
    ...options,
  })
}

export function callBirth(address: string, document: BootstrapConfig, options: CallOptions = {}): Promise<void> {
  return callOnce(address, {
    method: peerMethods.birth,
    request: encodeBirth(document),
    decode: () => undefined,
    deadlineMs: DEADLINE_MS,
    ...options,
  })
}

export function callIdentify(address: string, options: CallOptions = {}): Promise<NodeIdentification> {
  return callOnce(address, {
    method: peerMethods.identify,
    request: Buffer.alloc(0),
    decode: decodeIdentification,
    deadlineMs: DEADLINE_MS,
    ...options,
  })
}
