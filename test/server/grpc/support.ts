import http2 from 'node:http2'
import grpc from '@grpc/grpc-js'
import { GrpcConnector } from '../../../src/client/grpc/connector.js'
import { realClock } from '../../../src/client/real-ports.js'
import { AuditLog } from '../../../src/common/access/audit.js'
import { ANYBODY, Principal } from '../../../src/common/access/principal.js'
import type { ClusterId, NodeId, RangeId, Version } from '../../../src/common/base/ids.js'
import { type Clock, type Logger, silentLogger } from '../../../src/common/base/ports.js'
import type { ConnectionEvents } from '../../../src/common/grpc/connector-port.js'
import { channelOptions, streamMethods } from '../../../src/common/grpc/methods.js'
import type { Reply, ReplySink, Request, ServerHello } from '../../../src/common/protocol/requests.js'
import { type ClientHandler, startClientServer } from '../../../src/server/api/client-server.js'
import type { UnaryHandler } from '../../../src/server/api/unary/handlers.js'
import { ConditionVariable } from '../../support/condition-variable.js'

export const CLUSTER = '0123456789abcdef0123456789abcdef' as ClusterId
export const NODE = { node: 1 as NodeId, clientAddress: '127.0.0.1:1', peerAddress: '127.0.0.1:2', pid: 3 }
export const HELLO: ServerHello = { cluster: CLUSTER, node: NODE.node, nodes: [NODE], version: 9 as Version }

/** A queue for events that happen later; tests wait for the next one. */
export class Mailbox<Item> {
  readonly items: Item[] = []
  readonly #arrivals = new ConditionVariable()

  put(item: Item): void {
    this.items.push(item)
    this.#arrivals.notifyAll()
  }

  find(wanted: (item: Item) => boolean): Promise<Item> {
    return this.#arrivals.until(() => this.items.find(wanted) ?? null)
  }

  count(minimum: number): Promise<readonly Item[]> {
    return this.#arrivals.until(() => (this.items.length >= minimum ? this.items : null))
  }
}

/** A clock whose timers fire when the test requests it. */
export class ManualClock implements Clock {
  readonly #timers = new Set<() => void>()
  nowMs = 0

  wallMs = (): number => 1_000_000
  monotonicMs = (): number => this.nowMs
  defer = (action: () => void): void => void setImmediate(action)

  setTimer(_delayMs: number, action: () => void): () => void {
    const timer = (): void => action()
    this.#timers.add(timer)
    return () => this.#timers.delete(timer)
  }

  /** Fires all timers that are set now. */
  fire(): void {
    for (const timer of [...this.#timers]) if (this.#timers.delete(timer)) timer()
  }
}

export function logTo(lines: Mailbox<string>): Logger {
  return { log: (level, message) => lines.put(`${level}: ${message}`) }
}

const unexpectedCall = (): never => {
  throw new Error('not expected')
}
const noUnary: UnaryHandler = {
  get: unexpectedCall,
  getMany: unexpectedCall,
  put: unexpectedCall,
  delete: unexpectedCall,
  increment: unexpectedCall,
  expire: unexpectedCall,
  batch: unexpectedCall,
  scan: unexpectedCall,
  watch: unexpectedCall,
  split: unexpectedCall,
  transferLeader: unexpectedCall,
  status: unexpectedCall,
}

/** A node that answers each request with `answer`, or not at all if that returns null. */
export function fakeNode(options: {
  answer?: (request: Request) => Reply | null
  hello?: () => ServerHello | null
  unary?: Partial<UnaryHandler>
  init?: ClientHandler['init']
}) {
  const batches: (readonly Request[])[] = []
  const closed = new Mailbox<ReplySink>()
  const sinks = new Mailbox<ReplySink>()
  const handler: ClientHandler = {
    hello: options.hello ?? (() => HELLO),
    submit(requests, sink) {
      batches.push(requests)
      sinks.put(sink)
      const replies = requests.map((request) => (options.answer ?? written)(request)).filter((reply) => reply !== null)
      if (replies.length > 0) sink.replies(replies)
    },
    closed: (sink) => closed.put(sink),
    init: options.init ?? unexpectedCall,
    auth: {} as ClientHandler['auth'],
    authenticate: async (credentials) => new Principal(ANYBODY, credentials, new AuditLog(silentLogger, realClock)),
    unary: { ...noUnary, ...options.unary },
  }
  return { handler, batches, closed, sinks }
}

export async function serve(handler: ClientHandler, logger: Logger = silentLogger) {
  const server = await startClientServer({ host: '127.0.0.1', port: 0, handler, logger })
  return { ...server, address: `127.0.0.1:${server.port}` }
}

export function written(request: Request): Reply {
  return { id: request.id, version: 5 as Version, kind: 'written', results: [] }
}

/** Connects like the SDK and collects all events. */
export function connectTo(address: string, connector = new GrpcConnector()) {
  const hellos = new Mailbox<ServerHello>()
  const replies = new Mailbox<Reply>()
  const closes = new Mailbox<Error>()
  /** Number of replies in each message. */
  const groups: number[] = []
  const events: ConnectionEvents = {
    onOpen: (hello) => hellos.put(hello),
    onReplies(listOf) {
      groups.push(listOf.length)
      for (const reply of listOf) replies.put(reply)
    },
    onClose: (error) => closes.put(error),
  }
  const connection = connector.connect(address, events)
  return { connection, hellos, replies, closes, groups, open: () => hellos.count(1) }
}

/** A plain stream that can send any bytes, and reads only on request. */
export function rawStream(address: string) {
  const client = new grpc.Client(address, grpc.credentials.createInsecure(), {
    ...channelOptions,
    'grpc.max_send_message_length': -1,
    'grpc-node.flow_control_window': 65_535,
  })
  const { path, requestSerialize, responseDeserialize } = streamMethods.connect
  const call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
  const errors = new Mailbox<grpc.ServiceError>()
  call.on('error', (error: grpc.ServiceError) => errors.put(error))
  const close = (): void => {
    call.cancel()
    client.close()
  }
  return { call, errors, close }
}

/** Opens a stream that never reads. It uses HTTP/2 directly, because grpc-js would read ahead. */
export function nonReadingStream(address: string) {
  const session = http2.connect(`http://${address}`).on('error', () => {})
  const { path } = streamMethods.connect
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' }
  const stream = session.request(headers).on('error', () => {})
  const send = (frame: Buffer): Promise<void> =>
    new Promise((resolve) => {
      const head = Buffer.alloc(5)
      head.writeUInt32BE(frame.length, 1)
      stream.write(Buffer.concat([head, frame]), () => resolve())
    })
  return { send, close: () => session.destroy() }
}

/** A unary call for any service, with encoded request and reply. Rejects with its error. */
export function unaryCall(address: string, path: string, request: Buffer): Promise<Buffer> {
  const client = new grpc.Client(address, grpc.credentials.createInsecure(), channelOptions)
  const asIs = (bytes: Buffer): Buffer => bytes
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, asIs, asIs, request, (error, bytes) => {
      client.close()
      if (error !== null) reject(error)
      else resolve(bytes ?? Buffer.alloc(0))
    })
  })
}

const SESSION = 'AAAAAAAAAAAAAAAAAAAAAA' as never

/** Returns the stored form of a raw key. */
export function key(text: string): never {
  return `\x00\x00\x00\x10${text}` as never
}

const toRange = { range: 2 as RangeId, generation: 1 as never, timeoutMs: 1_000, seen: 0 as Version }

export function put(id: number, value: Uint8Array = Buffer.from('v'), at: never = key('k')): Request {
  const origin = { session: SESSION, sequence: 1, firstSent: 0 as Version, lowestPending: 1 }
  const writes = [{ kind: 'put' as const, key: at, codec: 'bytes' as const, value }]
  return { kind: 'write', id, ...toRange, origin, conditions: [], writes, returnCurrent: false }
}

export function get(id: number, ...keys: never[]): Request {
  return { kind: 'get', id, ...toRange, keys: keys.length > 0 ? keys : [key('k')] }
}

export function scan(id: number, overrides: object = {}): Request {
  const span = { start: key('a'), end: key('b'), reverse: false, limit: 10, bytesMax: 1_000, at: null, keysOnly: false }
  return { kind: 'scan', id, ...toRange, ...span, ...overrides } as Request
}
