// The cost of a request in the protocol: encoding and decoding by hand compared with protobufjs, and a complete request
// over a loopback stream within one process, which includes the work of both ends.
// Usage: node dist/bench/micro/wire.js [--json]

import { AuditLog } from '../../src/common/access/audit.js'
import { ANYBODY, Principal } from '../../src/common/access/principal.js'
import type { Generation, Key, RangeId, SessionId, Version } from '../../src/common/base/ids.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { realClock } from '../../src/client/real-ports.js'
import { decodeClientFrame, encodeRequests } from '../../src/common/protocol/client-frames.js'
import type { Reply, Request } from '../../src/common/protocol/requests.js'
import { decodeServerFrame, encodeReplies } from '../../src/common/protocol/server-frames.js'
import { type ClientHandler, startClientServer } from '../../src/server/api/client-server.js'
import { GrpcConnector } from '../../src/client/grpc/connector.js'
import { loadDefinitions } from '../../src/common/grpc/proto-files.js'
import { decodePeerFrame, encodePeerMessages } from '../../src/server/peers/peer-frames.js'

const VALUE = Buffer.alloc(256, 'v')
const VERSION = (2 ** 52 + 12_345) as Version

interface Row {
  readonly what: string
  readonly batch: number
  readonly usPerRequest: number
}

function keyOf(i: number): Key {
  return `\x00\x00\x00\x10key-${String(i).padStart(12, '0')}` as Key
}

function puts(count: number): Request[] {
  const origin = { session: 'AAAAAAAAAAAAAAAAAAAAAA' as SessionId, firstSent: VERSION, lowestPending: 1_000_000 }
  return Array.from({ length: count }, (_, i) => ({
    kind: 'write',
    id: 1_000 + i,
    range: 5 as RangeId,
    generation: 3 as Generation,
    timeoutMs: 5_000,
    seen: VERSION,
    origin: { ...origin, sequence: 1_000_000 + i },
    conditions: [],
    writes: [{ kind: 'put', key: keyOf(i), codec: 'msgpack', value: VALUE }],
    returnCurrent: false,
  }))
}

function gets(count: number): Request[] {
  const range = { range: 5 as RangeId, generation: 3 as Generation, timeoutMs: 5_000, seen: VERSION }
  return Array.from({ length: count }, (_, i) => ({ kind: 'get', id: 1_000 + i, ...range, keys: [keyOf(i)] }))
}

function written(count: number): Reply[] {
  return Array.from({ length: count }, (_, i) => ({ kind: 'written', id: 1_000 + i, version: VERSION, results: [] }))
}

function rows(count: number): Reply[] {
  return Array.from({ length: count }, (_, i) => ({
    kind: 'rows',
    id: 1_000 + i,
    version: VERSION,
    rows: [{ key: keyOf(i), version: VERSION, codec: 'msgpack', value: VALUE }],
  }))
}

/** Processor time, the best of several rounds: other load on the machine can only increase it. */
function usPer(batch: number, action: () => void): number {
  let best = Number.POSITIVE_INFINITY
  const rounds = Math.ceil(40_000 / batch)
  for (let round = 0; round < 10; round++) {
    const start = process.cpuUsage()
    for (let i = 0; i < rounds; i++) action()
    const { user, system } = process.cpuUsage(start)
    best = Math.min(best, (user + system) / rounds / batch)
  }
  return best
}

type Codec = { requestDeserialize(bytes: Buffer): object; requestSerialize(value: object): Buffer }
type ReplyCodec = { responseDeserialize(bytes: Buffer): object; responseSerialize(value: object): Buffer }

function codecRows(batch: number): Row[] {
  const definitions = loadDefinitions('holdfast/v1/holdfast.proto')['holdfast.v1.Stream']
  const protobufjs = (definitions as unknown as { Connect: Codec & ReplyCodec }).Connect
  const found: Row[] = []
  for (const [name, requests] of [['put', puts(batch)] as const, ['get', gets(batch)] as const]) {
    const frame = Buffer.concat(encodeRequests(requests))
    const object = protobufjs.requestDeserialize(frame)
    const add = (what: string, action: () => void): void => {
      found.push({ what: `${name} request, ${what}`, batch, usPerRequest: usPer(batch, action) })
    }
    add('encode by hand', () => encodeRequests(requests))
    add('encode with protobufjs', () => protobufjs.requestSerialize(object))
    add('decode by hand', () => decodeClientFrame(frame))
    add('decode with protobufjs', () => protobufjs.requestDeserialize(frame))
  }
  for (const [name, replies] of [['put', written(batch)] as const, ['get', rows(batch)] as const]) {
    const frame = Buffer.concat(encodeReplies(replies))
    const object = protobufjs.responseDeserialize(frame)
    const add = (what: string, action: () => void): void => {
      found.push({ what: `${name} reply, ${what}`, batch, usPerRequest: usPer(batch, action) })
    }
    add('encode by hand', () => encodeReplies(replies))
    add('encode with protobufjs', () => protobufjs.responseSerialize(object))
    add('decode by hand', () => decodeServerFrame(frame))
    add('decode with protobufjs', () => protobufjs.responseDeserialize(frame))
  }
  return found
}

/** An append with `batch` puts in one entry; cost per put. */
function appendRows(batch: number): Row[] {
  const payload = Buffer.alloc(batch * 330, 'p')
  const messages = [
    {
      type: 'append',
      range: 5,
      from: 1,
      to: 2,
      incarnation: 1,
      term: 4,
      previousIndex: 1e6,
      previousTerm: 4,
      commit: 1e6,
      allPersisted: 1e6,
      entries: [{ index: 1e6 + 1, term: 4, timestamp: VERSION, kind: 'commands', payload }],
    },
  ] as never
  const [frame] = encodePeerMessages(messages, { wallMs: 1, batch: 1 })
  return [
    {
      what: 'append, encode by hand',
      batch,
      usPerRequest: usPer(batch, () => encodePeerMessages(messages, { wallMs: 1, batch: 1 })),
    },
    { what: 'append, decode by hand', batch, usPerRequest: usPer(batch, () => decodePeerFrame(frame!, 1 as never)) },
  ]
}

async function streamRow(batch: number, kind: 'put' | 'get'): Promise<Row> {
  const refuses = (): never => {
    throw new Error('not implemented')
  }
  const answer = kind === 'put' ? written(batch) : rows(batch)
  const handler: ClientHandler = {
    hello: () => ({ cluster: 'a'.repeat(32) as never, node: 1 as never, nodes: [], version: VERSION }),
    submit: (requests, sink) => sink.replies(requests.length === batch ? answer : answer.slice(0, requests.length)),
    closed: () => {},
    init: refuses,
    auth: {} as ClientHandler['auth'],
    authenticate: async (credentials) => new Principal(ANYBODY, credentials, new AuditLog(silentLogger, realClock)),
    unary: {
      get: refuses,
      getMany: refuses,
      put: refuses,
      delete: refuses,
      increment: refuses,
      batch: refuses,
      scan: refuses,
      watch: refuses,
      split: refuses,
      transferLeader: refuses,
      status: refuses,
    },
  }
  const server = await startClientServer({ host: '127.0.0.1', port: 0, handler, logger: silentLogger })
  const requests = kind === 'put' ? puts(batch) : gets(batch)
  const total = 200_000
  const row = await new Promise<Row>((resolve, reject) => {
    let done = 0
    let cpu = process.cpuUsage()
    const connection = new GrpcConnector().connect(`127.0.0.1:${server.port}`, {
      onOpen: () => connection.send(requests),
      onReplies(replies) {
        done += replies.length
        if (done === total - (total % batch)) {
          const { user, system } = process.cpuUsage(cpu)
          connection.close()
          resolve({ what: `${kind} over a stream, CPU of both ends`, batch, usPerRequest: (user + system) / done })
        } else if (done % batch === 0) connection.send(requests)
      },
      onClose: reject,
    })
    cpu = process.cpuUsage()
  })
  await server.close(0)
  return row
}

const found: Row[] = []
for (const batch of [64, 512]) {
  found.push(...codecRows(batch), ...appendRows(batch))
  for (const kind of ['put', 'get'] as const) found.push(await streamRow(batch, kind))
}
if (process.argv.includes('--json')) console.log(JSON.stringify(found))
else {
  for (const { what, batch, usPerRequest } of found) {
    console.log(
      `${what.padEnd(40)} batch ${String(batch).padStart(3)}  ${usPerRequest.toFixed(2).padStart(6)} us per request`,
    )
  }
}
