import type { NodeInfo } from '../../../common/base/descriptor.js'
import type { IncarnationId, ClusterId, NodeId } from '../../../common/base/ids.js'
import { clusterOf, idOf, readNode, writeNode } from '../../../common/protocol/wire/descriptors.js'
import { encode } from '../../../common/protocol/wire/frames.js'
import { Reader, WireError } from '../../../common/protocol/wire/reader.js'
import type { Writer } from '../../../common/protocol/wire/writer.js'
import type { BootHistory } from '../peer-types.js'
import { ANSWER, FRAME, HELLO } from './peer-tags.js'

/** Each kind has its own connection, so that large data does not delay elections and acknowledgements. */
export type PeerChannelKind = 'control' | 'appends' | 'snapshots'

/** In the order of their numbers in the protocol. */
const channels: readonly PeerChannelKind[] = ['control', 'appends', 'snapshots']

/** The first message in each direction of a session between nodes. */
export interface PeerHello {
  readonly cluster: ClusterId
  readonly info: NodeInfo
  readonly boot: IncarnationId
  /** The node that the sender wants to reach. */
  readonly to: NodeId
  readonly protocolLowest: number
  readonly protocolHighest: number
  /** The newest range version that the sender's program supports. */
  readonly rangeVersion: number
  readonly wallMs: number
  readonly channel: PeerChannelKind
  /** Only from the node that opens the session; empty in the answer. */
  readonly history: BootHistory
  /** Only from the node that opens the session: the last boot that it has seen of the other node. */
  readonly known: IncarnationId | null
}

/** The first frame of the node that opens the session. */
export function encodePeerHello(hello: PeerHello): Buffer {
  return encode((writer) => writeHello(writer, FRAME.hello, hello))
}

/** The answer to that frame; without a hello, the answer to a heartbeat. */
export function encodePeerAnswer(hello: PeerHello | null): Buffer {
  return encode((writer) => {
    if (hello !== null) writeHello(writer, ANSWER.hello, hello)
  })
}

/** The hello in a first frame or its answer; null if there is none. Throws WireError. */
export function decodePeerHello(frame: Uint8Array): PeerHello | null {
  const reader = new Reader(frame)
  let hello: PeerHello | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === FRAME.hello) hello = readHello(reader)
    else reader.skip()
  }
  return hello
}

function writeHello(writer: Writer, tag: number, hello: PeerHello): void {
  writer.open(tag)
  writer.utf8(HELLO.cluster, hello.cluster)
  writeNode(writer, HELLO.info, hello.info)
  writer.uint(HELLO.boot, hello.boot)
  writer.uint(HELLO.to, hello.to)
  writer.uint(HELLO.protocolLowest, hello.protocolLowest)
  writer.uint(HELLO.protocolHighest, hello.protocolHighest)
  writer.uint(HELLO.rangeVersion, hello.rangeVersion)
  writer.uint(HELLO.wallMs, Math.floor(hello.wallMs))
  writer.uint(HELLO.channel, channels.indexOf(hello.channel))
  writer.uints(HELLO.boots, hello.history.boots)
  writer.uints(HELLO.rejoins, hello.history.rejoins)
  writer.uints(HELLO.batches, hello.history.batches)
  if (hello.known !== null) writer.uint(HELLO.known, hello.known)
  writer.close()
}

function readHello(reader: Reader): PeerHello {
  const outer = reader.enter()
  let cluster = ''
  let info: NodeInfo | null = null
  let boots: number[] = []
  let rejoins: number[] = []
  let batches: number[] = []
  const numbers = {
    ...{ boot: 0, to: 0, protocolLowest: 0, protocolHighest: 0 },
    ...{ rangeVersion: 0, wallMs: 0, channel: 0, known: 0 },
  }
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === HELLO.cluster) cluster = reader.utf8()
    else if (tag === HELLO.info) info = readNode(reader)
    else if (tag === HELLO.boot) numbers.boot = reader.uint()
    else if (tag === HELLO.to) numbers.to = reader.uint()
    else if (tag === HELLO.protocolLowest) numbers.protocolLowest = reader.uint()
    else if (tag === HELLO.protocolHighest) numbers.protocolHighest = reader.uint()
    else if (tag === HELLO.rangeVersion) numbers.rangeVersion = reader.uint()
    else if (tag === HELLO.wallMs) numbers.wallMs = reader.uint()
    else if (tag === HELLO.channel) numbers.channel = reader.uint()
    else if (tag === HELLO.boots) boots = reader.uints()
    else if (tag === HELLO.rejoins) rejoins = reader.uints()
    else if (tag === HELLO.batches) batches = reader.uints()
    else if (tag === HELLO.known) numbers.known = reader.uint()
    else reader.skip()
  }
  reader.leave(outer)
  if (info === null) throw new WireError('a hello says nothing of its node')
  if (batches.length !== boots.length) throw new WireError(`${boots.length} boots have ${batches.length} batches`)
  const channel = channels[numbers.channel]
  if (channel === undefined) {
    throw new WireError(`channel ${numbers.channel} is not known, expected 0 to ${channels.length - 1}`)
  }
  return {
    cluster: clusterOf(cluster),
    info,
    boot: idOf<IncarnationId>(numbers.boot, 'boot'),
    to: idOf<NodeId>(numbers.to, 'node id'),
    protocolLowest: numbers.protocolLowest,
    protocolHighest: numbers.protocolHighest,
    rangeVersion: numbers.rangeVersion,
    wallMs: numbers.wallMs,
    channel,
    known: numbers.known === 0 ? null : (numbers.known as IncarnationId),
    history: {
      boots: boots.map((boot) => idOf<IncarnationId>(boot, 'a boot of the history')),
      batches: batches.map((batch) => idOf(batch, 'a batch of the history')),
      rejoins: rejoins.map((mark) => idOf<IncarnationId>(mark, 'a mark of the history')),
    },
  }
}
