import type { AcceptorState, Ballot, BootstrapConfig } from '../../../common/base/acceptor.js'
import { INITIAL_ACCEPTOR_STATE } from '../../../common/base/acceptor.js'
import { addressOf } from '../../../common/protocol/wire/descriptors.js'
import { encode } from '../../../common/protocol/wire/frames.js'
import { Reader, WireError } from '../../../common/protocol/wire/reader.js'
import { bytes, varint, type Writer } from '../../../common/protocol/wire/writer.js'
import type { AcceptRequest, PromiseRequest } from '../peer-types.js'
import { readBirth, tokenOf, writeBirth } from './peer-calls.js'

/** Calls between nodes that create a cluster together; see holdfast/peer/v1/peer.proto. */

const BALLOT = { round: varint(1), token: bytes(2) }
const PROMISE = { ballot: bytes(1), from: bytes(2) }
const ACCEPT = { ballot: bytes(1), document: bytes(2) }
const VOWS = { promised: bytes(1), accepted: bytes(2) }

export function encodePromise({ ballot, from }: PromiseRequest): Buffer {
  return encode((writer) => {
    writeBallot(writer, PROMISE.ballot, ballot)
    writer.utf8(PROMISE.from, from)
  })
}

export function decodePromise(frame: Uint8Array): PromiseRequest {
  const reader = new Reader(frame)
  let ballot: Ballot | null = null
  let from = ''
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === PROMISE.ballot) ballot = readBallot(reader)
    else if (tag === PROMISE.from) from = reader.utf8()
    else reader.skip()
  }
  return { ballot: there(ballot, 'ballot'), from: addressOf(from, 'peer address') }
}

export function encodeAccept(request: AcceptRequest): Buffer {
  return encode((writer) => writeAccept(writer, request))
}

export function decodeAccept(frame: Uint8Array): AcceptRequest {
  return readAccept(new Reader(frame))
}

export function encodeAcceptorState({ promised, accepted }: AcceptorState): Buffer {
  return encode((writer) => {
    if (promised.round > 0) writeBallot(writer, VOWS.promised, promised)
    if (accepted === null) return
    writer.open(VOWS.accepted)
    writeAccept(writer, accepted)
    writer.close()
  })
}

export function decodeAcceptorState(frame: Uint8Array): AcceptorState {
  const reader = new Reader(frame)
  let { promised, accepted } = INITIAL_ACCEPTOR_STATE
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === VOWS.promised) promised = readBallot(reader)
    else if (tag === VOWS.accepted) {
      const outer = reader.enter()
      accepted = readAccept(reader)
      reader.leave(outer)
    } else reader.skip()
  }
  return { promised, accepted }
}

function writeAccept(writer: Writer, { ballot, document }: AcceptRequest): void {
  writeBallot(writer, ACCEPT.ballot, ballot)
  writer.open(ACCEPT.document)
  writeBirth(writer, document)
  writer.close()
}

function readAccept(reader: Reader): AcceptRequest {
  let ballot: Ballot | null = null
  let document: BootstrapConfig | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === ACCEPT.ballot) ballot = readBallot(reader)
    else if (tag === ACCEPT.document) {
      const outer = reader.enter()
      document = readBirth(reader)
      reader.leave(outer)
    } else reader.skip()
  }
  return { ballot: there(ballot, 'ballot'), document: there(document, 'birth document') }
}

function writeBallot(writer: Writer, tag: number, { round, token }: Ballot): void {
  writer.open(tag)
  writer.uint(BALLOT.round, round)
  writer.utf8(BALLOT.token, token)
  writer.close()
}

function readBallot(reader: Reader): Ballot {
  const outer = reader.enter()
  let round = 0
  let token = ''
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === BALLOT.round) round = reader.uint()
    else if (tag === BALLOT.token) token = reader.utf8()
    else reader.skip()
  }
  reader.leave(outer)
  if (round < 1) throw new WireError(`the round of a ballot is ${round}, expected 1 or more`)
  return { round, token: tokenOf(token) }
}

function there<Part>(part: Part | null, what: string): Part {
  if (part === null) throw new WireError(`the ${what} is missing`)
  return part
}
