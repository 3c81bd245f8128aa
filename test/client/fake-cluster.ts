import { ClientCore, type CoreCallOptions } from '../../src/client/core.js'
import type { Descriptor, NodeInfo } from '../../src/common/base/descriptor.js'
import type { ErrorCode } from '../../src/common/base/errors.js'
import type {
  ClusterId,
  Generation,
  Key,
  LogIndex,
  NodeId,
  RangeId,
  ReplicaId,
  SessionId,
  Term,
  Version,
} from '../../src/common/base/ids.js'
import { KEYSPACES, storedKey } from '../../src/common/base/keyspace.js'
import { limits } from '../../src/common/base/limits.js'
import type { ClientConnection, ConnectionEvents, Connector } from '../../src/common/grpc/connector-port.js'
import type { Reply, ReplyError, Request, ServerHello } from '../../src/common/protocol/requests.js'
import type { Route } from '../../src/common/protocol/routes.js'
import type { NodeStatus, ReplicaStatus } from '../../src/common/protocol/status.js'
import type { WriteResult } from '../../src/common/protocol/writes.js'
import { constantRandom, FakeClock } from './fake-clock.js'

export const CLUSTER = '0123456789abcdef0123456789abcdef' as ClusterId
export const FIRST_VERSION = 1_000_000 as Version

export const raw = (text: string): Key => storedKey(KEYSPACES.raw, text)
export const addressOf = (node: number): string => `node-${node}:7400`
export const asNode = (node: number): NodeId => node as NodeId

export function nodeInfo(node: number): NodeInfo {
  return { node: asNode(node), clientAddress: addressOf(node), peerAddress: `node-${node}:7500`, pid: 100 + node }
}

export interface RangeShape {
  readonly range: number
  readonly start?: Key
  readonly end?: Key | null
  readonly generation?: number
  readonly epoch?: number
  readonly nodes?: readonly number[]
}

export function descriptor(shape: RangeShape): Descriptor {
  const { end = null, epoch = 0, generation = 1, nodes = [1, 2, 3], range, start = '' as Key } = shape
  return {
    range: range as RangeId,
    span: { start, end },
    generation: generation as Generation,
    epoch,
    replicas: nodes.map((node, index) => ({
      replica: (index + 1) as ReplicaId,
      node: asNode(node),
      role: 'voter' as const,
    })),
    nextReplica: (nodes.length + 1) as ReplicaId,
  }
}

export function route(shape: RangeShape, leader: number | null): Route {
  return { descriptor: descriptor(shape), leader: leader === null ? null : asNode(leader) }
}

export function replicaStatus(of: Descriptor, role: ReplicaStatus['role'] = 'leader'): ReplicaStatus {
  const index = 7 as LogIndex
  return {
    descriptor: of,
    replica: 1 as ReplicaId,
    role,
    term: 1 as Term,
    leader: null,
    applied: index,
    commit: index,
    lastIndex: index,
    hasState: true,
    digest: 99,
    historyHeldMs: 0,
    isMerging: false,
  }
}

export function nodeStatus(node: number, replicas: readonly ReplicaStatus[]): NodeStatus {
  const nodes = [1, 2, 3].map(nodeInfo)
  return {
    cluster: CLUSTER,
    node: nodeInfo(node),
    nodes,
    replicas,
    softwareVersion: '1.2.3',
    diskFreeBytes: 9,
    transactions: null,
    replicationFactor: 3,
    uptimeMs: 5,
    catchingUp: [],
    lostFiles: [],
    isDiskFull: false,
    writeBufferBytes: 0,
    walBytes: 0,
  }
}

/** A request that has arrived at a node, with methods to answer it. */
export class ReceivedRequest<R extends Request = Request> {
  readonly request: R
  readonly node: FakeNode
  readonly #connection: FakeConnection

  constructor(request: R, node: FakeNode, connection: FakeConnection) {
    this.request = request
    this.node = node
    this.#connection = connection
  }

  reply(reply: Reply): void {
    this.#connection.events.onReplies([reply])
  }

  reject(code: ErrorCode, more: Partial<ReplyError> & { version?: number } = {}): void {
    const { version = 0, ...error } = more
    this.reply({
      id: this.request.id,
      version: version as Version,
      kind: 'error',
      error: { code, message: `rejected: ${code}`, retryAfterMs: null, routes: [], failed: [], ...error },
    })
  }

  replyWritten(version: number, results: readonly boolean[] = []): void {
    this.reply({ id: this.request.id, version: version as Version, kind: 'written', results })
  }
}

class FakeConnection implements ClientConnection {
  readonly node: FakeNode
  readonly events: ConnectionEvents
  isOpen = false

  constructor(node: FakeNode, events: ConnectionEvents) {
    this.node = node
    this.events = events
  }

  send(requests: readonly Request[]): void {
    this.node.receive(requests, this)
  }

  cancel(ids: readonly number[]): void {
    this.node.cancelled.push(...ids)
  }

  close(): void {
    this.isOpen = false
    this.node.connections.delete(this)
  }
}

/** A node controlled by the test: requests are collected in `arrived` unless `answer` handles them. */
export class FakeNode {
  readonly info: NodeInfo
  readonly connections = new Set<FakeConnection>()
  readonly messages: (readonly Request[])[] = []
  arrived: ReceivedRequest[] = []
  /** Ids of requests that the client has cancelled. */
  readonly cancelled: number[] = []
  /** Returns true if it has handled the request. */
  answer: (incoming: ReceivedRequest) => boolean = () => false
  hello: ServerHello
  /** 'refuse': connections fail; 'hang': they never open. */
  mode: 'serve' | 'refuse' | 'hang' = 'serve'

  constructor(node: number, all: readonly NodeInfo[]) {
    this.info = nodeInfo(node)
    this.hello = { cluster: CLUSTER, node: asNode(node), nodes: all, version: FIRST_VERSION }
  }

  receive(requests: readonly Request[], connection: FakeConnection): void {
    this.messages.push(requests)
    for (const request of requests) {
      const incoming = new ReceivedRequest(request, this, connection)
      if (!this.answer(incoming)) this.arrived.push(incoming)
    }
  }

  /** Removes and returns the only waiting request. */
  takeOne<K extends Request['kind']>(kind: K): ReceivedRequest<Extract<Request, { kind: K }>> {
    const [incoming, ...others] = this.arrived
    if (incoming === undefined) throw new Error(`no request waits at node ${this.info.node}`)
    if (others.length > 0) throw new Error(`${others.length + 1} requests wait at node ${this.info.node}`)
    if (incoming.request.kind !== kind) throw new Error(`expected a ${kind} request, found ${incoming.request.kind}`)
    this.arrived = []
    return incoming as ReceivedRequest<Extract<Request, { kind: K }>>
  }

  /** Opens the connections that were hanging. */
  open(): void {
    this.mode = 'serve'
    for (const connection of this.connections) {
      if (connection.isOpen) continue
      connection.isOpen = true
      connection.events.onOpen(this.hello)
    }
  }

  /** Answers pings. */
  alive(): void {
    for (const { events, isOpen } of this.connections) if (isOpen) events.onAlive?.()
  }

  /** The process has ended: all connections are closed. */
  drop(reason = 'connection reset'): void {
    for (const connection of [...this.connections]) {
      this.connections.delete(connection)
      connection.isOpen = false
      connection.events.onClose(new Error(reason))
    }
  }
}

/**
 * Scripted nodes, a clock and a client core that uses them. Requests for routes are answered with `routes`, unless that
 * is null.
 */
export class FakeCluster implements Connector {
  readonly clock = new FakeClock()
  readonly nodes: readonly FakeNode[]
  readonly dialled: string[] = []
  routes: readonly Route[] | null
  readonly core: ClientCore

  /** The addresses that the nodes announce can't be reached: they answer only at `published:…`. */
  readonly #isPublished: boolean

  constructor(
    options: {
      nodes?: number
      routes?: readonly Route[] | null
      endpoints?: readonly string[]
      isPublished?: boolean
    } = {},
  ) {
    this.#isPublished = options.isPublished === true
    const count = options.nodes ?? 3
    const all = Array.from({ length: count }, (_, index) => nodeInfo(index + 1))
    this.nodes = all.map((info) => new FakeNode(info.node, all))
    this.routes = options.routes === undefined ? [route({ range: 2 }, 1)] : options.routes
    for (const node of this.nodes) node.answer = (incoming) => this.answerRoutes(incoming)
    this.core = new ClientCore({
      limits,
      connector: this,
      endpoints: options.endpoints ?? this.nodes.map((node) => this.addressOf(node)),
      clock: this.clock,
      random: constantRandom,
      defaultTimeoutMs: 5_000,
      newSessionId: () => 'session-1'.padEnd(22, '_') as SessionId,
    })
  }

  node(id: number): FakeNode {
    return this.nodes[id - 1]!
  }

  answerRoutes(incoming: ReceivedRequest): boolean {
    const { request } = incoming
    if (request.kind !== 'routes' || this.routes === null) return false
    const end = (other: Route): Key | null => other.descriptor.span.end
    const routes = this.routes
      .filter((other) => end(other) === null || end(other)! > request.from)
      .slice(0, request.limit)
    incoming.reply({
      id: request.id,
      version: 0 as Version,
      kind: 'routes',
      routes,
      nodes: this.nodes.map((node) => node.info),
    })
    return true
  }

  /** Answers all waiting and future requests with `answer`. Route lookups are still answered from `routes`. */
  answerAll(answer: (incoming: ReceivedRequest) => void): void {
    for (const node of this.nodes) {
      for (const incoming of node.arrived.splice(0)) answer(incoming)
      node.answer = (incoming) => {
        if (!this.answerRoutes(incoming)) this.clock.defer(() => answer(incoming))
        return true
      }
    }
  }

  addressOf({ info }: FakeNode): string {
    return this.#isPublished ? `published:${7_400 + info.node}` : info.clientAddress
  }

  connect(address: string, events: ConnectionEvents): ClientConnection {
    this.dialled.push(address)
    const node = this.nodes.find((other) => this.addressOf(other) === address)
    if (node === undefined) {
      this.clock.defer(() => events.onClose(new Error('no such host')))
      return { send() {}, cancel() {}, close() {} }
    }
    const connection = new FakeConnection(node, events)
    node.connections.add(connection)
    this.clock.defer(() => this.#opened(connection))
    return connection
  }

  #opened(connection: FakeConnection): void {
    const { node } = connection
    if (!node.connections.has(connection) || node.mode === 'hang') return
    if (node.mode === 'refuse') {
      node.connections.delete(connection)
      connection.events.onClose(new Error('connection refused'))
      return
    }
    connection.isOpen = true
    connection.events.onOpen(node.hello)
  }

  /** Runs all deferred actions without advancing the time. */
  runDeferred(): void {
    this.clock.runDeferred()
  }

  write(key = raw('a'), call: CoreCallOptions = {}): Outcome<{ version: Version; results: readonly WriteResult[] }> {
    const value = Uint8Array.of(1)
    return outcomeOf(
      this.core.write(
        { conditions: [], writes: [{ kind: 'put', key, codec: 'bytes', value }], returnCurrent: false },
        call,
      ),
    )
  }
}

/** The state of a promise, valid after `flushMicrotasks()`. */
export interface Outcome<T> {
  readonly promise: Promise<void>
  value?: T
  error?: unknown
}

export function outcomeOf<T>(promise: Promise<T>): Outcome<T> {
  const outcome: { promise: Promise<void>; value?: T; error?: unknown } = {
    promise: promise.then(
      (value) => {
        outcome.value = value
      },
      (error: unknown) => {
        outcome.error = error
      },
    ),
  }
  return outcome
}

/** Runs all queued microtasks. */
export async function flushMicrotasks(): Promise<void> {
  for (let job = 0; job < 20; job++) await Promise.resolve()
}
